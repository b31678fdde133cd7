/** A server under more load than it can handle, with a clock and an event loop that the test controls. */
// runner: slow
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { setImmediate as settle } from "node:timers/promises";
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import type { Clock } from "../../../src/base/ports.ts";
import { OK } from "../../../src/base/reply.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { Settings } from "../../../src/config/settings.ts";
import type { RoutedSink } from "../../../src/router/lane.ts";
import { Dispatcher } from "../../../src/server/dispatcher.ts";
import {
  DEEP_PIPELINES_MAX,
  SETTLE_MS,
  STANDING_MS,
  WAIT_MS_MAX,
} from "../../../src/server/admission/overload.ts";
import { TOO_MANY_IN_FLIGHT } from "../../../src/group/error-replies.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { INTAKE_COMMANDS_MAX } from "../../../src/server/admission/intake.ts";
import { TURN_MS } from "../../../src/server/admission/time-budget.ts";
import { Server } from "../../../src/server/server.ts";
import { fakeServer } from "../../commands/fakes.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

const SET = encodeCommand(["SET", "k", "owner", "NX", "PX", "1000"]);
/** Like a script, it counts in the connection's window of heavy commands. */
const HEAVY = encodeCommand(["SET", "k", "owner", "GET"]);
/** It is not heavy, but the fair queue starts only a few hundred at once. */
const LARGE = encodeCommand(["SET", "k", "x".repeat(8_192)]);
const RELEASE = encodeCommand(["DEL", "k"]);
const PING = encodeCommand(["PING"]);
const REJECTED = "-TRYAGAIN this node is overloaded and did not run the command; retry in a moment";
const SHA = fakeServer().sha1("return 1");
const ACQUIRE = script("free", "someone");
const RENEW = script("held", "holder");

function script(key: string, owner: string): string {
  return encodeCommand(["EVAL", "return 1", "1", key, "1000", owner]);
}

class Client extends Duplex {
  readonly replies: string[] = [];
  sent = 0;

  send(command: string, count: number): void {
    this.sent += count;
    this.push(command.repeat(count), "latin1");
  }

  override _read(): void {
    // Input is pushed by `send`.
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    for (const reply of chunk.toString("latin1").split("\r\n")) if (reply) this.replies.push(reply);
    done();
  }

  setTimeout(): this {
    return this;
  }
}

class Stage {
  readonly health = { refusesRequests: false };
  nowMs = 0;
  /** The number of writes that have reached the router. */
  started = 0;
  readonly warnings: string[] = [];
  readonly server: Server;
  /** The writes that one iteration commits. */
  capacity = Infinity;
  /** The work that the replica reports for a script. */
  scriptMs = 0;
  /** The time that a write takes to start. */
  commandMs = 0;
  /** The owners of the scripts that have reached the router, in order. */
  readonly owners: string[] = [];
  /** The only group. Its local replica has the lock of {@link RENEW} once it has applied version 1. */
  readonly group = {
    id: 0,
    writeError: null as object | null,
    read: (_operation: unknown, sink: RoutedSink) => sink.resolve([1]),
    hosted: {
      id: 0,
      summary: { leader: 1, lockVersion: 1 },
      holds(_db: number, key: string, owners: readonly string[]): boolean {
        return (
          this.summary.lockVersion > 0 &&
          key === "held" &&
          (owners.length === 0 || owners.includes("holder"))
        );
      },
    },
  };
  readonly groups = [this.group];
  /** Whether the router has reached its limit for requests that it cannot send at once. */
  readonly router = { isFull: false };
  #tasks: (() => void)[] = [];
  #uncommitted: RoutedSink[] = [];

