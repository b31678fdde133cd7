/** The frames of a link. The decoders read untrusted bytes, also before a login. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { AgentFrame, NodeFrame } from "../../src/agent/frames.ts";
import {
  AGENT_FRAME_BYTES_MAX,
  CLOSE_REASONS,
  DATA_BYTES_MAX,
  decodeAgentFrame,
  decodeNodeFrame,
  FrameSplitter,
  NODE_STATES,
  writeFrame,
} from "../../src/agent/frames.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { MessageCursor } from "../../src/server/streams/message-cursor.ts";
import { decodeState } from "../../src/server/streams/stream-state.ts";
import { suite } from "../support/suite.ts";

const number = fc.oneof(fc.nat(300), fc.integer({ min: 0, max: 2 ** 50 }));
const bytes = fc.uint8Array({ maxLength: 200 });
const textOf = (length?: number) =>
  fc
    .uint8Array({ minLength: length ?? 0, maxLength: length ?? 30 })
    .map((codes) => String.fromCharCode(...codes));
const ascending = fc.tuple(number, number, number).map((all) => all.sort((a, b) => a - b));
const kind = <const Kind>(name: Kind) => fc.constant(name);
const credit = fc.record({ kind: kind("credit"), handle: number.map((n) => n + 1), bytes: number });
const tie = fc.record({ kind: kind("tie"), handle: number, offset: number });
const history = fc.record(
  { tiedThrough: number, waitedMs: number, attempt: number },
  { noNullPrototype: true },
);
const revision = fc.record({ kind: kind("revision"), latest: number });

const agentFrame: fc.Arbitrary<AgentFrame> = fc.oneof(
  revision,
  credit,
  tie,
  fc.record({ kind: fc.constantFrom("end" as const, "leave" as const), handle: number }),
  fc.record({ kind: kind("follow") }),
  fc.record({
    kind: kind("cancel"),
    streams: fc.array(
      fc.record(
        { stream: fc.constant("0123456789abcdef"), answered: number, attempt: number },
        { noNullPrototype: true },
      ),
    ),
  }),
  fc.record({ kind: kind("restamp"), handle: number, stamp: number }),
  fc.record({ kind: kind("watch"), isWatched: fc.boolean() }),
  fc.record({ kind: kind("probe"), isUrgent: fc.boolean() }),
  fc.record({
    ...{ kind: kind("data"), handle: number, stamp: number, answered: number },
    bytes: fc.uint8Array({ minLength: 1, maxLength: 200 }),
  }),
  ascending.chain(([restart, answered, resentThrough]) =>
    fc.record({
      ...{ kind: kind("open"), handle: number, id: textOf(16), port: fc.nat(65_535) },
      login: fc.option(fc.record({ user: textOf(), password: textOf() })),
      ...{ state: bytes, cursor: bytes, restart: fc.constant(restart) },
      ...{ answered: fc.constant(answered), resentThrough: fc.constant(resentThrough) },
      history,
    }),
  ),
  fc.record({
    ...{ kind: kind("open"), handle: number, id: textOf(16), port: kind(0), login: kind(null) },
    ...{ state: bytes, cursor: bytes, restart: kind(0), answered: kind(0), resentThrough: number },
    history,
    mayOverflow: kind(true),
  }),
  fc.constantFrom<{ mayOverflow?: true }>({}, { mayOverflow: true }).chain((overflow) =>
    fc
      .record({
        ...{ kind: kind("open"), handle: number, id: textOf(16), port: kind(0), login: kind(null) },
        ...{
          state: bytes,
          cursor: bytes,
          restart: kind(0),
          answered: kind(0),
          resentThrough: number,
        },
        ...{ history, application: textOf() },
      })
      .map((frame) => ({ ...frame, ...overflow })),
  ),
);

const nodeFrame: fc.Arbitrary<NodeFrame> = fc.oneof(
  revision,
  credit,
  tie,
  fc.record({
    kind: kind("nodes"),
    cluster: textOf(),
    addresses: fc.subarray(["a:1", "[::1]:2"]),
    splitClusters: fc.array(textOf()),
  }),
  fc.record({
    ...{ kind: kind("nodes"), cluster: textOf(), addresses: fc.subarray(["a:1", "b:2"]) },
    ...{ splitClusters: fc.array(textOf()), ips: fc.array(textOf()) },
  }),
  fc.record({ kind: kind("leaderless"), isLeaderless: fc.boolean() }),
  fc.record({ kind: kind("cancelled"), isDone: fc.boolean() }),
  fc.record({
    kind: kind("cluster"),
    cluster: fc.record({
      ...{ name: textOf(), identity: textOf(), founders: fc.array(fc.nat(255)) },
      ...{ replaces: fc.array(textOf()), ancestors: fc.array(textOf()) },
    }),
  }),
  fc.record({ kind: kind("part"), handle: number, bytes }),
  fc.record({
    ...{ kind: kind("close"), handle: number },
    ...{ reason: fc.constantFrom(...CLOSE_REASONS), error: textOf() },
  }),
  fc.record({
    ...{ kind: kind("status"), isReply: fc.boolean(), node: fc.nat(255), cluster: textOf() },
    ...{ state: fc.constantFrom(...NODE_STATES), hasIdentity: fc.boolean() },
    ...{ stamp: number, stalledMs: number },
  }),
  ascending.chain(([restart, answered]) =>
    fc.record({
      ...{ kind: kind("out"), handle: number, bytes },
      ...{ answered: fc.constant(answered), restart: fc.constant(restart) },
      ...{ isResumable: fc.boolean(), isListening: fc.boolean() },
      ...{ state: fc.option(bytes), cursor: fc.option(bytes) },
    }),
  ),
);

function encode(frames: readonly (AgentFrame | NodeFrame)[]): Uint8Array {
  const writer = new ByteWriter();
  for (const frame of frames) writeFrame(writer, frame);
  return writer.take();
}

/** Splits `input`, cut into chunks that are overwritten after use, as a socket's read buffer is. */
function split(input: Uint8Array, cuts: readonly number[]) {
  const splitter = new FrameSplitter(AGENT_FRAME_BYTES_MAX);
  const bodies: Uint8Array[] = [];
  const ends = [...cuts.map((cut) => cut % (input.length + 1)), input.length].sort((a, b) => a - b);
  const isValid = ends.every((end, index) => {
    const chunk = input.slice(ends[index - 1] ?? 0, end);
    const goesOn = splitter.push(chunk, (body) => bodies.push(body.slice()) > 0);
    chunk.fill(0xff);
    return goesOn;
  });
  return { bodies, isValid };
}

