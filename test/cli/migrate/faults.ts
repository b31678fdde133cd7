/**
 * Interrupts `paxlock migrate` at each of its steps, while workers compete for locks through two agents. A step is a
 * request that changes something. Proxies between the command and the servers see it, and withhold it until the fault.
 */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { RequestDecoder } from "../../../src/resp/decoder.ts";
import { AgentProcess } from "../../support/agent-process.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { textOf } from "../../support/moves.ts";
import { paxlockCommand } from "../../support/paxlock-process.ts";
import { encodeCommand, RespClient } from "../../support/resp-client.ts";
import { until } from "../../support/until.ts";
import { expectExit } from "../import/import-setup.ts";
import { actionArgs, DB, LOGIN, withSetup, type Setup } from "./setup.ts";

export const FAULTS = [
  "command killed",
  // The request is lost, and Redis restarts after the next command has saved its users.
  "command and request lost",
  // It continues after another command has moved the locks, and they are in use.
  "command frozen",
  "agent killed",
  "agent frozen",
  "node killed",
  "Redis killed",
] as const;

export type Fault = (typeof FAULTS)[number];
export type Action = "move" | "back";

function stepOf([name = "", first = "", second = "", ...rest]: readonly string[]): string | null {
  if (name === "TENANT" && first === "MIGRATE")
    return rest[0] === "SET"
      ? `${rest[2]}${rest[3] === "" ? " without an owner" : ""}`
      : (rest[0] ?? null);
  if (name === "ACL" && /USER$/.test(first) && !second.includes("-command-"))
    return `${first} ${second.startsWith("paxlock-") ? "relay" : "other"}`;
  if (name === "EVAL") return first.includes("'del'") ? "write" : "prolong";
  return ["DEL", "WAIT", "MULTI"].includes(name) ? name : null;
}

/** Each worker takes a lock, holds it briefly and releases it. After an error it makes sure that it holds nothing. */
class Workers {
  readonly violations: string[] = [];
  readonly #holders = new Map<string, string>();
  readonly #grants: number[];
  readonly #running: Promise<void>[];
  #isStopped = false;

  constructor(ports: readonly number[]) {
    const all = [...ports, ...ports];
    this.#grants = all.map(() => 0);
    this.#running = all.map(async (port, index) => this.#work(port, index));
  }

