/** Peer bodies as bytes: the round trip of every kind, damaged bytes, the golden body. */
import * as assert from "uvu/assert";
import fc from "fast-check";
import { BugError } from "../../src/base/assert.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import {
  FORWARD_BATCH_REQUESTS_MAX,
  GROUPS_MAX,
  PEER_BODY_MESSAGES_MAX,
} from "../../src/base/limits.ts";
import { EVENT_KINDS } from "../../src/machine/events.ts";
import type { PaxosMessage } from "../../src/paxos/messages.ts";
import { decodePeerBody, encodePeerBody } from "../../src/wire/peer-codec.ts";
import type {
  ForwardedMessage,
  ForwardMessage,
  PeerMessage,
  PeerRequest,
} from "../../src/wire/peer-messages.ts";
import { golden } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { bitFlips, truncations } from "./damage.ts";
import {
  consensusKinds,
  consensusOf,
  goldenBody,
  goldenOfLevel2,
  goldenQuestions,
  peerKinds,
  peerMessage,
  peerMessageOf,
  SAMPLE_NAME,
} from "./peer-samples.ts";
import { goldenOfPlacement, sampleEvents, sampleSummary } from "./remote-samples.ts";

function encode(...messages: readonly PeerMessage[]): Uint8Array {
  const writer = new ByteWriter(1);
  encodePeerBody(writer, messages);
  return writer.take();
}

function consensus(message: PaxosMessage): PeerMessage {
  return { kind: "paxos", group: 3, message };
}

const write: PeerRequest = {
  read: false,
  operation: {
    kind: "set",
    db: 0,
    key: "k".repeat(20),
    value: "v".repeat(36),
    when: "nx",
    compare: "",
    expireMode: "after",
    expireMs: 30_000,
    answer: "status",
  },
  client: "",
  name: null,
};

const forward: ForwardMessage = {
  kind: "forward",
  group: 3,
  boot: 12,
  sequence: 1_000_000,
  attempt: 1,
  floor: 999_990,
  deadlineMs: 5_000,
  requests: [write],
};

const withClients: readonly PeerMessage[] = [
  { ...forward, requests: [{ ...write, client: "10.0.0.1:5 worker alice" }] },
  { kind: "client-admin", id: 7, args: ["PAXOS.REPLICAS", "3"], client: "10.0.0.2:6 " },
];

const forwarded: ForwardedMessage = {
  kind: "forwarded",
  group: 3,
  boot: 12,
  sequence: 1_000_000,
  attempt: 1,
  outcome: "reply",
  leader: 2,
  replies: [1, null, "value"],
};

const batches: readonly PeerMessage[] = [
  {
    ...forward,
    requests: [
      write,
      { ...write, client: "10.0.0.1:5 ", name: SAMPLE_NAME },
      { read: true, operation: { kind: "get", db: 0, key: "k" }, client: "", name: null },
      { ...write, client: "10.0.0.1:5 ", name: { ...SAMPLE_NAME, offset: 400 } },
      write,
    ],
  },
  forwarded,
];

const ballot = 258 * 256 + 2;

