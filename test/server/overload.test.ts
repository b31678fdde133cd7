/** A server under more load than it can handle, with a clock and an event loop that the test controls. */
// runner: slow
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { setImmediate as settle } from "node:timers/promises";
import * as assert from "uvu/assert";
import { FIRST_TENANT_DATABASE } from "../../src/base/limits.ts";
import type { Clock } from "../../src/base/ports.ts";
import { OK } from "../../src/base/reply.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { Settings } from "../../src/config/settings.ts";
import type { RoutedSink } from "../../src/router/lane.ts";
import { Dispatcher } from "../../src/server/dispatcher.ts";
import { DEEP_PIPELINES_MAX } from "../../src/server/admission/input-lag.ts";
import { INTAKE_COMMANDS_MAX } from "../../src/server/admission/intake.ts";
import { Server } from "../../src/server/server.ts";
import { fakeServer } from "../commands/fakes.ts";
import { encodeCommand } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

const SET = encodeCommand(["SET", "k", "owner", "NX", "PX", "1000"]);
/** Like a script, it counts in the connection's window of heavy commands. */
const HEAVY = encodeCommand(["SET", "k", "owner", "GET"]);
/** It is not heavy, but the fair queue starts only a few hundred at once. */
const LARGE = encodeCommand(["SET", "k", "x".repeat(8_192)]);
const PING = encodeCommand(["PING"]);
const REJECTED = "-TRYAGAIN this node is overloaded and did not run the command; retry in a moment";
/** With the default request timeout. */
const WAIT_MS_MAX = 2_000;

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
  #tasks: (() => void)[] = [];
  #uncommitted: RoutedSink[] = [];

  constructor({ isAlone = true } = {}) {
    const readFile = (): Uint8Array => new Uint8Array();
    const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
    assert.ok(loaded.ok);
    const now = (): number => this.nowMs;
    const defer = (task: () => void): void => void this.#tasks.push(task);
    const warn = (text: string): void => void this.warnings.push(text);
    this.server = new Server({
      clock: { monotonicMs: now, wallMs: now, boottimeMs: now } as Clock,
      scheduler: {
        defer,
        after: (_ms, task) => {
          defer(task);
          return () => undefined;
        },
      },
      settings: new Settings(loaded.configuration),
      warn,
      tickMs: 50,
    });
    const send = (_group: number, _operation: unknown, _method: string, sink: RoutedSink): void => {
      this.started += 1;
      this.#uncommitted.push(sink);
    };
    const dispatcher = new Dispatcher({
      node: {
        history: { gate: { isClosed: false } },
        health: this.health,
        remote: { isEnabled: false },
        scripts: { mayBeRemote: false },
        routes: { groupOfOperation: () => 0 },
        router: { send },
      },
      nxWaits: { sinkOfWrite: (_operation: unknown, _connection: unknown, sink: unknown) => sink },
      port: fakeServer(),
      counters: this.server.counters,
      traffic: this.server.traffic,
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
    for (const sink of this.#uncommitted.splice(0)) sink.resolve(OK);
    await settle();
    const tasks = this.#tasks;
    this.#tasks = [];
    for (const task of tasks) task();
    this.nowMs += durationMs;
    return this.started - before;
  }

  async drain(clients: readonly Client[], durationMs: number): Promise<void> {
    for (let round = 0; clients.some(({ replies, sent }) => replies.length < sent); round += 1) {
      assert.ok(round < 200, "every command gets a reply");
      await this.iterate(durationMs);
    }
  }
}

function count(clients: readonly Client[], reply: string): number {
  return clients.flatMap(({ replies }) => replies.filter((each) => each === reply)).length;
}

suite("server/overload", (test) => {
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
        assert.ok(oldestMs <= WAIT_MS_MAX + 4 * slowMs, `${oldestMs} ms in round ${round}`);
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
    assert.ok(stage.nowMs > 2 * WAIT_MS_MAX);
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
        wasOverloaded ||= stage.server.intake.isOverloaded;
        assert.ok(round < 4 || started >= 100, `${started} writes in round ${round}`);
        const unanswered = Math.max(...clients.map(({ sent, replies }) => sent - replies.length));
        const oldestMs = (unanswered / batch) * slowMs;
        assert.ok(oldestMs <= WAIT_MS_MAX + 4 * slowMs, `${oldestMs} ms in round ${round}`);
      }
      assert.ok(wasOverloaded);
      await stage.drain(clients, 1);
      assert.is(count(clients, "+OK"), stage.started);
      assert.is(count(clients, REJECTED), clients.length * batch * rounds - stage.started);
      assert.is(stage.server.intake.lag.crowds.get(FIRST_TENANT_DATABASE)?.size, 0);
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
      assert.ok(stage.nowMs > WAIT_MS_MAX);
      assert.is(count(clients, REJECTED) > 0, isRejected);
    }
  });

  test("one long wait, as for an election, does not make the node reject heavy commands", async () => {
    const stage = new Stage();
    const clients = stage.connect(300);
    for (const client of clients) client.send(HEAVY, 10);
    await stage.iterate(2 * WAIT_MS_MAX);
    await stage.drain(clients, 10);
    assert.is(count(clients, "+OK"), 3_000);
  });

  test("a pause of the process does not make the node reject deep pipelines", async () => {
    for (const isAlone of [true, false]) {
      const stage = new Stage({ isAlone });
      const clients = stage.connect(3);
      for (const client of clients) client.send(SET, 10_000);
      await stage.iterate(10 * WAIT_MS_MAX);
      await stage.drain(clients, 50);
      assert.is(count(clients, "+OK"), 30_000);
    }
  });

  test("pipelined transactions that have waited too long are rejected together", async () => {
    const stage = new Stage();
    stage.server.intake.isBacklogged = () => true;
    const [client] = stage.connect(1);
    client.push((encodeCommand(["MULTI"]) + SET + encodeCommand(["EXEC"])).repeat(2), "latin1");
    client.sent = 6;
    await stage.drain([client], 100);
    assert.equal(client.replies, ["+OK", "+QUEUED", REJECTED, "+OK", "+QUEUED", REJECTED]);
    assert.is(stage.started, 0);
    assert.ok(stage.nowMs < 2 * WAIT_MS_MAX);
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

  test("while too many writes are uncommitted, pipelined writes wait and are then rejected, but PING is not", async () => {
    const stage = new Stage();
    stage.server.intake.isBacklogged = () => true;
    const [client] = stage.connect(1);
    for (const command of [SET, SET, PING, SET]) client.send(command, 1);
    while (stage.nowMs < WAIT_MS_MAX) await stage.iterate(WAIT_MS_MAX / 4);
    await stage.iterate(1);
    assert.equal(client.replies, ["+OK"]);
    await stage.drain([client], 1);
    assert.equal(client.replies, ["+OK", REJECTED, "+PONG", REJECTED]);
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
