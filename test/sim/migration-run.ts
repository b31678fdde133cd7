/**
 * Two operators move a tenant between Paxlock and a modelled Redis, as `paxlock migrate` does. They die or freeze at any
 * step, and their requests arrive again later. Meanwhile the tenant's slots move, and TENANT SET copies its record.
 *
 * Each key is a counter, which clients increment on both sides whatever the phase. A count repeats if both sides are open,
 * if a copy is incomplete, or if a stale request has an effect.
 */
import { FIRST_TENANT_DATABASE } from "../../src/base/limits.ts";
import type { MigrationPhase, SideReply } from "../../src/base/migration.ts";
import { decodeKeyRecords, encodeKeyRecord } from "../../src/base/migration.ts";
import type { Prng } from "../../src/base/prng.ts";
import type { Reply } from "../../src/base/reply.ts";
import { errorReply, isError } from "../../src/base/reply.ts";
import { keySlot, KeySlots, namespaceOf } from "../../src/base/slots/key-slots.ts";
import { mergeOk } from "../../src/commands/plans.ts";
import { planCommand } from "../../src/commands/table.ts";
import { FEATURE_LEVEL, FEATURES } from "../../src/machine/feature-level.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import { Lane } from "../../src/router/lane.ts";
import { fakeServer, fakeSession } from "../commands/fakes.ts";
import { Violation } from "./checkers/checker.ts";
import type { Ask } from "./dispatch.ts";
import type { FaultyWorld } from "./fault-injector.ts";
import type { SimNode } from "./sim-node.ts";

const ONE_SIDE = "[T4] one side has the keys of a migrating tenant";
const CLOSED = "[T2 T5] a closed tenant serves no key";

const TENANT = "moving";
const db = FIRST_TENANT_DATABASE + 4;
const COUNTERS = Array.from({ length: 6 }, (_, index) => `counter:${index}`);
/** Only the clients of Redis create and delete these keys, so a copy must have exactly those that Redis had. */
const MARKERS = Array.from({ length: 6 }, (_, index) => `marker:${index}`);

const REPLY_MS = 300;
const NO_REPLY = errorReply("UNKNOWN no reply");

/** A process yields a request, or the milliseconds to sleep. */
type Process<Result = void> = Generator<Ask | number, Result, Reply>;

interface Side {
  readonly step: number;
  readonly phase: MigrationPhase;
  readonly owner: string;
}

/** Ends an operator's command. */
class Stopped extends Error {}

