/** The node's side of streams in virtual time, driven by frames that a working agent sends rarely or never. */
import * as assert from "uvu/assert";
import type { AgentFrame } from "../../../src/agent/frames.ts";
import { present } from "../../../src/base/assert.ts";
import { GROUPS_MAX, HEAVY_WINDOW_START } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { MessageCursor } from "../../../src/server/streams/message-cursor.ts";
import { CALL } from "../../sim/script-engine.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { OPEN, TestLink, TestNode } from "./test-node.ts";

const ADD_ANN = "ACL SETUSER ann on >secret ~* &* +@all";

const FUZZED_COMMANDS = [
  ...["MULTI", "EXEC", "DISCARD", "WATCH k", "RESET", "RESET now", "QUIT", "SELECT 1", "HELLO 3"],
  ...[
    "AUTH ann secret",
    "AUTH ann wrong",
    "SUBSCRIBE c",
    "PSUBSCRIBE c*",
    "UNSUBSCRIBE",
    "PUBLISH c m",
  ],
  ...["INCR k", "GET k", "DEL k l", "BLPOP l 0.01", "RPUSH l e", "LOCK.ACQUIRE m me 10 WAIT 10"],
  ...[
    "CLIENT TRACKING ON",
    "CLIENT REPLY OFF",
    "CLIENT LINK 1",
    "MONITOR",
    "NONSENSE",
    "",
    "*x",
    "*1",
  ],
  `EVAL "${CALL}" 0 publish c m`,
];

