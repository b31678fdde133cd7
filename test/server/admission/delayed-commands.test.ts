/** What happens to a command that its tenant's RATE has delayed, if its client or its permissions change meanwhile. */
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { setImmediate as settle } from "node:timers/promises";
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import type { Clock } from "../../../src/base/ports.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { Settings } from "../../../src/config/settings.ts";
import type { RoutedSink } from "../../../src/router/lane.ts";
import type { Connection } from "../../../src/server/connections/connection.ts";
import { Dispatcher } from "../../../src/server/dispatcher.ts";
import { Server } from "../../../src/server/server.ts";
import { fakeServer } from "../../commands/fakes.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { VirtualNode } from "../virtual-node.ts";

/** Above this rate, each script waits 50 ms, which is a quarter of a client's patience. */
const RATE = 20;

class Client extends Duplex {
  output = "";

  override _read(): void {
    // Input is pushed by the test.
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: () => void): void {
    this.output += chunk.toString("latin1");
    done();
  }

  setTimeout(): this {
    return this;
  }
}

/** A server with one connection of a tenant. */
class Stage {
  readonly client = new Client({ allowHalfOpen: true });
  readonly connection: Connection;
  /** The number of scripts that have reached the router. */
  started = 0;
  lastOperation: unknown;
  readonly #time = new VirtualNode();

  constructor() {
    const readFile = (): Uint8Array => new Uint8Array();
    const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
    assert.ok(loaded.ok);
    const now = this.#time.clock.monotonicMs;
    const server = new Server({
      clock: { monotonicMs: now, wallMs: now, boottimeMs: now } as Clock,
      scheduler: this.#time.scheduler,
      settings: new Settings(loaded.configuration),
      warn: () => undefined,
      tickMs: 50,
    });
    const port = fakeServer();
    const rate = (): { name: string; rate: number } => ({ name: "shop", rate: RATE });
    server.traffic.port = { script: () => null, tenants: { ...port.tenants, rate } };
    const send = (_group: number, operation: unknown, _method: string, sink: RoutedSink): void => {
      this.started += 1;
      this.lastOperation = operation;
      sink.resolve(1);
    };
    const dispatcher = new Dispatcher({
      node: {
        history: { gate: { isClosed: false } },
        health: { refusesRequests: false },
        remote: { isEnabled: false },
        scripts: { leaderHas: () => false },
        routes: { groupOfKeys: () => 0, knows: () => false },
        router: { send, isLua: () => false },
      },
      nxWaits: { sinkOfScript: (...args: unknown[]) => args.at(-1) },
      port,
      counters: server.counters,
      traffic: server.traffic,
    } as unknown as ConstructorParameters<typeof Dispatcher>[0]);
    server.serve(1, dispatcher.dispatch.bind(dispatcher));
    server.attach(this.client as unknown as Socket, { user: "default", address: "" });
    this.connection = present([...server.connections()][0], "the client is connected");
    Object.assign(this.connection.session, { db: FIRST_TENANT_DATABASE, rated: "each" });
  }

  async sendScripts(count: number): Promise<void> {
    this.client.push(encodeCommand(["EVAL", "return 1", "1", "lock"]).repeat(count), "latin1");
    await this.wait(10);
  }

  async close(): Promise<void> {
    this.client.push(null);
    await settle();
  }

  async wait(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 10) {
      await settle();
      this.#time.wait(10);
    }
  }
}

suite("server/delayed-commands", (test) => {
  test("a client that gives up on a pipeline of short delays has no further command run", async () => {
    const stage = new Stage();
    await stage.sendScripts(3 * RATE);
    await stage.wait(1_000);
    await stage.close();
    const { started } = stage;
    assert.ok(started > RATE && started < 3 * RATE, "the pipeline is partly done");
    await stage.wait(2_000);
    assert.is(stage.started, started);
  });

  test("a client that closes right after sending has its commands run, also after an earlier delay", async () => {
    const stage = new Stage();
    await stage.sendScripts(2 * RATE);
    await stage.wait(1_100);
    assert.is(stage.started, 2 * RATE);
    await stage.sendScripts(RATE);
    assert.ok(stage.started < 3 * RATE, "some commands are delayed");
    await stage.close();
    await stage.wait(2_000);
    assert.is(stage.started, 3 * RATE);
  });

  for (const isAllowed of [false, true]) {
    test(`a delayed command ${isAllowed ? "runs" : "gets NOPERM"} after its user has lost ${isAllowed ? "another" : "its"} key`, async () => {
      const stage = new Stage();
      await stage.sendScripts(RATE + 1);
      assert.is(stage.started, RATE);
      const object = isAllowed ? "other" : "lock";
      stage.connection.session.access = {
        text: "",
        denial: (_, args) => (args.includes(object) ? { reason: "key", object } : null),
      };
      await stage.wait(100);
      assert.is(stage.started, isAllowed ? RATE + 1 : RATE);
      assert.match(stage.client.output, isAllowed ? /:1\r\n$/ : /-NOPERM .*\r\n$/);
    });
  }

  test("a delayed script makes its calls with the permissions that its user has when it starts", async () => {
    const stage = new Stage();
    await stage.sendScripts(RATE + 1);
    stage.connection.session.access = { text: "~lock +eval", denial: () => null };
    await stage.wait(100);
    assert.is(stage.started, RATE + 1);
    assert.match(JSON.stringify(stage.lastOperation), '"access":"~lock +eval"');
  });
});
