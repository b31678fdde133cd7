/** Encoding of the handshake, and which side's connections become links. */
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import { PROTECTIONS } from "../../src/base/protection.ts";
import { crc32c } from "../../src/base/encoding/crc32c.ts";
import type { HandshakeMessage, Identity } from "../../src/transport/handshake.ts";
import { dials, encodeHandshake, HandshakeReader } from "../../src/transport/handshake.ts";
import { golden, released } from "../support/golden.ts";
import { suite } from "../support/suite.ts";

/** Generates records with the prototype of object literals, so that they compare equal. */
const PLAIN = { noNullPrototype: true };
const word = fc.string({ unit: "grapheme-ascii", maxLength: 40 });
const node = fc.integer({ min: 1, max: 255 });
const identities: fc.Arbitrary<Identity> = fc.record(
  {
    node,
    clusterId: word,
    incarnation: word,
    boot: fc.nat(),
    session: word,
    initialMembers: word,
    groups: fc.nat(),
    leaseMs: fc.oneof(fc.nat(), fc.constant(0.5)),
    release: word,
    featureLevel: fc.nat(),
    address: word,
    site: word,
    logEnd: fc.nat(),
    protection: fc.constantFrom(...PROTECTIONS),
  },
  PLAIN,
);
const messages: fc.Arbitrary<HandshakeMessage> = fc.oneof(
  fc.record(
    {
      kind: fc.constantFrom("hello", "link", "knock"),
      to: node,
      identity: identities,
    },
    PLAIN,
  ),
  fc.record({ kind: fc.constant("refusal" as const), code: word, reason: word }, PLAIN),
  fc.constant({ kind: "confirm" } as const),
);