  constructor({ isAlone = true } = {}) {
    const readFile = (): Uint8Array => new Uint8Array();
    const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
    assert.ok(loaded.ok);
    const now = (): number => this.nowMs;
    const defer = (task: () => void): void => void this.#tasks.push(task);
    const warn = (text: string): void => void this.warnings.push(text);
    const clock = { monotonicMs: now, wallMs: now, boottimeMs: now } as Clock;
    const after = (_ms: number, task: () => void): (() => void) => {
      defer(task);
      return () => undefined;
    };
    const scheduler = { defer, after };
    this.server = new Server({
      clock,
      scheduler,
      settings: new Settings(loaded.configuration),
      warn,
      tickMs: 50,
    });
    const send = (
      _group: number,
      operation: Operation,
      _method: string,
      sink: RoutedSink,
    ): void => {
      if (operation.kind === "eval") this.owners.push(operation.args[1] ?? "");
      this.started += 1;
      this.nowMs += this.commandMs;
      this.#uncommitted.push(sink);
    };
    const dispatcher = new Dispatcher({
      node: {
        history: { gate: { isClosed: false } },
        health: this.health,
        remote: { isEnabled: false },
        scripts: { mayBeRemote: false, leaderHas: () => false },
        routes: { groupOfOperation: () => 0, groupOfKeys: () => 0, knows: () => true },
        router: Object.assign(this.router, { send, isLua: () => true }),
        ...{ clock, scheduler, options: { scheduler }, mayBeFull: true },
        ...{ groups: this.groups, hosted: [this.group.hosted], group: () => this.group },
        timings: { tickMs: 50, requestTimeoutMs: 5_000 },
      },
      nxWaits: { sinkOfWrite: lastOf, sinkOfScript: lastOf },
      port: fakeServer(),
      counters: this.server.counters,
      traffic: this.server.traffic,
      tracking: this.server.tracking,
      warn,
    } as unknown as ConstructorParameters<typeof Dispatcher>[0]);
    this.server.serve(1, dispatcher.dispatch.bind(dispatcher), () => isAlone);
  }

  connect(count: number, db = 0): [Client, ...Client[]] {
    return Array.from({ length: count }, () => {
      const client = new Client({ allowHalfOpen: true });
      this.server.attach(client as unknown as Socket, { user: "default", address: "" });
      Object.assign([...this.server.connections()].at(-1)?.session ?? {}, { db });
      return client;
    }) as [Client, ...Client[]];
  }