suite("streams on a simulated node", (test) => {
  test("an agent of an earlier revision finds the node stalled, keeps its link, and gets an error for each stream", () => {
    const node = new TestNode();
    for (const revision of [null, 3, 4]) {
      const link = new TestLink(node, node.frontEnd, revision);
      link.send({ kind: "probe", isUrgent: false }, OPEN, link.data("INCR k"));
      node.pass(3_000);

      assert.equal(
        link.frames.map((frame) => (frame.kind === "status" ? frame.stalledMs : frame.kind)),
        ["revision", 60_000, 60_000, "close"],
      );
      assert.match(JSON.stringify(link.frames.at(-1)), "upgrade it to 0.15.0 or later");
      assert.not.ok(link.socket.destroyed);
    }
    assert.is(node.run("EXISTS k").text, ":0\r\n");
  });

  test("a protocol error as the first input of a resumed stream keeps its offsets", () => {
    const node = new TestNode();
    for (const restart of [5, 10]) {
      const link = new TestLink(node);
      link.send({ ...OPEN, restart, answered: 10, resentThrough: 10 }, link.data("*x"));

      assert.match(link.text, "-ERR Protocol error");
      assert.is(link.outputs.at(-1)?.answered, 10);
    }
  });

  test("a RESET that fails keeps the connection's login across a switch", () => {
    const node = new TestNode();
    node.run(ADD_ANN);
    const first = node.run("AUTH ann secret", "RESET now");
    const second = new TestLink(node);
    second.send(first.resumed(), second.data("ACL WHOAMI"));

    assert.is(second.text, "$3\r\nann\r\n");
  });

  test("a refused SELECT restricts the connection after a switch, until one succeeds", () => {
    const node = new TestNode();
    for (const command of ["TENANT SET shop", `${ADD_ANN} tenant=shop`]) {
      node.run(command);
      node.pass(200);
    }
    const first = node.run("AUTH ann secret", "WATCH k", "SELECT 1", "CLIENT SETNAME cache");
    const [second, third] = [new TestLink(node), new TestLink(node)];
    second.send(first.resumed(), second.data("FLUSHDB", "GET k", "SELECT 0"));
    second.confirm();
    third.send(second.resumed(), third.data("MULTI", "GET k", "EXEC"));

    assert.match(second.text, /^(-ERR this connection's SELECT was refused.*\r\n){2}\+OK\r\n$/);
    assert.is(third.text, "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");
  });

  test("[S10] the commands behind a resent login that now fails run on no node until the agent has its reply", () => {
    const node = new TestNode();
    node.run(ADD_ANN);
    const [first, second] = [new TestLink(node), new TestLink(node)];
    const data = first.data("AUTH ann secret", "INCR k");
    first.send(OPEN, data);
    node.run("ACL SETUSER ann resetpass >new");
    second.send({ ...OPEN, resentThrough: data.bytes.length }, data);

    assert.match(second.text, /^-WRONGPASS[^\n]*\n$/);
    assert.is(node.run("EXISTS k").text, ":0\r\n");
  });

  test("every rejection of a resent write is UNKNOWN", () => {
    const link = new TestLink(new TestNode());
    link.send({ ...OPEN, resentThrough: 100 }, link.data("SET k v EX never"));

    assert.match(link.text, /^-UNKNOWN .*ERR/);
  });

  test("an overloaded node rejects new commands, but runs resent ones", () => {
    const node = new TestNode();
    node.frontEnd.intake.isBacklogged = () => true;
    const link = new TestLink(node);
    // Overdue commands run while their connection's window has room.
    const counts = Array.from({ length: 4 * HEAVY_WINDOW_START }, (_, at) => `:${at + 1}\r\n`);
    const append = (key: string): string => `EVAL "${CALL}" 0 append ${key} x`;
    const data = link.data(...counts.map(() => append("k")));
    link.send({ ...OPEN, resentThrough: data.bytes.length }, data);
    const other = node.run(...counts.map(() => append("l")));
    const { overload } = node.frontEnd.intake;
    overload.isOn = () => true;
    overload.backlogOf(0).overloadedUntilMs = Infinity;
    node.pass(3_000);
    assert.match(other.text, "-TRYAGAIN this node is overloaded");

    node.frontEnd.intake.isBacklogged = () => false;
    node.pass(100);
    assert.is(link.text, counts.join(""));
  });

  test("the requests that piled up in a failover leave a tenant's RATE to the next ones", () => {
    const node = new TestNode();
    node.run("TENANT SET shop RATE 20");
    node.run(`${ADD_ANN} tenant=shop`);
    const resend = (id: string, count: number, fresh: number): number => {
      const link = new TestLink(node);
      const data = link.data(...Array<string>(count + fresh).fill("INCR k"));
      const resentThrough = (count * data.bytes.length) / (count + fresh);
      const login = { user: "ann", password: "secret" };
      link.send({ ...OPEN, id: id.repeat(16), login, resentThrough }, data);
      return link.text.match(/^:\d+/gm)?.length ?? 0;
    };

    assert.is(resend("a", 40, 20), 60);
    // Only five seconds of requests are exempt, so an agent gains little by a false claim.
    assert.is(resend("b", 500, 0), 60);
  });

  test("the requests that piled up in a frozen node pass, unless their tenant was above its RATE", () => {
    for (const [before, expected] of [
      [1, 60],
      [40, 20],
    ] as const) {
      const node = new TestNode();
      node.run("TENANT SET shop RATE 20");
      node.run(`${ADD_ANN} tenant=shop`);
      const link = new TestLink(node);
      const login = { user: "ann", password: "secret" };
      link.send({ ...OPEN, login }, link.data(...Array<string>(before).fill("GET k")));
      node.freeze(3_000);
      link.send(link.data(...Array<string>(60).fill("INCR k")));
      node.pass(4_000);
      assert.is(link.text.match(/^:\d+/gm)?.length, expected);
    }
  });

  test("the requests that piled up behind a wait in the fair queue pass RATE", () => {
    const node = new TestNode();
    node.run("TENANT SET shop RATE 40");
    node.run(`${ADD_ANN} tenant=shop`);
    const link = new TestLink(node);
    link.send({ ...OPEN, login: { user: "ann", password: "secret" } });
    const meter = present(node.frontEnd.coreOptions.tenantMeter, "the node measures its work");
    const measured = meter.measured.bind(meter);
    meter.measured = (db, kind, steps, ms) => measured(db, kind, steps, kind === "scan" ? 45 : ms);
    node.run("SET other 1");
    // The tenant pauses after each of these long scans.
    const long = Array<string>(30).fill("KEYS *");
    link.send(link.data(...long, ...Array<string>(50).fill("INCR k")));
    node.pass(10_000);
    assert.match(link.text, /:50\r\n$/);
  });

  test("a node reports long work on all links, and nothing otherwise", () => {
    const node = new TestNode();
    const idle = new TestLink(node);
    const reports = (): number =>
      idle.frames.filter((frame) => frame.kind === "status" && !frame.isReply).length;
    const link = node.run("INCR k");
    for (let round = 0; round < 10; round += 1) link.send(link.data("INCR k", "INCR k"));
    assert.is(reports(), 0);

    node.slowDownCommands(30);
    link.send(...Array.from({ length: 6 }, () => link.data("INCR k")));
    assert.is(reports(), 2);

    node.frontEnd.busyMs += 60_000;
    node.pass(100);
    assert.is(reports(), 12);
  });

  test("an overloaded node also reports its work in short iterations", () => {
    for (const [overloadMs, expected] of [
      [0, 0],
      [Infinity, 5],
    ] as const) {
      const node = new TestNode();
      const link = node.run("INCR k");
      node.frontEnd.intake.overload.isOn = (nowMs) => nowMs < overloadMs;
      for (let round = 0; round < 10; round += 1) {
        node.frontEnd.busyMs += 30;
        link.send(link.data("INCR k"));
      }
      const reports = link.frames.filter((frame) => frame.kind === "status" && !frame.isReply);
      assert.is(reports.length, expected);
    }
  });

  test("a subscriber that comes from a node that was ahead gets only later messages", () => {
    const node = new TestNode();
    const publish = (text: string): TestLink => node.run(`EVAL "${CALL}" 0 publish c ${text}`);
    const first = node.run("SUBSCRIBE c");
    publish("one");
    const cursor = present(MessageCursor.decode(first.resumed().cursor), "the cursor is valid");
    let index = 0;
    while (cursor.includes({ group: 0, index, position: 1 })) index += 1;
    cursor.advanceThroughEntry(0, index);
    const second = new TestLink(node);
    second.send({ ...first.resumed(), cursor: cursor.encode() });
    publish("two");
    publish("three");

    assert.match(first.text, /one.*two.*three/s);
    assert.is(second.text, encodeCommand(["message", "c", "three"]));
  });

  test("a node without an earlier link has the messages that a switching subscriber has missed", () => {
    const node = new TestNode(3);
    const first = node.run("SUBSCRIBE c");
    node.pass(4_000);
    first.send({ kind: "leave", handle: 1 });
    node.run(`EVAL "${CALL}" 0 publish c missed`);
    node.pass(500);
    const unlinked = node.frontEnds.find((frontEnd) => frontEnd !== node.frontEnd);
    const second = new TestLink(node, present(unlinked, "the cluster has another node"));
    second.send(first.resumed());
    node.pass(500);

    assert.not.ok(second.isStreamClosed);
    assert.is(second.text, encodeCommand(["message", "c", "missed"]));
  });

  test("a replay cannot be resumed between two copies of a message", () => {
    const node = new TestNode();
    const first = node.run("SUBSCRIBE c", "PSUBSCRIBE c*");
    first.send({ kind: "leave", handle: 1 });
    const publish = encodeCommand(["EVAL", CALL, "0", "publish", "c", "m".repeat(25_000)]);
    for (let count = 0; count < 30; count += 1) node.run(publish);
    const second = new TestLink(node);
    second.send(first.resumed());

    let text = "";
    let copies = 0;
    // The loop also visits the frames that each credit releases.
    for (const frame of second.frames) {
      if (frame.kind !== "out" && frame.kind !== "part") continue;
      second.send({ kind: "credit", handle: 1, bytes: frame.bytes.length });
      text += Buffer.from(frame.bytes).toString("latin1");
      if (frame.kind === "part") continue;
      copies = text.split("message\r\n").length - 1;
      assert.ok(copies === 60 || !frame.isResumable, `resumable after ${copies} copies`);
    }
    assert.equal([copies, second.outputs.length > 1], [60, true]);
  });

  test("input after its end, and a cursor with an impossible group, close the link", () => {
    const node = new TestNode();
    const cursor = new MessageCursor();
    cursor.advanceThroughEntry(GROUPS_MAX, 1);
    const end = { kind: "end", handle: 1 } as const;
    const { bytes, ...data } = new TestLink(node).data("PING");
    for (const frames of [
      [OPEN, end, end],
      [OPEN, end, { ...data, bytes }],
      [{ ...OPEN, cursor: cursor.encode() }],
    ]) {
      const link = new TestLink(node);
      link.send(...frames);
      assert.ok(link.socket.destroyed);
    }
  });

  test("a stream without a login cannot make the node keep many stamps", () => {
    const node = new TestNode();
    node.run("ACL SETUSER default resetpass >secret");
    const link = new TestLink(node);
    link.send(OPEN);
    for (let stamp = 0; stamp < 5_000; stamp += 500)
      link.send(
        ...Array.from({ length: 500 }, (_, index) => ({ ...link.data(""), stamp: stamp + index })),
      );

    assert.equal([link.isStreamClosed, link.socket.destroyed], [true, false]);
  });

  test("random frames neither crash the node nor leave a connection behind", () => {
    const node = new TestNode();
    const random = new Prng(process.env["FRAMES_SEED"] ?? "frames");
    node.run(ADD_ANN).send({ kind: "leave", handle: 1 });
    const states = [OPEN];
    for (let round = 0; round < Number(process.env["FRAMES_ROUNDS"] ?? 500); round += 1) {
      const link = new TestLink(node);
      const restart = random.pick([0, 0, 7, 2 ** 40]);
      const answered = restart + random.pick([0, 0, 7, 30]);
      const resentThrough = answered + random.pick([0, 0, 20, 1_000]);
      const login = random.pick([null, null, "secret", "wrong"]);
      const frames: AgentFrame[] = [
        {
          ...{ ...random.pick(states), restart, answered, resentThrough },
          login: login === null ? null : { user: "ann", password: login },
        },
      ];
      for (let left = random.below(8); left > 0; left -= 1) {
        const data = link.data(
          ...Array.from({ length: random.between(1, 4) }, () => random.pick(FUZZED_COMMANDS)),
        );
        const stamp = random.pick([data.stamp, data.stamp, 0, Number.MAX_SAFE_INTEGER]);
        frames.push({
          ...data,
          stamp,
          answered: random.pick([0, answered, Number.MAX_SAFE_INTEGER]),
        });
        if (random.chance(1, 12))
          frames.push({ kind: random.pick(["end", "leave"] as const), handle: 1 });
        if (random.chance(1, 2)) link.send(...frames.splice(0));
      }
      link.send(...frames);
      states.push(link.resumed());
      node.frontEnd.process.post(0, () => link.socket.emit("end"));
    }
    node.pass(100);

    assert.is(node.frontEnd.connectionCount, 0);
    assert.is(node.run("PING").text, "+PONG\r\n");
  });
});