const cuts = fc.array(fc.nat(), { maxLength: 12 });

/** fast-check builds records without a prototype. */
const plain = (value: unknown): unknown => structuredClone(value);

suite("link frames", (test) => {
  test("frames survive any division into chunks", () => {
    fc.assert(
      fc.property(fc.array(agentFrame), fc.array(nodeFrame), cuts, (up, down, at) => {
        assert.equal(split(encode(up), at).bodies.map(decodeAgentFrame), plain(up));
        assert.equal(split(encode(down), at).bodies.map(decodeNodeFrame), plain(down));
      }),
    );
  });

  test("damaged input never throws, and its division into chunks changes nothing", () => {
    const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });
    const frames = fc.array(fc.oneof(agentFrame, nodeFrame), { minLength: 1 });
    fc.assert(
      fc.property(frames, damage, cuts, (all, changes, at) => {
        const input = encode(all);
        for (const [index, byte] of changes) input[index % input.length] = byte;
        const whole = split(input, []);
        assert.equal(split(input, at), whole);
        for (const body of whole.bodies) {
          for (const frame of [decodeAgentFrame(body), decodeNodeFrame(body)]) {
            if (frame === null) continue;
            const again = encode([frame]).subarray(4);
            // Two fields of an `open` frame are decoded as one.
            if (frame.kind === "open") assert.equal(decodeAgentFrame(again), frame);
            else assert.equal(again, body);
          }
          decodeState(body);
          MessageCursor.decode(body);
        }
      }),
      { numRuns: 300 },
    );
  });

  test("an oversized frame is rejected at its header", () => {
    const header = new ByteWriter();
    header.u32(AGENT_FRAME_BYTES_MAX + 1);
    for (const at of [[], [1, 3]]) assert.is(split(header.take(), at).isValid, false);
  });

  test("an oversized or empty payload is malformed", () => {
    for (const length of [0, DATA_BYTES_MAX + 1]) {
      const frame = { handle: 1, stamp: 1, answered: 0, bytes: new Uint8Array(length) };
      assert.is(decodeAgentFrame(encode([{ kind: "data", ...frame }]).subarray(4)), null);
    }
  });

  test("the encoding is pinned, because agents and nodes of different releases meet", () => {
    const [a, b] = [Uint8Array.of(0xaa), Uint8Array.of(0xbb)];
    const frames: (AgentFrame | NodeFrame)[] = [
      {
        ...{ kind: "open", handle: 1, id: "0123456789abcdef", port: 300, state: a, cursor: b },
        ...{ login: { user: "u", password: "p" }, restart: 2, answered: 3, resentThrough: 4 },
        ...{ history: { tiedThrough: 5, waitedMs: 6, attempt: 7 }, mayOverflow: true },
      },
      { kind: "data", handle: 1, stamp: 5, answered: 3, bytes: a },
      { kind: "credit", handle: 1, bytes: 6 },
      { kind: "revision", latest: 2 },
      { kind: "end", handle: 1 },
      { kind: "leave", handle: 1 },
      { kind: "probe", isUrgent: true },
      {
        ...{ kind: "out", handle: 1, answered: 3, restart: 2, state: a, cursor: b, bytes: a },
        ...{ isResumable: true, isListening: false },
      },
      {
        ...{ kind: "report", login: null, saysGoodbye: true },
        report: {
          ...{ id: "i", host: "h", version: "v", node: 1, connections: 2, usableNodes: [] },
          ...{ spareAddresses: 3, problem: "", problemAgeMs: 0 },
        },
      },
      { kind: "follow" },
      { kind: "nodes", cluster: "c", addresses: ["a:1"], splitClusters: ["d"] },
      { kind: "leaderless", isLeaderless: true },
      { kind: "cancel", streams: [{ stream: "0123456789abcdef", answered: 3, attempt: 2 }] },
      { kind: "cancelled", isDone: true },
      { kind: "part", handle: 1, bytes: a },
      { kind: "close", handle: 1, reason: "refused", error: "e" },
      {
        ...{ kind: "status", isReply: true, node: 2, cluster: "c", state: "unready" },
        ...{ hasIdentity: true, stamp: 7, stalledMs: 8 },
      },
    ];
    assert.equal(
      frames.map((frame) => Buffer.from(encode([frame]).subarray(4)).toString("hex")),
      [
        "01011030313233343536373839616263646566ac02010175017001aa01bb0203040506070001",
        "02010503aa",
        "030106",
        "030002",
        "0401",
        "0501",
        "0601",
        "070103010d01aa01bbaa",
        "160169016801760102000300000001",
        "0b",
        "0c01630103613a31010164",
        "1e01",
        "280110303132333435363738396162636465660302",
        "2901",
        "0a01aa",
        "0801010165",
        "090102016301010708",
      ],
    );
  });
});