suite("transport/handshake", (test) => {
  test("a handshake is decoded for any chunk boundaries, and trailing bytes are kept", () => {
    fc.assert(
      fc.property(messages, fc.nat(), fc.uint8Array({ maxLength: 9 }), (message, cut, rest) => {
        const bytes = Buffer.concat([encode(message), rest]);
        const at = cut % (bytes.length - rest.length);
        const reader = new HandshakeReader();
        reader.push(bytes.subarray(0, at));
        assert.equal(reader.next(), { state: "more" });
        reader.push(bytes.subarray(at));
        assert.equal(reader.next(), { state: "message", message });
        assert.equal([...reader.rest()], [...rest]);
      }),
    );
  });

  test("the hello and refusal messages match their golden bytes", () => {
    const hello: HandshakeMessage = {
      kind: "hello",
      to: 2,
      identity: {
        node: 1,
        clusterId: "paxlock",
        incarnation: "0123456789abcdef",
        boot: 300,
        session: "fedcba98",
        initialMembers: "1=a:7379,2=b:7379,3=[::1]:7379",
        groups: 8,
        leaseMs: 600,
        release: "0.15.0",
        featureLevel: 18,
        isEmpty: true,
        address: "a:7379",
        site: "a 0.0.0.0:7379",
        isServing: true,
        logEnd: 70_000,
        protection: "password",
      },
    };
    const refusal: HandshakeMessage = { kind: "refusal", code: "cluster", reason: "wrong one" };
    for (const [name, message] of [
      ["hello-18", hello],
      ["refusal", refusal],
    ] as const) {
      const bytes = golden(`handshake-v2/${name}`, () => encodeHandshake(message, 1, 2));
      assert.equal([...encodeHandshake(message, 1, 2)], [...bytes]);
      const reader = new HandshakeReader();
      reader.push(bytes);
      assert.equal(reader.next(), { state: "message", message });
    }
  });

  test("the short hello of an old release shows its level and no rollback, and no supported release may send one", () => {
    const bytes = Buffer.from(released("handshake-v2/hello"));
    const reader = new HandshakeReader();
    reader.push(bytes);
    const read = reader.next();
    assert.ok(read.state === "message" && read.message.kind === "hello");
    const { release, featureLevel, logEnd } = read.message.identity;
    assert.equal([release, featureLevel, logEnd], ["0.1.0", 1, Infinity]);

    const end = bytes.length - 4;
    bytes[end - 1] = 18;
    bytes.writeUInt32LE(crc32c(bytes, 0, end), end);
    reader.push(bytes);
    assert.equal(reader.next(), { state: "garbage", problem: "a malformed handshake" });
  });

  test("the hello of a rejected release keeps its log end, which may prove a rollback", () => {
    const reader = new HandshakeReader();
    reader.push(released("handshake-v2/hello-17"));
    const read = reader.next();
    assert.ok(read.state === "message" && read.message.kind === "hello");
    const { release, featureLevel, logEnd } = read.message.identity;
    assert.equal([release, featureLevel, logEnd], ["0.14.0", 17, 70_000]);
  });

  test("identity fields that a later release adds to the handshake are skipped", () => {
    const message = {
      kind: "hello",
      to: 1,
      identity: identity({ node: 2, protection: "users" }),
    } as const;
    const bytes = encode(message);
    const body = Buffer.concat([bytes.subarray(0, -4), Uint8Array.of(7, 7)]);
    body.writeUInt32LE(body.readUInt32LE(12) + 2, 12);
    const check = Buffer.alloc(4);
    check.writeUInt32LE(crc32c(body, 0, body.length));
    const reader = new HandshakeReader();
    reader.push(Buffer.concat([body, check]));

    assert.equal(reader.next(), { state: "message", message });
  });

  test("a handshake with a flipped bit is never accepted as valid", () => {
    fc.assert(
      fc.property(messages, fc.nat(), (message, place) => {
        const bytes = encode(message);
        const bit = place % (bytes.length * 8);
        bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7));
        const reader = new HandshakeReader();
        reader.push(bytes);
        assert.is.not(reader.next().state, "message");
      }),
    );
  });

  test("any bytes after the magic are read without an exception", () => {
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
        const reader = new HandshakeReader();
        reader.push(Buffer.concat([Buffer.from("PAXLPEER\x02"), bytes]));
        reader.next();
      }),
    );
  });

  test("the caller's node ID has a fixed offset in the handshake header", () => {
    const bytes = encodeHandshake({ kind: "confirm" }, 7, 9);

    assert.equal([...bytes.subarray(8, 12)], [2, 5, 7, 9]);
  });

  test("unprintable characters in a peer's text are replaced", () => {
    const reason = "one\r\ntwo\x1b[31m\xff";
    const reader = new HandshakeReader();
    reader.push(encodeHandshake({ kind: "refusal", code: "x", reason }, 1, 2));

    assert.equal(reader.next(), {
      state: "message",
      message: { kind: "refusal", code: "x", reason: "one??two?[31m?" },
    });
  });

  test("any two nodes agree on which of them dials", () => {
    fc.assert(
      fc.property(identities, identities, (one, other) => {
        fc.pre(one.node !== other.node);
        assert.is(dials(one, other), !dials(other, one));
      }),
    );
  });

  test("a joining node dials the members, and otherwise the lower node ID dials", () => {
    const founder = { initialMembers: "1=a:1" };

    assert.ok(dials(identity({ node: 1, ...founder }), identity({ node: 2, ...founder })));
    assert.ok(dials(identity({ node: 9 }), identity({ node: 2, ...founder })));
    assert.ok(dials(identity({ node: 8 }), identity({ node: 9 })));
  });
});

function identity(fields: Partial<Identity>): Identity {
  return {
    node: 1,
    clusterId: "blue",
    incarnation: "",
    boot: 1,
    session: "",
    initialMembers: "",
    groups: 1,
    leaseMs: 1,
    release: "",
    featureLevel: 18,
    protection: "none",
    address: "",
    site: "",
    logEnd: 0,
    ...fields,
  };
}

function encode(message: HandshakeMessage): Uint8Array {
  const from = "identity" in message ? message.identity.node : 1;
  return encodeHandshake(message, from, "to" in message ? message.to : 1);
}