  /** Waits until every worker has had a lock again. */
  async progress(): Promise<void> {
    const before = [...this.#grants];
    await until(
      "grants",
      () => this.#grants.every((count, at) => count > (before[at] ?? 0)) || null,
    );
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
  }

  async #work(port: number, index: number): Promise<void> {
    const release =
      "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0";
    const [key, owner] = ["lock:contended", `worker-${index}`];
    while (!this.#isStopped) {
      const client = await RespClient.connect({ port }).catch(() => null);
      try {
        if ((await client?.call(...LOGIN)) !== "OK" || client === null) throw new Error("no login");
        if (typeof (await client.call("EVAL", release, 1, key, owner)) !== "number")
          throw new Error("no release");
        while (!(this.#isStopped as boolean)) {
          const reply = await client.call("SET", key, owner, "NX", "PX", 600_000);
          if (reply === null) await sleep(5 + 20 * Math.random());
          else if (reply !== "OK") break;
          else {
            if (this.#holders.has(key))
              this.violations.push(`${owner} and ${this.#holders.get(key)} hold the lock`);
            this.#holders.set(key, owner);
            this.#grants[index] = (this.#grants[index] ?? 0) + 1;
            await sleep(10);
            this.#holders.delete(key);
            const released = await client.call("EVAL", release, 1, key, owner);
            if (released === 0) this.violations.push(`${owner} has lost the lock`);
            if (released !== 1) break;
            await sleep(10);
          }
        }
      } catch {
        await sleep(50);
      }
      client?.close();
    }
  }
}

class Trial {
  readonly #setup: Setup;
  /** The agent that fails. */
  #agent: AgentProcess;
  readonly #workers: Workers;
  #cases = 0;
  #beforeStep = async (_step: string): Promise<void> => undefined;
  #slept: Promise<void> | null = null;

  constructor(setup: Setup) {
    this.#setup = setup;
    this.#agent = present(setup.agents[1], "there are two agents");
    this.#workers = new Workers(setup.agents.map(({ port }) => port));
  }

  /** Runs the action with a fault at one step, repeats it to its end, and returns the steps that it has seen. */
  async run(action: Action, fault: Fault | null = null, at = ""): Promise<string[]> {
    const { cluster, server, act } = this.#setup;
    const title = `${action}, ${fault} at ${at}`;
    const held = `lock:held:${(this.#cases += 1)}`;
    // Redis logs a script with several writes as a transaction, and checks that in a restart.
    const take = "redis.call('set', KEYS[1], 'me') return redis.call('pexpire', KEYS[1], 600000)";
    assert.is(await this.#ask(0, "EVAL", take, 1, held), 1, title);
    const steps: string[] = [];
    let previous = "";
    let recover = async (): Promise<unknown> => null;
    let injected = null as Promise<void> | null;
    const inject = async (): Promise<void> => {
      if (fault === "command killed") await command.end("SIGKILL");
      else if (fault === "command and request lost") {
        await command.end("SIGKILL");
        proxies.close();
        recover = async () => {
          await this.#workers.progress();
          // Only a fence that was saved for the lost decision needs the warning's command.
          const { stdout } = await this.#setup.run("status", "billing");
          if (stdout.includes("in Redis"))
            expectExit(await act(at === "paxlock" ? "back" : "prepare"), 0);
          await server.whileStopped(async () => undefined, "SIGKILL");
        };
      } else if (fault === "command frozen") {
        await command.freeze();
        await this.#workers.progress();
        expectExit(await act(action), 0);
        if (this.#cases % 2 === 0) expectExit(await act(action === "move" ? "back" : "move"), 0);
        await this.#workers.progress();
        command.signal("SIGCONT");
      } else if (fault === "agent killed") {
        const { port } = this.#agent;
        await this.#agent.end("SIGKILL");
        this.#agent = new AgentProcess(this.#setup.agentOptions, port);
      } else if (fault === "agent frozen") {
        await this.#agent.freeze();
        recover = async () => this.#agent.signal("SIGCONT");
      } else if (fault === "node killed") {
        const leader = await cluster.leader();
        await cluster.node(leader).kill();
        recover = async () =>
          cluster
            .node(leader)
            .restart()
            .then(async () => cluster.untilWell());
      } else await server.whileStopped(async () => undefined, "SIGKILL");
    };
    const proxies = new Proxies(async (args) => {
      const kind = stepOf(args);
      if (kind === null) return;
      // The users are saved in a transaction. The last save of a pause is the one that changes the saved fence.
      const step =
        kind === "MULTI" ? (/^(?:LOAD|WAIT)$/.test(previous) ? "last save" : "save") : kind;
      previous = kind;
      if (!steps.includes(step)) steps.push(step);
      await this.#beforeStep(step);
      if (step === at) await (injected ??= inject());
    });
    const url = `redis://127.0.0.1:${await proxies.open(server.port)}/${DB}`;
    const nodes = await Promise.all(
      cluster.ids.map(async (id) => `127.0.0.1:${await proxies.open(cluster.clientPort(id))}`),
    );
    const pause = fault === null ? "20s" : "3s";
    const command = new ManagedProcess(
      paxlockCommand(["migrate", ...actionArgs(action, url, pause), "--address", nodes.join()]),
    );
    try {
      const { code } = await command.waitForExit(120_000);
      await injected;
      if (fault === null) assert.is(code, 0, command.describe());
      assert.not.match(command.stderr, /^\s+at /m, command.describe());
    } finally {
      await command.end("SIGKILL");
      proxies.close();
    }
    await recover();
    // The fleet works again without an operator, and on one side.
    await this.#workers.progress();
    for (const agent of [0, 1]) assert.is(await this.#ask(agent, "GET", held), "me", title);
    if (fault !== null) expectExit(await act(action), 0);
    await this.#workers.progress();
    assert.is(await this.#ask(1, "GETDEL", held), "me", title);
    const direct = textOf(await (await server.client()).call("PERSIST", "lock:none"));
    assert.match(direct, action === "move" ? /^NOPERM/ : /^0$/, title);
    assert.equal(this.#workers.violations, [], title);
    return steps;
  }

  async stop(): Promise<void> {
    this.#agent.signal("SIGCONT");
    await this.#workers.stop();
    await this.#agent.end("SIGKILL");
  }

  /** A lease that is taken just before the pause outlasts a pause that is longer than it. */
  async outlastPause(): Promise<void> {
    this.#beforeStep = async (step) => {
      if (step === "leaving-redis") await this.#ask(0, "SET", "lock:short", "me", "PX", 1_500);
      if (step === "DELUSER relay") await (this.#slept ??= sleep(2_000));
    };
    await this.run("move");
    assert.is(await this.#ask(1, "GET", "lock:short"), "me");
  }

  async #ask(agent: number, ...args: readonly (string | number)[]): Promise<unknown> {
    const client = await this.#setup.connect(agent);
    return client.call(...args).finally(() => client.close());
  }
}

class Proxies {
  readonly #before: (args: readonly string[]) => Promise<void>;
  readonly #closers: (() => unknown)[] = [];

  constructor(before: (args: readonly string[]) => Promise<void>) {
    this.#before = before;
  }

  async open(port: number): Promise<number> {
    const server = createServer({ noDelay: true }, (client) => {
      const upstream = connect({ port, host: "127.0.0.1", noDelay: true });
      this.#closers.push(() => [client.destroy(), upstream.destroy()]);
      upstream.on("error", () => client.destroy()).pipe(client);
      client.on("error", () => undefined);
      void this.#forward(client, upstream)
        .catch(() => undefined)
        .finally(() => upstream.end());
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    this.#closers.push(() => server.close());
    return (server.address() as AddressInfo).port;
  }

  close(): void {
    for (const close of this.#closers) close();
  }

  /** A withheld request still arrives after its sender's death. */
  async #forward(client: Socket, upstream: Socket): Promise<void> {
    const decoder = new RequestDecoder(undefined, { authenticated: true });
    for await (const chunk of client) {
      decoder.feed(chunk as Buffer);
      for (let args = decoder.next(); args !== null; args = decoder.next()) {
        await this.#before(args);
        upstream.write(encodeCommand(args), "latin1");
      }
    }
  }
}

/** `isChosen` selects among the steps that an undisturbed move takes. */
export async function interruptMoves(
  fault: Fault,
  isChosen = (_step: string): boolean => true,
): Promise<void> {
  const redis = { args: ["--appendonly", "yes", "--appendfsync", "always"] };
  await withSetup({ nodes: fault === "node killed" ? 3 : 1, redis }, async (setup) => {
    expectExit(await setup.act("prepare", "--match", "lock:*"), 0);
    const trial = new Trial(setup);
    try {
      const forward = (await trial.run("move")).filter(isChosen);
      const backward = (await trial.run("back")).filter(isChosen);
      assert.ok(forward.includes("LOAD") && backward.includes("write"));
      console.log(
        `summary: ${fault}: move at ${forward.join(", ")}; back at ${backward.join(", ")}`,
      );
      for (let index = 0; index < Math.max(forward.length, backward.length); index += 1) {
        await trial.run("move", index < forward.length ? fault : null, forward[index]);
        await trial.run("back", index < backward.length ? fault : null, backward[index]);
      }
      if (fault === "command killed") await trial.outlastPause();
    } finally {
      await trial.stop();
    }
  });
}
