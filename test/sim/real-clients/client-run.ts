/**
 * A run of the production client against the production RESP server: `--real-clients`. The client uses promises, so
 * the run drains the microtask queue after each event that involves a client.
 */
import { setImmediate as drainMicrotasks } from "node:timers/promises";
import { Prng } from "../../../src/base/prng.ts";
import { Client } from "../../../src/client/client.ts";
import { pause, type Clock } from "../../../src/client/clock.ts";
import type { Platform } from "../../../src/client/platform.ts";
import { clientSettings, type ClientOptions } from "../../../src/client/options.ts";
import { HOLD_END_KINDS } from "../../../src/machine/events.ts";
import { sentinelProblem } from "../checkers/sentinel.ts";
import { EventQueue } from "../event-queue.ts";
import { LASTING, planFaults, type Fault } from "../faults.ts";
import { SimProcess } from "../host/process.ts";
import { SimCluster } from "../disaster/sim-cluster.ts";
import { NotAlive, type RunOptions } from "../simulation.ts";
import { drawSwarm, type Swarm } from "../swarm.ts";
import { Tally } from "../tally.ts";
import { NONE, Trace } from "../trace.ts";
import { Beliefs } from "./beliefs.ts";
import { DRILL_TIMEOUTS, runDrills } from "./drills.ts";
import { FrontEnd } from "./front-end.ts";
import { KEYS, Program, type ProgramWorld } from "./program.ts";
import { drawScenario, drawShape, type ClientFault, type Scenario } from "./scenario.ts";
import { Gateway, SimLink, type Fate, type LinkWorld } from "./sim-link.ts";

const TENANT = "shop";
const TENANT_RATE = 2_000;
/** The second user has no channel permissions, so it misses every event. */
const USERS = ["listener", "deaf"] as const;
const POLL_MS = 50;
const RUN_MS_MAX = 60_000;

interface Host {
  readonly process: SimProcess;
  readonly gateway: Gateway;
  readonly platform: Platform;
}

export class ClientRun implements LinkWorld, ProgramWorld {
  readonly swarm: Swarm;
  readonly scenario: Scenario;
  readonly events = new EventQueue();
  readonly tally = new Tally();
  readonly beliefs = new Beliefs();
  readonly trace: Trace;
  readonly faults: readonly Fault[];
  readonly random: Prng;
  readonly #ending = new AbortController();
  readonly ending = this.#ending.signal;
  readonly #options: RunOptions;
  readonly #cluster: SimCluster;
  readonly #frontEnds = new Map<number, FrontEnd>();
  readonly #hosts: Host[] = [];
  readonly #programs: Program[] = [];
  readonly #admin: Host;
  #hasFaults = false;
  #isTouched = false;
  #links = 0;