suite("wire/peer-codec", (test) => {
  for (const kind of consensusKinds) {
    test(`a consensus message of kind ${kind} round-trips through its encoding`, () => {
      fc.assert(
        fc.property(consensusOf(kind), (message) => {
          assert.equal(decodePeerBody(encode(consensus(message))), [consensus(message)]);
        }),
        { numRuns: 100 },
      );
    });
  }

  for (const kind of peerKinds) {
    test(`a message of kind ${kind} round-trips through its encoding`, () => {
      fc.assert(
        fc.property(peerMessageOf(kind), (message) => {
          assert.equal(decodePeerBody(encode(message)), [message]);
        }),
        { numRuns: 100 },
      );
    });
  }

  test("the messages of a body come back in their order", () => {
    fc.assert(
      fc.property(fc.array(peerMessage, { maxLength: 12 }), (messages) => {
        assert.equal(decodePeerBody(encode(...messages)), messages);
      }),
    );
  });

  test("encoding a message body appends to the writer's existing bytes", () => {
    const writer = new ByteWriter(1);
    writer.u32(7);
    encodePeerBody(writer, goldenBody);

    assert.equal(writer.take().slice(4), encode(...goldenBody));
  });

  test("values, rows and meta are copied when written, and views into the body when read", () => {
    const value = Uint8Array.of(1, 2, 3);
    const bytes = encode(consensus({ kind: "accept", ballot, index: 1, value, chosen: 0 }));
    value[0] = 9;

    const [message] = decodePeerBody(bytes) as PeerMessage[];

    assert.ok(message?.kind === "paxos" && message.message.kind === "accept");
    assert.equal(message.message.value, Uint8Array.of(1, 2, 3));
    assert.is(message.message.value.buffer, bytes.buffer);
  });

  test("a heartbeat without a lease differs only in the sign of its time, which an echo ignores", () => {
    const bodyOf = (message: PaxosMessage): Uint8Array => {
      const writer = new ByteWriter();
      encodePeerBody(writer, [{ kind: "paxos", group: 0, message }]);
      return writer.take();
    };
    const messageIn = (body: Uint8Array): unknown =>
      (decodePeerBody(body)[0] as { message: PaxosMessage }).message;

    for (const sentMs of [0, 77.5]) {
      const fields = { ballot: 257, round: 3, sentMs, chosen: 9 };
      const heartbeat = { kind: "heartbeat", ...fields, noLease: true } as const;
      const [plain, marked] = [bodyOf({ kind: "heartbeat", ...fields }), bodyOf(heartbeat)];
      const echo = bodyOf({ kind: "heartbeat-ack", ...fields, sentMs: -sentMs });

      assert.equal(messageIn(marked), heartbeat);
      assert.equal([...marked].map((byte, at) => byte ^ (plain[at] ?? 0)).filter(Boolean), [0x80]);
      assert.equal(messageIn(echo), { kind: "heartbeat-ack", ...fields });
    }
  });

  test("frequent messages are short", () => {
    const index = 1_000_000;
    const sizes = {
      accept: encode(
        consensus({ kind: "accept", ballot, index, value: new Uint8Array(100), chosen: index - 1 }),
      ).length,
      accepted: encode(consensus({ kind: "accepted", ballot, index })).length,
      heartbeat: encode(
        consensus({ kind: "heartbeat", ballot, round: 10_000, sentMs: 1e6 + 0.25, chosen: index }),
      ).length,
      forward: encode(forward).length,
    };

    assert.ok(sizes.accept <= 100 + 15, `accept ${sizes.accept}`);
    assert.ok(sizes.accepted <= 11, `accepted ${sizes.accepted}`);
    assert.ok(sizes.heartbeat <= 21, `heartbeat ${sizes.heartbeat}`);
    assert.ok(sizes.forward <= 56 + 25, `forward ${sizes.forward}`);
  });

  test("a body cut off at any byte is refused with a reason", () => {
    for (const part of truncations(encode(...goldenBody))) {
      assert.match(String(decodePeerBody(part)), /cut off|empty|ends before|malformed/);
    }
  });

  test("a body with any single bit flipped is refused or is another well-formed body", () => {
    for (const [flipped] of bitFlips(encode(...goldenBody))) {
      const decoded = decodePeerBody(flipped);
      if (typeof decoded === "string") continue;
      assert.equal(decodePeerBody(encode(...decoded)), decoded);
    }
  });

  test("random bytes never throw, and what decodes encodes to an equal body", () => {
    const random = fc.uint8Array({ maxLength: 60 }).map((tail) => Uint8Array.from([1, 1, ...tail]));
    fc.assert(
      fc.property(random, (bytes) => {
        const decoded = decodePeerBody(bytes);
        if (typeof decoded === "string") return;
        assert.equal(decodePeerBody(encode(...decoded)), decoded);
      }),
      { numRuns: 5_000 },
    );
  });

  test("bytes after the last message are refused", () => {
    const bytes = Uint8Array.from([...encode(forward), 0]);

    assert.match(String(decodePeerBody(bytes)), /1 bytes are left after the last message/);
  });

  test("an unknown version or message kind is rejected with an error that names it", () => {
    const newer = encode(forward);
    newer[0] = 2;
    const unknown = encode(forward);
    unknown[2] = 99;

    assert.match(String(decodePeerBody(newer)), /format 2, .* reads 1/);
    assert.match(String(decodePeerBody(unknown)), /message 1 has the kind 99/);
  });

  test("a count larger than the bytes could hold is refused before anything is allocated", () => {
    const messages = Uint8Array.of(1, 0xff, 0xff, 0xff, 0x7f, 0);
    assert.match(String(decodePeerBody(messages)), /claims more messages/);

    // The count of entries of a promise, which is the last but one byte of it.
    const promise = encode(consensus({ kind: "promise", ballot, from: 1, entries: [], next: 0 }));
    const many = Uint8Array.from([...promise.slice(0, -2), 0xff, 0xff, 0xff, 0x7f, 0]);
    assert.match(String(decodePeerBody(many)), /malformed/);
  });

  test("too many messages in a body are rejected by the decoder, and fail an assertion in the encoder", () => {
    const ack = { kind: "snapshot-ack", group: 0, transfer: 0, index: 0 } as const;
    const most = new Array<PeerMessage>(PEER_BODY_MESSAGES_MAX).fill(ack);
    const bytes = encode(...most);
    assert.is((decodePeerBody(bytes) as PeerMessage[]).length, PEER_BODY_MESSAGES_MAX);

    const writer = new ByteWriter();
    writer.u8(1);
    writer.varint(PEER_BODY_MESSAGES_MAX + 1);
    for (let left = PEER_BODY_MESSAGES_MAX + 1; left > 0; left--) writer.bytes(bytes.slice(4, 8));
    assert.match(String(decodePeerBody(writer.take())), /claims 65537 messages/);
    assert.throws(
      () => encode(...most, ack),
      (thrown: unknown) => thrown instanceof BugError,
    );
  });

  test("messages with impossible values are rejected as malformed", () => {
    const value = new Uint8Array(0);
    const page = { from: 5, entries: [{ index: 7, ballot, value }] };
    const bad: PeerMessage[] = [
      consensus({ kind: "accepted", ballot: 0, index: 1 }),
      consensus({ kind: "accepted", ballot: 256, index: 1 }),
      consensus({ kind: "accepted", ballot: 255, index: 1 }),
      consensus({ kind: "accepted", ballot: 2 ** 53 - 1, index: 1 }),
      consensus({ kind: "accepted", ballot, index: 0 }),
      consensus({ kind: "accepted", ballot, index: 2 ** 53 - 1 }),
      consensus({ kind: "learn", from: 0 }),
      consensus({ kind: "probe-ack", ballot, granted: true, promised: 512, chosen: 0 }),
      consensus({ kind: "promise", ballot, ...page, next: 7 }),
      consensus({ kind: "promise", ballot, from: 5, entries: [], next: 4 }),
      consensus({ ...page, kind: "learned", from: 2 ** 53 - 9, entries: [], chosen: 1, cut: 0 }),
      { kind: "snapshot-request", group: GROUPS_MAX, index: 1 },
      { ...forward, requests: [{ ...write, read: true }] },
      { ...forward, requests: [write, { ...write, read: true }] },
      { ...forward, sequence: Number.MAX_SAFE_INTEGER, requests: [write, write] },
      { ...forwarded, sequence: Number.MAX_SAFE_INTEGER },
    ];
    for (const message of bad) {
      assert.match(String(decodePeerBody(encode(message))), /malformed/, JSON.stringify(message));
    }
  });

  test("batches of forwarded requests and of their replies match their golden bytes", () => {
    const bytes = golden("peer-v1/batches", () => encode(...batches));

    assert.equal(decodePeerBody(bytes), batches);
    assert.equal(encode(...batches), bytes);
  });

  test("a damaged batch is refused or is another well-formed body", () => {
    const bytes = encode(...batches);
    for (const part of truncations(bytes)) assert.type(decodePeerBody(part), "string");
    for (const [flipped] of bitFlips(bytes)) {
      const decoded = decodePeerBody(flipped);
      if (typeof decoded !== "string") assert.equal(decodePeerBody(encode(...decoded)), decoded);
    }
  });

  test("each reply of a batch counts towards the limit of a body", () => {
    const full = { ...forwarded, replies: new Array<null>(FORWARD_BATCH_REQUESTS_MAX).fill(null) };
    const most = new Array<PeerMessage>(PEER_BODY_MESSAGES_MAX / FORWARD_BATCH_REQUESTS_MAX).fill(
      full,
    );

    assert.type(decodePeerBody(encode(...most)), "object");
    assert.match(String(decodePeerBody(encode(...most, forward))), /too many requests or replies/);
  });

  test("a negative remaining time is encoded as 0", () => {
    assert.equal(decodePeerBody(encode({ ...forward, deadlineMs: -3.5 })), [
      { ...forward, deadlineMs: 0 },
    ]);
  });

  test("encoding a leader ID above 255, or unordered rows or entries, fails an assertion", () => {
    const value = new Uint8Array(0);
    const entries = [
      { index: 7, ballot, value },
      { index: 6, ballot, value },
    ];
    const rows = [
      { row: 2, bytes: value },
      { row: 2, bytes: value },
    ];
    const chunk = { kind: "snapshot-chunk", group: 0, transfer: 1, appliedIndex: 1 } as const;
    const bad: PeerMessage[] = [
      {
        kind: "forwarded",
        group: 0,
        boot: 0,
        sequence: 0,
        attempt: 0,
        outcome: "reply",
        replies: [1],
        leader: 256,
      },
      { ...chunk, index: 0, meta: value, rows, last: true },
      { ...chunk, index: 1, meta: Uint8Array.of(1), rows: [], last: true },
      consensus({ kind: "learned", from: 5, entries, chosen: 9, cut: 0 }),
      { ...forward, floor: forward.sequence + 1 },
      { ...forward, requests: [] },
      { ...forwarded, replies: [] },
      { ...forwarded, replies: new Array<number>(FORWARD_BATCH_REQUESTS_MAX + 1).fill(1) },
    ];
    for (const message of bad) {
      assert.throws(
        () => encode(message),
        (thrown: unknown) => thrown instanceof BugError,
      );
    }
  });

  test("the golden body of placement has every kind of event, and is read and written alike", () => {
    const bytes = golden("peer-v1/placement", () => encode(...goldenOfPlacement));

    assert.equal(decodePeerBody(bytes), goldenOfPlacement);
    assert.equal(encode(...goldenOfPlacement), bytes);
    assert.equal(new Set(sampleEvents.map(({ kind }) => kind)), new Set(EVENT_KINDS));
  });

  test("a message of placement with a flipped bit is rejected or is another valid message", () => {
    const messages = goldenOfPlacement.filter((message) => encode(message).length < 200);
    for (const [flipped] of messages.flatMap((message) => [...bitFlips(encode(message))])) {
      const decoded = decodePeerBody(flipped);
      if (typeof decoded !== "string") assert.equal(decodePeerBody(encode(...decoded)), decoded);
    }
  });

  test("unordered slots, invalid query arguments and misplaced events are rejected", () => {
    const exchange = { group: 3, boot: 1, id: 1 };
    const batch = (group: number, after: number, index: number): PeerMessage => {
      const entries = [{ index, events: sampleEvents, origins: [], ownership: null }];
      const result = { outcome: "events", after, through: 600, entries, missed: [] } as const;
      return { kind: "feed-batch", ...exchange, group, filterVersion: 1, result };
    };
    const invalid: PeerMessage[] = [
      { ...sampleSummary, slots: "0:5,4" },
      { ...sampleSummary, slots: "0:5-99999999999" },
      {
        kind: "query",
        ...exchange,
        call: { name: "countKeys", args: [0, [{ first: 2, last: 1 }]] },
      },
      batch(4, 499, 500),
      batch(3, 500, 500),
      batch(3, 499, 501),
    ];

    assert.type(decodePeerBody(encode(batch(3, 499, 500))), "object");
    for (const message of invalid)
      assert.match(String(decodePeerBody(encode(message))), "malformed");
  });

  test("the golden body of version 1 decodes correctly, and encodes to the same bytes", () => {
    const bytes = golden("peer-v1/body", () => encode(...goldenBody));

    assert.equal(decodePeerBody(bytes), goldenBody);
    assert.equal(encode(...goldenBody), bytes);
    const later = golden("peer-v1/questions", () => encode(...goldenQuestions));
    assert.equal(decodePeerBody(later), goldenQuestions);
    assert.equal(encode(...goldenQuestions), later);
    const newest = golden("peer-v1/level-2", () => encode(...goldenOfLevel2));
    assert.equal(decodePeerBody(newest), goldenOfLevel2);
    assert.equal(encode(...goldenOfLevel2), newest);
    const named = golden("peer-v1/clients", () => encode(...withClients));
    assert.equal(decodePeerBody(named), withClients);
    assert.equal(encode(...withClients), named);
    const logEnd = [{ kind: "log-end", logEnd: 2 ** 40 + 1 }] as const;
    const ended = golden("peer-v1/log-end", () => encode(...logEnd));
    assert.equal(decodePeerBody(ended), logEnd);
    assert.equal(encode(...logEnd), ended);
    const all = [
      ...logEnd,
      ...goldenBody,
      ...goldenQuestions,
      ...goldenOfLevel2,
      ...goldenOfPlacement,
      ...withClients,
    ];
    const seen = all.map(({ kind }) => kind);
    assert.equal(new Set(seen), new Set(peerKinds));
    const consensusSeen = goldenBody.flatMap((message) =>
      message.kind === "paxos" ? [message.message.kind] : [],
    );
    assert.equal(new Set(consensusSeen), new Set(consensusKinds));
  });
});