export class MigrationRun {
  stopped = false;
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #server;
  /** Redis refuses the relays that have read a step below `leastStep`, and the commands before the claim `claimStep`. */
  readonly #redis = { keys: new Map<string, string>(), leastStep: 0, claimStep: 0 };
  readonly #counts = new Map<string, number>();
  /** The steps in `leaving-paxlock` that SET has confirmed. */
  readonly #closedSteps = new Set<number>();

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
    const { tenants, slots } = fakeServer();
    this.#server = fakeServer({
      featureLevel: () => FEATURE_LEVEL,
      slots: { ...slots, foundingGroups: world.swarm.groups },
      tenants: { ...tenants, database: () => db, rate: () => ({ name: TENANT, rate: Infinity }) },
    });
  }

  start(): void {
    this.#spawn(this.#prepare());
  }

  /** A dead command's move must return, and every group must follow. */
  unrest(): string | null {
    for (const { core, retired } of this.#world.nodes) {
      const decided = retired ? undefined : core?.group(0).hosted?.migrations.get(TENANT);
      if (decided === undefined) continue;
      if (decided.owner !== "") return `the migration stays in ${decided.phase} with an owner`;
      for (const { id, summary, migrations } of core?.hosted ?? []) {
        const isBehind = migrations.get(TENANT)?.step !== decided.step;
        if (isBehind && summary.slots.sizeIn(namespaceOf(db)) > 0)
          return `group ${id} is not at step ${decided.step} of the migration`;
      }
    }
    return null;
  }

  *#prepare(): Process {
    const fields = `database ${db} id 3 groups ${this.#world.swarm.groups} open yes`;
    const args = `tenant set ${TENANT} adopt ${fields}`.split(" ");
    const operation = { kind: "command", db: 0, args, keys: [], write: true } as const;
    while (isError(yield { kind: "every-group", operation, merge: mergeOk })) yield 10;
    // The server checks the level before it plans a command.
    const hasLevel = ({ core }: SimNode): boolean =>
      core?.groups.every(({ summary }) => summary.level >= FEATURES.migrations) === true;
    while (!this.#world.nodes.some(hasLevel)) yield 10;
    while (isError(yield this.#migrate("SET", 0, "redis", "", "", "plan", 0, 0))) yield 10;
    for (const key of COUNTERS) this.#spawn(this.#count(key));
    for (const name of ["a", "b"]) this.#spawn(this.#operate(name));
    this.#spawn(this.#disturb());
  }

  // --- applications ---

  *#count(key: string): Process {
    for (;;) {
      yield this.#random.below(30);
      const side = yield* this.#readSide();
      if (side === null) continue;
      if (side.phase !== "redis" || this.#random.chance(1, 3)) yield* this.#inPaxlock(key, side);
      else {
        // The relay may freeze after it has read its side.
        if (this.#random.chance(1, 8)) yield this.#random.below(300);
        if (side.step >= this.#redis.leastStep) this.#inRedis(key);
      }
    }
  }

  #inRedis(key: string): void {
    const { keys } = this.#redis;
    const value = `${keys.get(key) ?? ""}x`;
    keys.set(key, value);
    this.#counted(key, value.length, "Redis");
    const marker = this.#random.pick(MARKERS);
    if (!keys.delete(marker)) keys.set(marker, "x");
  }

  *#inPaxlock(key: string, { step, phase }: Side): Process {
    const isClosed = phase.endsWith("redis") || this.#closedSteps.has(step);
    const reply = yield { kind: "operation", operation: { kind: "append", db, key, value: "x" } };
    if (isError(reply)) {
      if (/^CLOSED |paxlock migrate/.test(reply.text)) this.#world.tally.add("closed requests");
      return;
    }
    this.#counted(key, Number(reply), "Paxlock");
    if (isClosed && (yield* this.#readSide())?.step === step)
      throw new Violation(CLOSED, `${key} was written at step ${step} in ${phase}`);
  }

  #counted(key: string, count: number, side: string): void {
    const before = this.#counts.get(key) ?? 0;
    if (count <= before)
      throw new Violation(ONE_SIDE, `${side} counts ${key} to ${count} after ${before}`);
    this.#counts.set(key, count);
  }

  *#readSide(): Process<Side | null> {
    const reply = yield this.#plan(["TENANT", "SIDE"], db);
    if (isError(reply)) return null;
    const [, , step, phase, owner] = reply as SideReply;
    return { step, phase, owner };
  }

  // --- operators ---

  *#operate(name: string): Process {
    for (let run = 0; ; run += 1) {
      yield this.#random.below(80);
      const side = yield* this.#readSide();
      if (side?.owner !== "") continue;
      const patienceMs = this.#random.pick([60, 200, 600]);
      const command = {
        owner: `${name}${run}`,
        step: side.step,
        claimStep: side.step + 1,
        patienceMs,
      };
      try {
        yield* this.#set(command, side.phase);
        this.#redis.claimStep = Math.max(this.#redis.claimStep, command.claimStep);
        yield* side.phase === "redis" ? this.#toPaxlock(command) : this.#toRedis(command);
      } catch (thrown) {
        if (!(thrown instanceof Stopped)) throw thrown;
      }
    }
  }

  *#toPaxlock(command: Command): Process {
    const redis = this.#redis;
    yield* this.#call(command, "CLEAR");
    yield* this.#set(command, "leaving-redis");
    redis.leastStep = Math.max(redis.leastStep, command.step);
    const records = [...redis.keys].map(([key, value]) =>
      encodeKeyRecord({ key, ttl: "", command: "set", args: [value], fieldTtls: [] }),
    );
    while (records.length > 0) yield* this.#call(command, "LOAD", ...records.splice(0, 6).flat());
    yield* this.#set(command, "paxlock", "");
    this.#world.tally.add("moves to Paxlock");
  }

  *#toRedis(command: Command): Process {
    const redis = this.#redis;
    yield* this.#set(command, "draining");
    yield* this.#set(command, "leaving-paxlock");
    this.#closedSteps.add(command.step);
    const [, page] = (yield* this.#call(command, "DUMP", "0")) as [string, string[]];
    const keys = new Map(decodeKeyRecords(page)?.map(({ key, args }) => [key, args[0] ?? ""]));
    if (redis.claimStep !== command.claimStep) return;
    const differing = MARKERS.find((key) => keys.has(key) !== redis.keys.has(key));
    if (differing !== undefined) throw new Violation(ONE_SIDE, `the copy of ${differing} differs`);
    redis.keys = keys;
    yield* this.#set(command, "redis", "");
    this.#world.tally.add("moves to Redis");
    yield* this.#call(command, "CLEAR");
  }

  *#set(command: Command, phase: MigrationPhase, owner = command.owner): Process {
    const reply = yield* this.#call(
      command,
      "SET",
      phase,
      owner,
      command.owner,
      "",
      command.patienceMs,
      100,
    );
    command.step = Number(reply);
  }

  /** Repeats a request after a transient error. */
  *#call({ step, patienceMs }: Command, verb: string, ...rest: Words): Process<Reply> {
    const random = this.#random;
    const { tally } = this.#world;
    if (random.chance(1, 20)) yield random.between(patienceMs / 2, 3 * patienceMs);
    const ask = this.#migrate(verb, step, ...rest);
    if (random.chance(1, 3)) this.#spawn(later(random.below(600), ask));
    if (random.chance(1, 30)) throw new Stopped();
    for (let attempt = 0; attempt < 3; attempt += 1) {
      const reply = yield ask;
      if (!isError(reply)) return reply;
      // A node that has just started may not know the feature level yet.
      if (/^ERR (?!.*feature level)/.test(reply.text)) throw new Violation(ONE_SIDE, reply.text);
      if (!reply.text.startsWith("STALE")) continue;
      tally.add("stale migration steps");
      const current = this.#world.nodes[0]?.core?.group(0).hosted?.migrations.get(TENANT);
      if (current?.isTimedOut === true) tally.add("migrations timed out");
      break;
    }
    throw new Stopped();
  }

  *#disturb(): Process {
    const random = this.#random;
    for (;;) {
      yield random.below(60);
      const groups = random.pick(this.#world.nodes).core?.routes.map.openGroups ?? 1;
      if (this.#world.swarm.moves && groups > 1 && random.chance(2, 3)) {
        const keys = [random.pick(COUNTERS), random.pick(COUNTERS), random.pick(MARKERS)];
        const slots = KeySlots.of(keys.map((key) => keySlot(db, key))).text;
        const to = { group: random.below(groups) };
        const move = { kind: "move", subject: "slots", slots, counted: slots, to } as const;
        yield { kind: "group", group: 0, operation: changeMapOperation(move) };
      } else {
        const plan = this.#plan(["TENANT", "SET", TENANT, "RATE", random.between(1, 9) * 1e6]);
        // The copy of the record reaches the groups late.
        if (plan.kind !== "steps") throw new Error("TENANT SET has steps");
        const copy = plan.next(yield plan.first);
        if (copy.kind === "steps") this.#spawn(later(random.below(300), copy));
      }
    }
  }

  // --- requests ---

  #migrate(...words: Words): Ask {
    return this.#plan(["TENANT", "MIGRATE", TENANT, ...words]);
  }

  #plan(words: Words, database = 0): Ask {
    const plan = planCommand(words.map(String), fakeSession({ db: database }), this.#server);
    if (plan.kind !== "steps") throw new Error(`${words.join(" ")}: ${JSON.stringify(plan)}`);
    return plan;
  }

  #spawn(process: Process, reply: Reply = null): void {
    if (this.stopped) return;
    const { events, nodes } = this.#world;
    const { done, value } = process.next(reply);
    if (done === true) return;
    let isOver = false;
    const resume = (afterMs: number, result: Reply): void =>
      void events.in(afterMs * 1000, () => {
        if (isOver) return;
        isOver = true;
        this.#spawn(process, result);
      });
    if (typeof value === "number") return resume(value, null);
    const ready = nodes.filter(({ up, retired, core }) => up && !retired && core !== null);
    const sink = { context: { lane: new Lane() }, resolve: (result: Reply) => resume(0, result) };
    if (ready.length > 0) this.#random.pick(ready).request([{ ask: value, sink }]);
    resume(REPLY_MS, NO_REPLY);
  }
}

type Words = readonly (string | number)[];

interface Command {
  readonly owner: string;
  readonly claimStep: number;
  readonly patienceMs: number;
  step: number;
}

function* later(delayMs: number, ask: Ask): Process {
  yield delayMs;
  yield ask;
}