  constructor(options: RunOptions) {
    const root = new Prng(options.seed);
    this.#options = options;
    this.random = root.split("clients");
    this.scenario = drawScenario(root.split("scenario"));
    const shape = { ...drawShape(root.split("shape"), this.scenario), ...options.given };
    this.swarm = drawSwarm(root.split("swarm"), shape);
    this.trace = new Trace(options.trace === "full" ? "full" : "off", options.write);
    // A stall runs other events inside a call, where microtasks cannot be drained.
    this.faults = planFaults(root.split("faults"), this.swarm).filter(
      ({ id, name }) => !options.without.has(id) && !LASTING.has(name) && !name.startsWith("stall"),
    );
    this.#cluster = new SimCluster(this, this.swarm, root.split("cluster"), {
      keys: KEYS,
      isUpgraded: this.scenario.isUpgraded,
    });
    this.#cluster.frontEnd = (node) => {
      const frontEnd = new FrontEnd(node, this.swarm);
      this.#frontEnds.set(node.id, frontEnd);
      frontEnd.onServe = (core) => {
        core.events.subscribe({ kinds: HOLD_END_KINDS }, (events) => {
          for (const event of events) this.beliefs.ended(event);
          this.touched();
        });
      };
      return frontEnd;
    };
    this.#admin = this.#newHost("admin");
  }

  async run(): Promise<Tally> {
    const failures: unknown[] = [];
    const onFailure = (thrown: unknown): void => void failures.push(thrown);
    // A rejection that nobody handles would crash the user's program.
    process.on("unhandledRejection", onFailure);
    // Every timeout and aborted signal creates an error, whose stack trace is expensive.
    const { stackTraceLimit } = Error;
    if (this.#options.trace === "off") Error.stackTraceLimit = 1;
    try {
      this.#cluster.start();
      const state = { isDone: false };
      void this.#script().then(() => (state.isDone = true));
      for (;;) {
        await drainMicrotasks();
        if (failures.length > 0) throw failures[0];
        this.beliefs.check();
        if (state.isDone) break;
        for (this.#isTouched = false; !this.#wasTouched() && this.events.nowMs < RUN_MS_MAX;) {
          this.events.step();
        }
        if (this.events.nowMs >= RUN_MS_MAX) throw new NotAlive("the run does not end");
      }
    } finally {
      Error.stackTraceLimit = stackTraceLimit;
      process.off("unhandledRejection", onFailure);
    }
    this.tally.add("events", this.events.ran);
    return this.tally;
  }

  describe(): readonly string[] {
    const programs = this.#programs.map(({ name, doing }) => `  ${name}: ${doing ?? "ended"}`);
    return [`  ${JSON.stringify(this.scenario)}`, ...programs];
  }

  touched(): void {
    this.#isTouched = true;
  }

  log(text: () => string): void {
    if (this.#options.trace === "off") return;
    this.#options.write(`${this.events.nowMs.toFixed(3).padStart(12)} ${text()}`);
  }

  aimBreak(key: string): void {
    if (!this.#hasFaults || !this.scenario.faults.includes("break")) return;
    this.tally.add("locks broken");
    void this.#send(USERS[0], ["LOCK.BREAK", key]);
  }

  fateOf(args: readonly string[]): Fate {
    const [command = ""] = args;
    this.trace.line("ask", this.events.nowUs, NONE, NONE, command.length, NONE);
    if (!this.#hasFaults || !command.startsWith("LOCK.")) return {};
    const { random, tally } = this;
    const strikes = (odds: number): boolean => odds > 0 && random.chance(1, odds);
    const { late, slow, lost } = this.scenario.odds;
    const isSharedAttempt = args.includes("SHARED") && !args.includes("WAIT");
    if (strikes(isSharedAttempt ? Math.min(late, 2) : late)) {
      tally.add("client requests delayed");
      return { requestMs: random.between(50, 800) };
    }
    if (strikes(slow)) return { replyMs: random.between(20, 400) };
    if (!strikes(lost)) return {};
    tally.add("client replies lost");
    return { losesReply: true };
  }

  #wasTouched(): boolean {
    return this.#isTouched;
  }

  async #script(): Promise<void> {
    const { swarm, events } = this;
    const cluster = this.#cluster;
    await this.#createUsers();
    const clients = Array.from({ length: swarm.clients }, (_, index) => this.#startClient(index));
    this.#hasFaults = true;
    if (swarm.moves) cluster.operator.start();
    for (const fault of this.faults) {
      events.in(fault.atMs * 1000, () => cluster.injector.inject(fault));
    }
    const { faults } = this.scenario;
    for (const endMs = events.nowMs + swarm.ticks; events.nowMs < endMs;) {
      await this.#sleep(Math.min(endMs - events.nowMs, this.random.between(10, 400)));
      if (faults.length > 0) this.#inject(this.random.pick(faults));
    }
    this.#hasFaults = false;
    this.#ending.abort();
    cluster.network.heal();
    cluster.injector.heal();
    cluster.operator.stop();
    await this.#until(async () => {
      const busy = this.#programs.find(({ doing }) => doing !== null);
      return Promise.resolve(busy === undefined ? null : `${busy.name} is still ${busy.doing}`);
    });
    // The clients stay open, because closing them would end their sessions.
    const inspector = this.#newClient(this.#admin, USERS[0]);
    for (const key of KEYS) {
      await this.#until(async () => {
        const info = await inspector.info(key).catch(() => undefined);
        const isFree = info === null || (info?.holders.length === 0 && info.waiters === 0);
        const owners = info?.holders.map(({ owner, token }) => `${owner} ${token}`).join();
        return isFree ? null : `${key} is not free: holders ${owners}, ${info?.waiters} waiters`;
      });
    }
    await this.#until(async () => Promise.resolve(this.#masterProblem()));
    if (this.scenario.theme === "gateways") await this.#drill();
    await Promise.all([inspector, ...clients].map(async (client) => client.close()));
  }

  #masterProblem(): string | null {
    const ports = this.#cluster.nodes
      .flatMap(({ core }) => core ?? [])
      .map(({ self, clients, master }) => ({
        node: self,
        isReady: clients.state === "ready",
        named: master.node,
      }));
    const masters = ports.map(({ named }) => named);
    const isAgreed = masters.every((master) => master !== 0 && master === masters[0]);
    return isAgreed
      ? sentinelProblem(ports)
      : `the nodes report the Sentinel masters ${masters.join()}`;
  }

  async #drill(): Promise<void> {
    const { random } = this;
    const rival = this.#newClient(this.#admin, "default");
    await runDrills(() => {
      this.tally.add("client drills");
      const host = this.#newHost(`drill${this.#links}`);
      // A single address simulates a load balancer.
      const addresses = random.chance(1, 2) ? { addresses: ["node:1"] } : {};
      const client = this.#newClient(host, "default", { ...DRILL_TIMEOUTS, ...addresses });
      return { client, rival, random, gateway: host.gateway, clock: host.platform.clock };
    });
    await rival.close();
  }

  async #createUsers(): Promise<void> {
    const { isTenant } = this.scenario;
    const rules = ["on", "nopass", "~*", "+@all", ...(isTenant ? [`tenant=${TENANT}`] : [])];
    const commands = [
      ...(isTenant ? [["TENANT", "SET", TENANT, "RATE", String(TENANT_RATE)]] : []),
      ["ACL", "SETUSER", USERS[0], ...rules, "&*"],
      ["ACL", "SETUSER", USERS[1], ...rules],
    ];
    for (const args of commands) await this.#until(async () => this.#send("default", args));
  }

  #startClient(index: number): Client {
    const host = this.#newHost(`client${index}`);
    this.#hosts.push(host);
    const client = this.#newClient(host, this.random.pick(USERS));
    const start = (name: string): Program => {
      const parts = { client, clock: host.platform.clock, random: this.random.split(name) };
      const program = new Program(this, name, parts);
      this.#programs.push(program);
      return program;
    };
    void start(`program${index}`).run();
    if (index === 0) void start("second").run();
    if (index === 1 && this.random.chance(1, 2)) void start("observer").observe();
    return client;
  }

  #newClient({ platform }: Host, username: string, given: Partial<ClientOptions> = {}): Client {
    const { random } = this;
    const attemptTimeoutMs = random.pick([60, 120]);
    const addresses = random.shuffle(this.#cluster.nodes.map(({ id }) => `node:${id}`));
    const options = {
      ...{ addresses, username, attemptTimeoutMs, connectTimeoutMs: attemptTimeoutMs },
      requestTimeoutMs: 500,
      maxWaitConnections: random.pick([2, 64, 64]),
    };
    return new Client({ ...options, ...given }, platform);
  }

  #newHost(name: string): Host {
    const { events } = this;
    const process = new SimProcess(events, { turnUs: 0 }, () => undefined);
    const random = this.random.split(`ids of ${name}`);
    const clock: Clock = {
      nowMs: () => events.nowMs,
      after: (ms, task) => {
        let isCancelled = false;
        const event = process.post(Math.ceil(Math.max(1, ms) * 1000), () => {
          // A paused process has already taken the event from the queue.
          if (isCancelled) return;
          this.touched();
          task();
        });
        return () => {
          isCancelled = true;
          events.cancel(event);
        };
      },
      onResume: () => () => undefined,
    };
    const gateway = new Gateway();
    const platform: Platform = {
      clock,
      randomId: () => Array.from({ length: 4 }, () => hex(random.next())).join(""),
      connect: ({ port }, { username: user = "default" }, linkEvents) => {
        const frontEnd = this.#frontEnds.get(port);
        const server = frontEnd?.isListening === true ? frontEnd : null;
        this.#links += 1;
        const ends = { name: `${name}-node${port}:${this.#links}`, user, client: process, server };
        return new SimLink(this, { ...ends, gateway }, linkEvents);
      },
    };
    return { process, gateway, platform };
  }

  #inject(fault: ClientFault): void {
    const { random, tally } = this;
    const frontEnds = [...this.#frontEnds.values()];
    const forMs = random.between(50, 700);
    this.log(() => `fault: ${fault}, ${forMs} ms`);
    switch (fault) {
      case "break":
        tally.add("locks broken");
        void this.#send(USERS[0], ["LOCK.BREAK", random.pick([...KEYS, ...KEYS.slice(0, 2)])]);
        return;
      case "restart":
        if (!frontEnds.every(({ isServing }) => isServing)) return;
        tally.add("graceful restarts");
        random.pick(frontEnds).stopGracefully();
        return;
      case "freeze":
        tally.add("pauses");
        random.pick(frontEnds).process.pause(forMs * 1000);
        return;
      case "client-pause":
        tally.add("client pauses");
        random.pick(this.#hosts).process.pause(forMs * 1000);
        return;
      case "drop":
        tally.add("client connections dropped");
        random.pick(this.#hosts).gateway.drop(random.pick(["all", "blocked"] as const), forMs);
        return;
      case "slow": {
        tally.add("client connections slowed");
        const { delayMs } = random.pick(this.#hosts).gateway;
        const step = random.pick(["handshake", "write"] as const);
        delayMs[step] = random.between(50, 250);
        this.events.in(forMs * 1000, () => (delayMs[step] = 0));
        return;
      }
      case "rate-limit":
        tally.add("client rate limits");
        for (const each of frontEnds) each.charge(TENANT, (TENANT_RATE * forMs) / 4_000);
    }
  }

  /** Sends one command to a random node. Returns null, or why it failed. */
  async #send(username: string, args: readonly string[]): Promise<string | null> {
    const ignore = (): void => undefined;
    const endpoint = { host: "node", port: this.random.pick(this.#cluster.nodes).id };
    const settings = clientSettings({ addresses: ["node:1"], username });
    const events = { failed: ignore, message: ignore, closed: ignore };
    const link = this.#admin.platform.connect(endpoint, settings, events);
    try {
      await link.ready;
      await link.call(args);
      return null;
    } catch (thrown) {
      return `${args.join(" ")} fails: ${String(thrown)}`;
    } finally {
      link.close();
    }
  }

  async #until(unrest: () => Promise<string | null>): Promise<void> {
    const endMs = this.events.nowMs + this.swarm.quietMs;
    for (let why = await unrest(); why !== null; why = await unrest()) {
      if (this.events.nowMs >= endMs)
        throw new NotAlive(`${this.swarm.quietMs} ms without faults: ${why}`);
      await this.#sleep(POLL_MS);
    }
  }

  async #sleep(ms: number): Promise<void> {
    await pause(this.#admin.platform.clock, ms);
  }
}

function hex(word: number): string {
  return word.toString(16).padStart(8, "0");
}
