/**
 * The client of one tenant in a run with a split. It uses nodes of both sides and does not know of the split. Whichever
 * node answers, its locks are still there with their tokens, and new tokens are higher [X1].
 */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { mergeOk } from "../../../src/commands/plans.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { databaseOf } from "../../../src/machine/access/tenants.ts";
import { Lane } from "../../../src/router/lane.ts";
import { setNx } from "../../replica/world.ts";
import { Violation } from "../checkers/checker.ts";
import { ONE_CLUSTER } from "../checkers/split-sides.ts";
import type { Ask } from "../dispatch.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import type { SimNode } from "../sim-node.ts";

const THINK_MS_MOST = 60;
const PATIENCE_MS = 200;
const LONG_LEASE_MS = 3_600_000;
const SHORT_LEASE_MS = 20;

/** The lock that is acquired again and again. */
const CONTENDED = "contended";

interface Held {
  readonly key: string;
  readonly token: Reply;
}

export class SplitClient {
  readonly tenant: string;
  /** Null until the tenant has been created. */
  db: number | null = null;
  stopped = false;
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #held: Held[] = [];
  #record: readonly string[] | null = null;
  #isAdopted = false;
  #requests = 0;
  #lastToken = 0n;

  constructor(world: FaultyWorld, random: Prng, tenant: string) {
    this.#world = world;
    this.#random = random;
    this.tenant = tenant;
  }

  /** Sends one request at a time, and ignores a reply that comes too late. */
  start(): void {
    const { events, machines } = this.#world;
    const thinkUs = this.db === null ? 5_000 : this.#random.below(THINK_MS_MOST * 1000);
    events.in(thinkUs, () => {
      if (this.stopped) return;
      const [ask, onSuccess] = this.#draw();
      let isOver = false;
      const end = (reply?: Reply): void => {
        if (isOver) return;
        isOver = true;
        if (reply !== undefined && !isError(reply)) onSuccess(reply);
        this.start();
      };
      events.in(send(this.#random.pick(machines), ask, end) ? PATIENCE_MS * 1000 : 0, end);
    });
  }

  /** Checks a node of a healed cluster. It must serve the tenant if `isHome`, and reject it otherwise. */
  inspect(node: SimNode, isHome: boolean): void {
    const { events, swarm } = this.#world;
    const last = this.#held.at(-1);
    const probes = [this.#take(), ...(last === undefined ? [] : [this.#verify(last)])];
    for (const [ask, onSuccess] of probes) {
      const replies: Reply[] = [];
      send(node, ask, (reply) => replies.push(reply));
      const endMs = events.nowMs + 2 * swarm.requestTimeoutMs;
      while (replies.length === 0 && events.nowMs < endMs) events.runUntil(events.nowUs + 2_000);
      const [reply] = replies;
      const error = reply === undefined ? "nothing" : isError(reply) ? reply.text : null;
      if (isHome && error === null) onSuccess(reply ?? null);
      else if (isHome || error?.startsWith("WRONGCLUSTER ") !== true) {
        this.#fail(`gets ${error ?? "served"} from node ${node.id}`);
      }
    }
  }

  #draw(): readonly [Ask, (reply: Reply) => void] {
    // A delayed copy of the second step of TENANT SET closes the tenant again, so the last step is repeated.
    if (this.db === null || this.#random.chance(1, 10)) return this.#create();
    const drawn = this.#random.below(3);
    if (drawn === 0) return this.#contend();
    return drawn === 1 || this.#held.length === 0
      ? this.#take()
      : this.#verify(this.#random.pick(this.#held));
  }

  /** Returns the next of the three idempotent steps of TENANT SET. */
  #create(): readonly [Ask, (reply: Reply) => void] {
    const set = (...words: readonly string[]): Operation => {
      return {
        kind: "command",
        db: 0,
        args: ["tenant", "set", this.tenant, ...words],
        keys: [],
        write: true,
      };
    };
    const record = this.#record;
    if (record === null) {
      const operation = set("note", "groups", String(this.#world.swarm.groups));
      return [
        { kind: "group", group: 0, operation },
        (reply) => (this.#record = reply as string[]),
      ];
    }
    if (!this.#isAdopted) {
      const operation = set("adopt", ...record);
      return [{ kind: "every-group", operation, merge: mergeOk }, () => (this.#isAdopted = true)];
    }
    const db = databaseOf(new Map([["database", record[record.indexOf("database") + 1] ?? ""]]));
    return [{ kind: "group", group: 0, operation: set("open") }, () => (this.db = db)];
  }

  #take(): readonly [Ask, (reply: Reply) => void] {
    const key = `held:${this.#requests}`;
    const onSuccess = (reply: Reply): void => {
      const [result, token = null] = reply as readonly Reply[];
      if (!isOk(result)) this.#fail(`cannot take the unused lock ${key}`);
      this.#held.push({ key, token });
    };
    return [this.#acquire(key, LONG_LEASE_MS), onSuccess];
  }

  #contend(): readonly [Ask, (reply: Reply) => void] {
    const onSuccess = (reply: Reply): void => {
      const [result, text] = reply as readonly [Reply, string];
      if (!isOk(result)) return;
      if (BigInt(text) <= this.#lastToken)
        this.#fail(`gets token ${text} after ${this.#lastToken}`);
      this.#lastToken = BigInt(text);
    };
    return [this.#acquire(CONTENDED, SHORT_LEASE_MS), onSuccess];
  }

  #verify({ key, token }: Held): readonly [Ask, (reply: Reply) => void] {
    const onSuccess = (reply: Reply): void => {
      if (reply !== token)
        this.#fail(`had token ${String(token)} for ${key}, and finds ${JSON.stringify(reply)}`);
      this.#world.tally.add("tenant locks verified");
    };
    return [
      { kind: "operation", operation: { kind: "lock-token", db: this.db ?? 0, key } },
      onSuccess,
    ];
  }

  #acquire(key: string, leaseMs: number): Ask {
    const db = this.db ?? 0;
    this.#requests += 1;
    const set = { ...setNx(key, `${this.tenant}:${this.#requests}`, leaseMs), db };
    const operations: Operation[] = [set, { kind: "lock-token", db, key }];
    return { kind: "operation", operation: { kind: "transaction", watched: [], operations } };
  }

  #fail(what: string): never {
    throw new Violation(ONE_CLUSTER, `the client of tenant ${this.tenant} ${what}`);
  }
}

function isOk(reply: Reply | undefined): boolean {
  return JSON.stringify(reply) === JSON.stringify(OK);
}

function send(node: SimNode, ask: Ask, resolve: (reply: Reply) => void): boolean {
  return node.request([{ ask, sink: { context: { lane: new Lane() }, resolve } }]);
}