  /** Runs one iteration of the event loop, which commits the writes of the previous one. Returns the writes started. */
  async iterate(durationMs: number): Promise<number> {
    const before = this.started;
    for (let run = 0; run < 2 && this.scriptMs > 0; run += 1)
      this.server.traffic.measured(
        FIRST_TENANT_DATABASE,
        SHA,
        200_000 * this.scriptMs,
        this.scriptMs,
      );
    for (const sink of this.#uncommitted.splice(0, this.capacity)) sink.resolve(OK);
    await settle();
    const tasks = this.#tasks;
    this.#tasks = [];
    for (const task of tasks) task();
    this.nowMs += durationMs;
    return this.started - before;
  }

  async drain(clients: readonly Client[], durationMs: number): Promise<void> {
    for (let round = 0; clients.some(({ replies, sent }) => replies.length < sent); round += 1) {
      assert.ok(round < 2_000, "every command gets a reply");
      await this.iterate(durationMs);
    }
  }
}

function lastOf(...args: unknown[]): unknown {
  return args.at(-1);
}

/** A tenant whose scripts take a millisecond each, so that an iteration of 50 ms runs 50 of them. */
function busyTenant(connections: number): { stage: Stage; clients: [Client, ...Client[]] } {
  const stage = new Stage();
  stage.capacity = 50;
  stage.scriptMs = 1;
  return { stage, clients: stage.connect(connections, FIRST_TENANT_DATABASE) };
}

/** Spreads acquisitions at `factor` times the capacity over the clients, for one iteration. */
async function offer(stage: Stage, clients: readonly Client[], factor: number): Promise<void> {
  assert.ok(stage.nowMs < 30_000, "the overload has had its effect");
  const first = clients.reduce((sum, { sent }) => sum + sent, 0);
  for (let at = first; at < first + 50 * factor; at += 1)
    clients[at % clients.length]?.send(ACQUIRE, 1);
  await stage.iterate(50);
}

/** Runs an iteration that begins with a tick, and is long enough to look like a pause of the process. */
async function stall(stage: Stage): Promise<void> {
  stage.server.flush();
  await stage.iterate(400);
}

function count(clients: readonly Client[], reply: string): number {
  return clients.flatMap(({ replies }) => replies.filter((each) => each === reply)).length;
}

suite("server/admission/overload", (test) => {
  for (const [kind, isAlone] of [
    ["a single node", true],
    ["a cluster node whose iterations look like stalls", false],
  ] as const) {
    test(`${kind} replies in bounded time, keeps working and rejects the excess`, async () => {
      const stage = new Stage({ isAlone });
      const clients = stage.connect(100);
      const [slowMs, batch, rounds] = [400, 100, 20];
      for (let round = 1; round <= rounds; round += 1) {
        for (const client of clients) client.send(SET, batch);
        let started = await stage.iterate(slowMs);
        // These iterations are fast, because a node holds all commands after a stall.
        for (let fast = isAlone ? 0 : 3; fast > 0; fast -= 1) started += await stage.iterate(0);
        assert.ok(started <= 3 * INTAKE_COMMANDS_MAX, `${started} writes in round ${round}`);
        const unanswered = Math.max(...clients.map(({ sent, replies }) => sent - replies.length));
        const oldestMs = (unanswered / batch) * slowMs;
        assert.ok(oldestMs <= 2 * STANDING_MS + 4 * slowMs, `${oldestMs} ms in round ${round}`);
      }
      await stage.drain(clients, 0);

      assert.ok(stage.started >= (rounds - 2) * INTAKE_COMMANDS_MAX, `${stage.started} writes`);
      assert.is(count(clients, "+OK"), stage.started);
      assert.is(count(clients, REJECTED), 100 * batch * rounds - stage.started);
      assert.is(stage.warnings.length, 1);
      assert.match(stage.warnings.join(), "overloaded");
    });
  }

  test("a degraded node refuses requests without running them, and still answers PING", async () => {
    const stage = new Stage();
    const [client] = stage.connect(1);
    stage.health.refusesRequests = true;
    client.send(SET, 1);
    client.send(PING, 1);
    await stage.drain([client], 0);
    assert.match(client.replies.join("\n"), /^-TRYAGAIN this node is degraded.*\n\+PONG$/);
    assert.equal([stage.started, stage.warnings], [0, []]);
  });

  test("a few deep pipelines are slowed down but not rejected, however long they take", async () => {
    const stage = new Stage();
    const clients = stage.connect(2);
    for (const client of clients) client.send(SET, 25_000);
    await stage.drain(clients, 500);
    assert.ok(stage.nowMs > 4 * STANDING_MS);
    assert.is(count(clients, "+OK"), 50_000);
  });

  for (const [place, command] of [
    ["their window of heavy commands", HEAVY],
    ["the fair queue", LARGE],
  ] as const) {
    test(`many connections that wait for ${place} get replies in bounded time`, async () => {
      const stage = new Stage();
      const clients = stage.connect(300, FIRST_TENANT_DATABASE);
      const [slowMs, batch, rounds] = [600, 3, 14];
      let wasOverloaded = false;
      for (let round = 1; round <= rounds; round += 1) {
        const before = stage.started;
        for (const client of clients) client.send(command, batch);
        await stage.iterate(slowMs);
        const started = stage.started - before;
        wasOverloaded ||= stage.server.intake.overload.isOn(stage.nowMs);
        assert.ok(round < 4 || started >= 100, `${started} writes in round ${round}`);
        const unanswered = Math.max(...clients.map(({ sent, replies }) => sent - replies.length));
        const oldestMs = (unanswered / batch) * slowMs;
        assert.ok(oldestMs <= 2 * STANDING_MS + 4 * slowMs, `${oldestMs} ms in round ${round}`);
      }
      assert.ok(wasOverloaded);
      await stage.drain(clients, 1);
      assert.is(count(clients, "+OK"), stage.started);
      assert.is(count(clients, REJECTED), clients.length * batch * rounds - stage.started);
      assert.is(stage.server.intake.overload.backlogOf(FIRST_TENANT_DATABASE).connections.size, 0);
    });
  }

  test("a few deep pipelines of heavy commands are not rejected, even while another tenant's are", async () => {
    const stage = new Stage();
    const few = stage.connect(DEEP_PIPELINES_MAX, FIRST_TENANT_DATABASE);
    const many = stage.connect(300, FIRST_TENANT_DATABASE + 1);
    for (const client of [...few, ...many]) client.send(HEAVY, 40);
    await stage.drain([...few, ...many], 600);
    assert.is(count(few, "+OK"), 40 * few.length);
    assert.ok(count(many, REJECTED) > 0);
  });

  test("many pipelines of transactions are rejected if replies are late, but not for their round trips", async () => {
    const transaction = encodeCommand(["MULTI"]) + SET + encodeCommand(["EXEC"]);
    for (const [replyMs, isRejected] of [
      [150, false],
      [600, true],
    ] as const) {
      const stage = new Stage();
      const clients = stage.connect(2 * DEEP_PIPELINES_MAX);
      for (const client of clients) {
        client.push(transaction.repeat(30), "latin1");
        client.sent = 90;
      }
      await stage.drain(clients, replyMs);
      assert.ok(stage.nowMs > 2 * STANDING_MS);
      assert.is(count(clients, REJECTED) > 0, isRejected);
    }
  });

  test("one long wait, as for an election, does not make the node reject heavy commands", async () => {
    const stage = new Stage();
    const clients = stage.connect(300);
    for (const client of clients) client.send(HEAVY, 10);
    await stage.iterate(4 * STANDING_MS);
    await stage.drain(clients, 10);
    assert.is(count(clients, "+OK"), 3_000);
  });

  test("a pause of the process does not make the node reject deep pipelines", async () => {
    for (const isAlone of [true, false]) {
      const stage = new Stage({ isAlone });
      const clients = stage.connect(3);
      for (const client of clients) client.send(SET, 10_000);
      await stage.iterate(20 * STANDING_MS);
      await stage.drain(clients, 50);
      assert.is(count(clients, "+OK"), 30_000);
    }
  });

  for (const connections of [1, 8, 48, 500]) {
    test(`at three times the capacity on ${connections} connections, renewals are prompt and acquisitions are shed`, async () => {
      const { stage, clients } = busyTenant(connections);
      const [holder] = clients;
      const renewals: { readonly index: number; readonly sentMs: number }[] = [];
      let [answered, longestMs, longestLaterMs] = [0, 0, 0];
      while (stage.nowMs < 10_000) {
        renewals.push({ index: holder.sent, sentMs: stage.nowMs });
        holder.send(RENEW, 1);
        await offer(stage, clients, 3);
        while ((renewals[answered]?.index ?? Infinity) < holder.replies.length) answered += 1;
        const waitMs = stage.nowMs - (renewals[answered]?.sentMs ?? stage.nowMs);
        longestMs = Math.max(longestMs, waitMs);
        if (stage.nowMs > 4_000) longestLaterMs = Math.max(longestLaterMs, waitMs);
      }
      assert.ok(longestMs <= 1.6 * STANDING_MS, `a renewal waited for ${longestMs} ms`);
      assert.ok(longestLaterMs <= 3 * WAIT_MS_MAX, `later ones waited for ${longestLaterMs} ms`);
      assert.ok(stage.started >= 0.8 * 10_000, `${stage.started} scripts have run`);
      await stage.drain(clients, 50);
      assert.ok(renewals.every(({ index }) => holder.replies[index] === "+OK"));
      assert.ok(count(clients, REJECTED) > 15_000);
    });
  }

  for (const [place, command, perIteration, capacity] of [
    ["the intake", SET, INTAKE_COMMANDS_MAX, Infinity],
    ["the end of a very deep pipeline", SET, 2_000, 2_000],
    ["the fair queue", script("free", "x".repeat(1_024)), 50, 50],
  ] as const) {
    test(`acquisitions that fill their connection's buffer at ${place} are shed for its renewals`, async () => {
      const { stage, clients } = busyTenant(1);
      const [holder] = clients;
      stage.capacity = capacity;
      /** The number of commands up to the renewal of each iteration. */
      const ends: number[] = [];
      let waitMs = 0;
      while (stage.nowMs < 5_000) {
        for (let part = 0; part < 3 * 10; part += 1)
          holder.send(command, Math.floor(perIteration / 10));
        holder.send(RENEW, 1);
        ends.push(holder.sent);
        await stage.iterate(100);
        waitMs = 100 * ends.filter((end) => end > holder.replies.length).length;
        assert.ok(waitMs <= 2 * STANDING_MS, `${waitMs} ms at ${stage.nowMs} ms`);
      }
      assert.ok(waitMs <= STANDING_MS, `the last renewal waited for ${waitMs} ms`);
      // Here, each check of the replica leaves the log idle for a whole iteration.
      assert.ok(stage.started >= 0.7 * perIteration * ends.length, `${stage.started} have run`);
      await stage.drain([holder], 100);
      assert.ok(ends.every((end) => holder.replies[end - 1] === "+OK"));
    });
  }

  test("a long burst of acquisitions is shed once a renewal waits behind it", async () => {
    const { stage, clients } = busyTenant(1);
    const [holder] = clients;
    holder.send(ACQUIRE, 10_000);
    while (stage.nowMs < 500) await stage.iterate(50);
    holder.send(RENEW, 1);
    await stage.drain(clients, 50);
    assert.ok(stage.nowMs <= 500 + 2 * STANDING_MS, `${stage.nowMs} ms`);
    assert.is(holder.replies.at(-1), "+OK");
  });

  for (const [speed, command] of [
    ["slow", HEAVY],
    ["fast", LARGE],
  ] as const) {
    test(`a ${speed} bulk load of plain data is not shed, even while acquisitions of its tenant are`, async () => {
      const { stage, clients } = busyTenant(8);
      const [loader] = stage.connect(1, FIRST_TENANT_DATABASE);
      while (stage.nowMs < 6_000) {
        loader.send(command, 60);
        await offer(stage, clients, 3);
      }
      await stage.drain([loader], 50);
      assert.is(count([loader], "+OK"), loader.sent);
      assert.ok(count(clients, REJECTED) > 0);
    });
  }

  test("no shape of renewal or release is shed, and a shed transaction ends", async () => {
    const { stage, clients } = busyTenant(48);
    const [holder] = clients;
    while (count(clients, REJECTED) === 0) await offer(stage, clients, 3);
    const shapes = [
      ...["DEL free", "PEXPIRE free 1000", "SET held holder PX 1000", "HEXISTS held holder"],
      ...["LOCK.RENEW free me 1000", "LOCK.RELEASE free me", "RPUSH permits 1"],
      ...[
        "EVAL return 0 held holder",
        "EVAL return 1 held 1000",
        "EVAL return 2 s redisson_sc:{s} 1",
        `EVAL return 1 free 1799186400.25 ${"a".repeat(43)}=`,
      ],
      ...["WATCH held; GET held; MULTI; DEL held; EXEC", "MULTI; EVAL return 1 held holder; EXEC"],
    ];
    const shed = ["MULTI; SET free me NX; EXEC", "EVAL return 1 held other", "SET held me NX"];
    const ends = [...shapes, ...shed].map((shape) => {
      holder.send(ACQUIRE, 100);
      for (const line of shape.split("; ")) holder.send(encodeCommand(line.split(" ")), 1);
      return holder.sent - 1;
    });
    holder.send(PING, 1);
    const { sent } = holder;
    while (holder.replies.length < sent) await offer(stage, clients.slice(1), 3);
    assert.equal(
      ends.map((index) => holder.replies[index]),
      [...shapes.map(() => "+OK"), ...shed.map(() => REJECTED)],
    );
    assert.is(holder.replies.at(-1), "+PONG");
  });

  test("a shed script invalidates its keys, so that a client that waits for an invalidation retries", async () => {
    const { stage, clients } = busyTenant(48);
    const [waiter] = clients;
    while (count(clients, REJECTED) === 0) await offer(stage, clients, 3);
    const connection = present([...stage.server.connections()][0], "the waiter is connected");
    Object.assign(connection.session, { protocol: 3 });
    const modes = { broadcast: false, optIn: false, optOut: true, noLoop: true };
    stage.server.tracking.turnOn(connection, { ...modes, redirect: 0, prefixes: [] });
    waiter.send(ACQUIRE, 100);
    waiter.send(script("wanted", "me"), 1);

    while (!waiter.replies.includes("wanted")) await offer(stage, clients.slice(1), 3);
    const end = waiter.replies.indexOf("wanted");
    assert.equal(waiter.replies.slice(end - 6, end - 2), [REJECTED, ">2", "$10", "invalidate"]);
  });

  test("a renewal starts before the acquisitions that other connections have queued", async () => {
    const { stage, clients } = busyTenant(400);
    for (const client of clients.slice(1)) client.send(ACQUIRE, 1);
    await stage.iterate(1);
    const before = stage.started;
    clients[0].send(RENEW, 1);
    await stage.drain(clients, 1);
    assert.ok(before < 200);
    assert.is(stage.owners.indexOf("holder"), before);
  });

  test("a replica that is behind or missing changes only the order of a renewal", async () => {
    for (const isMissing of [false, true]) {
      const { stage, clients } = busyTenant(48);
      const [holder] = clients;
      const { summary } = stage.group.hosted;
      while (count(clients, REJECTED) === 0) await offer(stage, clients, 3);
      if (isMissing) Object.assign(stage.group, { hosted: null });
      summary.lockVersion = 0;
      holder.send(ACQUIRE, 100);
      holder.send(RENEW, 1);
      for (let round = 0; round < 30; round += 1) await offer(stage, clients.slice(1), 3);
      summary.lockVersion = 1;
      await stage.drain(clients, 50);
      assert.is(holder.replies.at(-1), "+OK");
    }
  });

  test("a burst, and the backlog of a failover, shed nothing", async () => {
    const { stage, clients } = busyTenant(100);
    await offer(stage, clients, 35);
    await stage.drain(clients, 50);
    stage.capacity = 0;
    for (let round = 0; round < 30; round += 1) await offer(stage, clients, 0.7);
    stage.server.intake.overload.leaders = () => "new";
    stage.capacity = 50;
    for (let ms = 0; ms < 3 * SETTLE_MS; ms += 50) await offer(stage, clients, 0.7);
    await stage.drain(clients, 50);
    assert.is(count(clients, REJECTED), 0);
  });

  test("a bulk load is not shed because many other clients of its tenant wait briefly", async () => {
    const { stage, clients } = busyTenant(2 * DEEP_PIPELINES_MAX);
    const [loader, ...others] = clients;
    loader.send(ACQUIRE, 4_000);
    for (let round = 0; loader.replies.length < loader.sent; round += 1)
      await offer(stage, others, round % 6 === 0 ? 1.2 : 0);
    await stage.drain(clients, 50);
    assert.is(count(clients, REJECTED), 0);
  });

  test("beside another tenant, a flood of very long scripts meets back-pressure instead of costly refusals", async () => {
    const { stage, clients } = busyTenant(8);
    Object.assign(stage, { scriptMs: 100, capacity: 1 });
    stage.connect(1, FIRST_TENANT_DATABASE + 1)[0].send(SET, 1);
    await stage.iterate(1);
    while (stage.nowMs < 6_000) await offer(stage, clients, 1);
    assert.ok(stage.started > 8);
    assert.is(count(clients, REJECTED), 0);
  });

  test("at the router's limits, a release waits for room", async () => {
    const { stage, clients } = busyTenant(2);
    stage.group.writeError = TOO_MANY_IN_FLIGHT;
    clients[0].send(RENEW, 1);
    clients[1]?.send(RELEASE, 1);
    for (let round = 0; round < 10; round += 1) await stage.iterate(50);
    assert.is(stage.started, 0);
    stage.group.writeError = null;
    await stage.drain(clients, 50);
    assert.is(count(clients, "+OK"), 2);
  });

  test("requests that pile up for other slots and groups do not delay a renewal", async () => {
    const { stage, clients } = busyTenant(2);
    stage.router.isFull = true;
    stage.groups.push({ ...stage.group, id: 1, writeError: TOO_MANY_IN_FLIGHT });
    clients[0].send(RENEW, 1);
    for (const command of [encodeCommand(["MULTI"]), RENEW, encodeCommand(["EXEC"])])
      clients[1]?.send(command, 1);
    await stage.drain(clients, 50);
    assert.is(stage.started, 2);
  });

  test("a client that waits for each reply does not queue behind pipelines", async () => {
    const stage = new Stage();
    const [patient, ...others] = stage.connect(11);
    for (const client of others) client.send(SET, INTAKE_COMMANDS_MAX);
    await stage.iterate(1);
    patient.send(SET, 1);
    await stage.iterate(1);
    await stage.iterate(1);
    assert.equal(patient.replies, ["+OK"]);
    assert.ok(stage.started < others.length * INTAKE_COMMANDS_MAX, "pipelines are still waiting");
  });

  test("in an overload, acquisitions beyond a quarter of a second of work are refused without a wait", async () => {
    const { stage, clients } = busyTenant(3_000);
    while (count(clients, REJECTED) === 0) await offer(stage, clients, 3);
    for (let round = 0; round < 20; round += 1) await offer(stage, clients, 3);
    const [flow] = stage.server.traffic.flows.all();
    const before = { started: stage.started, refused: count(clients, REJECTED) };
    for (let round = 0; round < 20; round += 1) {
      await offer(stage, clients, 3);
      assert.ok((flow?.queued ?? Infinity) <= 300, `${flow?.queued} commands wait`);
    }

    assert.is(stage.started - before.started, 20 * stage.capacity);
    assert.ok(count(clients, REJECTED) - before.refused >= 1_900);
    clients.at(-1)?.send(RENEW, 1);
    await stage.drain(clients, 50);
    assert.ok(stage.owners.includes("holder"));
  });

  test("clients that wait for each reply share the time of an iteration on a slow node", async () => {
    const stage = new Stage();
    stage.commandMs = 1;
    const clients = stage.connect(600);
    for (const client of clients) client.send(SET, 1);
    const counts: number[] = [];
    while (stage.started < clients.length) counts.push(await stage.iterate(0));
    await stage.drain(clients, 0);

    assert.ok(Math.max(...counts) <= TURN_MS.most.intake + 2 * TURN_MS.least, counts.join());
    assert.is(count(clients, "+OK"), clients.length);
  });

  test("a release that waits for the time budget still runs if its client resets the connection", async () => {
    const stage = new Stage();
    stage.commandMs = 1;
    const [leaving, ...others] = stage.connect(2 * TURN_MS.least);
    await stage.iterate(0);
    for (const client of others) client.send(SET, 1);
    leaving.send(RELEASE, 1);
    await settle();
    const before = stage.started;
    leaving.emit("error", new Error("ECONNRESET"));

    assert.ok(before < others.length, "the budget is used up");
    assert.is(stage.started, before + 1);
  });

  test("bursts that are served within the age limit do not prolong an overload", async () => {
    const { stage, clients } = busyTenant(3_000);
    while (count(clients, REJECTED) === 0) await offer(stage, clients, 3);
    await stage.drain(clients, 50);
    stage.capacity = Infinity;
    const burst = async (): Promise<number> => {
      const before = count(clients, REJECTED);
      for (let round = 0; round < 20; round += 1) await stage.iterate(50);
      for (const client of clients.slice(0, 300)) client.send(ACQUIRE, 1);
      await stage.drain(clients, 10);
      return count(clients, REJECTED) - before;
    };
    for (let round = 0; round < 4; round += 1) await burst();

    assert.is(await burst(), 0);
  });

  test("while too many writes are uncommitted, pipelined writes wait", async () => {
    const stage = new Stage();
    stage.server.intake.isBacklogged = () => true;
    const [client] = stage.connect(1);
    for (const command of [SET, SET, PING, SET]) client.send(command, 1);
    while (stage.nowMs < 4 * STANDING_MS) await stage.iterate(100);
    assert.equal(client.replies, ["+OK"]);
    stage.server.intake.isBacklogged = () => false;
    await stage.drain([client], 1);
    assert.equal(client.replies, ["+OK", "+OK", "+PONG", "+OK"]);
  });

  test("a lone tenant's cheap commands wait outside a long log, and a release overtakes them", async () => {
    const stage = new Stage();
    stage.capacity = 0;
    stage.server.isLogLong = () => stage.started >= 1_000;
    const [holder, ...others] = stage.connect(11, FIRST_TENANT_DATABASE);
    for (const client of others) client.send(SET, 1_000);
    for (let round = 0; round < 5; round += 1) await stage.iterate(10);
    assert.ok(stage.started <= 2_000, `${stage.started} writes are in the log`);
    holder.send(RELEASE, 1);
    stage.capacity = 500;
    await stage.drain([holder], 10);
    assert.ok(count(others, "+OK") <= 2_500, `${count(others, "+OK")} writes came first`);
    await stage.drain(others, 10);
    assert.is(count(others, "+OK"), 10_000);
  });

  test("while another tenant is active, a backlog is refused over many short iterations", async () => {
    const { stage, clients } = busyTenant(4);
    const [other] = stage.connect(1, FIRST_TENANT_DATABASE + 1);
    let most = 0;
    while (stage.nowMs < 3 * STANDING_MS) {
      const before = count(clients, REJECTED);
      other.send(SET, 1);
      for (const client of clients) client.send(ACQUIRE, 50);
      await stage.iterate(20);
      most = Math.max(most, count(clients, REJECTED) - before);
    }
    assert.ok(most > 0 && most <= INTAKE_COMMANDS_MAX / 2, `${most} in one iteration`);
    const unanswered = Math.max(...clients.map(({ sent, replies }) => sent - replies.length));
    assert.ok(20 * (unanswered / 50) <= STANDING_MS, `${unanswered} are unanswered`);
  });

  test("the fair queue serves a cluster node whose iterations all look like stalls", async () => {
    const stage = new Stage({ isAlone: false });
    stage.scriptMs = 1;
    const clients = stage.connect(300, FIRST_TENANT_DATABASE);
    for (const client of clients) client.send(RENEW, 1);
    for (let round = 0; round < 60; round += 1) await stage.iterate(400);
    assert.is(count(clients, "+OK"), clients.length);
  });

  test("the intake serves a cluster node whose iterations all look like stalls", async () => {
    const stage = new Stage({ isAlone: false });
    const [client] = stage.connect(1);
    client.send(SET, 4 * INTAKE_COMMANDS_MAX);
    for (let round = 0; round < 60; round += 1) await stall(stage);
    assert.is(client.replies.length, client.sent);
  });

  test("the intake drops the input of a client that has left during a pause", async () => {
    const stage = new Stage({ isAlone: false });
    const [client] = stage.connect(1);
    for (let round = 0; round < 5; round += 1) await stage.iterate(1);
    client.send(SET, 3 * INTAKE_COMMANDS_MAX);
    stage.capacity = 0;
    await stage.iterate(10_000);
    const { started } = stage;
    await stage.iterate(1);
    client.push(null);
    for (let round = 0; round < 10; round += 1) await stage.iterate(1);
    assert.is(stage.started, started);
  });

  test("a release that has waited for the router runs on a node whose iterations all look like stalls", async () => {
    const stage = new Stage({ isAlone: false });
    const [client] = stage.connect(1);
    for (let round = 0; round < 5; round += 1) await stage.iterate(1);
    stage.group.writeError = TOO_MANY_IN_FLIGHT;
    client.send(RELEASE, 1);
    await stage.iterate(1);
    for (let round = 0; round < 10; round += 1) await stall(stage);
    assert.is(stage.started, 0);
    stage.group.writeError = null;
    for (let round = 0; round < 10; round += 1) await stall(stage);
    assert.equal(client.replies, ["+OK"]);
  });

  test("a release that has waited for the router is dropped if its client has left during a pause", async () => {
    const stage = new Stage({ isAlone: false });
    const [client] = stage.connect(1);
    for (let round = 0; round < 5; round += 1) await stage.iterate(1);
    stage.group.writeError = TOO_MANY_IN_FLIGHT;
    client.send(RELEASE, 1);
    await stage.iterate(10_000);
    stage.group.writeError = null;
    await stage.iterate(1);
    client.push(null);
    for (let round = 0; round < 10; round += 1) await stage.iterate(1);
    assert.is(stage.started, 0);
    assert.ok(client.writableEnded);
  });

  test("a client that gives up while its backlog is being refused has no release run late", async () => {
    const stage = new Stage();
    const [client] = stage.connect(1, FIRST_TENANT_DATABASE);
    const [other] = stage.connect(1, FIRST_TENANT_DATABASE + 1);
    while (count([client], REJECTED) === 0) {
      assert.ok(stage.nowMs < 3 * STANDING_MS);
      other.send(SET, 1);
      client.send(SET, 1_000);
      client.send(RELEASE, 1);
      await stage.iterate(20);
    }
    const { started } = stage;
    client.push(null);
    for (let round = 0; round < 100; round += 1) await stage.iterate(20);
    assert.is(stage.started, started);
    assert.ok(client.writableEnded);
  });

  test("refusals do not pile up behind a reply that is stuck", async () => {
    const { stage, clients } = busyTenant(1);
    const [client] = clients;
    const connection = present([...stage.server.connections()][0], "the client is connected");
    const flood = async (perIteration: number, untilMs: number): Promise<number> => {
      while (stage.nowMs < untilMs) {
        client.send(SET, perIteration);
        await stage.iterate(100);
      }
      return connection.pendingReplies;
    };
    stage.capacity = 2_000;
    await flood(6_000, 3_000);
    assert.ok(count(clients, REJECTED) > 0);
    stage.capacity = 0;
    const queued = await flood(1_000, 3_200 + 2 * STANDING_MS);
    assert.is(await flood(1_000, 8_000), queued);
    stage.capacity = Infinity;
    await stage.drain(clients, 100);
  });

  test("a burst that fills the buffer is not shed while the node slowly catches up", async () => {
    const stage = new Stage();
    const [client] = stage.connect(1);
    client.send(SET, INTAKE_COMMANDS_MAX + Math.ceil((1.05 * 2 ** 20) / SET.length));
    while (stage.nowMs < 3 * STANDING_MS) {
      await stage.iterate(20);
      client.send(SET, INTAKE_COMMANDS_MAX - 150);
    }
    await stage.drain([client], 20);
    assert.is(count([client], REJECTED), 0);
  });

  test("a transaction makes a bulk load subject to shedding only if it may use a lock", async () => {
    for (const [lines, isShed] of [
      ["MULTI; SET k nx; HSET h f v; EXEC", false],
      ["MULTI; SET k me PX 1000 nx; EXEC", true],
      ["MULTI; SETNX k me; EXEC", true],
      ["MULTI; EVAL return 0; EXEC", true],
      ["MULTI; LOCK.RENEW k me 1000; EXEC", true],
    ] as const) {
      const { stage, clients } = busyTenant(1);
      const [loader] = clients;
      for (const line of lines.split("; ")) loader.send(encodeCommand(line.split(" ")), 1);
      await stage.drain(clients, 1);
      while (stage.nowMs < 2 * STANDING_MS) {
        loader.send(LARGE, 100);
        await stage.iterate(50);
      }
      await stage.drain(clients, 50);
      assert.is(count(clients, REJECTED) > 0, isShed, lines);
    }
  });

  test("waiting commands run if their client closes at once, and are dropped if it gave up later", async () => {
    for (const [waitedMs, started] of [
      [0, 3],
      [1_000, 1],
    ] as const) {
      const stage = new Stage();
      stage.server.intake.isBacklogged = () => true;
      const [client] = stage.connect(1);
      client.send(SET, 3);
      await stage.iterate(waitedMs);
      client.push(null);
      await stage.iterate(1);
      stage.server.intake.isBacklogged = () => false;
      for (let round = 0; round < 3; round += 1) await stage.iterate(1);
      assert.is(stage.started, started);
      assert.is(client.replies.length, started);
      assert.ok(client.writableEnded);
    }
  });
});
