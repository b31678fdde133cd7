/** Three slow nodes in virtual time, with one tenant's many connections and another tenant's few, and their checker. */
import type { NodeId } from "../../src/base/ids.ts";
import { Prng } from "../../src/base/prng.ts";
import { DEFAULT_TIMINGS } from "../../src/group/timings.ts";
import { isErrorReply } from "../../src/resp/reply-parser.ts";
import type { Result } from "../sim/agents/connection.ts";
import type { Costs } from "../sim/agents/slow-node.ts";
import { slowDown } from "../sim/agents/slow-node.ts";
import { Violation } from "../sim/checkers/checker.ts";
import type { SimAgent } from "./sim-fleet.ts";
import { NODES, SimFleet } from "./sim-fleet.ts";

const FREE: Costs = { open: 0, login: 0, read: 0, start: 0, apply: 0 };

/** A node that serves about 700 commands per second, and needs three seconds to resume all streams. */
const SLOW: Costs = { open: 1, login: 1, read: 0.3, start: 1, apply: 0.1 };

const CONNECTIONS = { flood: 1_500, holders: 5 };

/** A lease outlasts the switch from a frozen node, but not also the resumption of all other streams. */
const LEASE = { ms: 4_000, renewalMs: 500 };

/** The longest time that the other tenant may go without a lock, and what the failure of a leader adds to it. */
const GAP_MS_MAX = { usual: 2_000, election: 1_500 };

/** The reply timeout that the manual recommends. It applies while no node has failed. */
const REPLY_MS_MAX = 3_000;

const STEP_MS = 10;

type Next = (command: string, done: (result: Result) => void, afterMs?: number) => void;

export class BusyFleet {
  readonly fleet: SimFleet;
  /** The agent with the many connections. */
  readonly shop: SimAgent;
  readonly mail: SimAgent;
  /** The leader at the start. */
  readonly leader: NodeId;
  /** The replies to the flood. */
  readonly replies = { served: 0, refused: 0 };
  readonly #random: Prng;
  readonly #flooders: Next[] = [];
  readonly #failed = new Set<NodeId>();
  #costs = FREE;
  #isFlooding = false;
  #outstanding = 0;
  #grantedAtMs: number;
  #successor: NodeId | null = null;
  readonly #checkedSwitches = new Map<SimAgent, number>();

  /** `role` is that of the node which the many connections use. The other tenant uses a follower. */
  constructor(seed: string, role: "leader" | "follower") {
    this.#random = new Prng(seed);
    const fleet = new SimFleet(seed, {
      isUpgraded: true,
      onBoot: (frontEnd) => slowDown(frontEnd, () => this.#costs),
    });
    this.fleet = fleet;
    const admin = fleet.connect(1);
    for (const name of ["shop", "mail"]) {
      fleet.call(admin, `TENANT SET ${name}`);
      fleet.call(admin, `ACL SETUSER ${name} on >secret ~* +@all tenant=${name}`);
    }
    // The group goes to its preferred leader once that has worked for a while.
    fleet.pass(DEFAULT_TIMINGS.steadyMs);
    this.leader = fleet.core(1).group(0).summary.leader;
    const followers = NODES.filter((node) => node !== this.leader);
    const order = role === "leader" ? [this.leader, ...followers] : [...followers, this.leader];
    const start = (user: string, nodes: readonly NodeId[]): SimAgent =>
      fleet.startAgent(user, nodes, { user, password: "secret" }, true);
    this.shop = start("shop", order);
    this.mail = start("mail", [...followers.toReversed(), this.leader]);
    fleet.pass(2_000);
    for (const agent of [this.shop, this.mail]) agent.switches.length = 0;
    for (let index = 0; index < CONNECTIONS.holders; index += 1) this.#hold(`held:${index}`);
    for (let index = 0; index < CONNECTIONS.flood; index += 1) {
      const next = this.#connect(this.shop);
      this.#flooders.push(next);
      next("PING", () => undefined);
    }
    this.#takeLocks(this.#connect(this.mail), 0);
    fleet.pass(200);
    this.#grantedAtMs = this.nowMs;
    this.#costs = SLOW;
  }

  get nowMs(): number {
    return this.fleet.events.nowMs;
  }

  /** Half of the connections poll a held lock, and the others take new ones. Each has one request at a time. */
  startFlood(): void {
    this.#isFlooding = true;
    for (const [index, next] of this.#flooders.entries()) {
      const send = (round: number, afterMs: number): void => {
        if (!this.#isFlooding) return;
        const key = index % 2 === 0 ? "held:0" : `job:${index}:${round}`;
        const done = (result: Result): void => {
          this.#outstanding -= 1;
          this.replies[isRefusal(result) ? "refused" : "served"] += 1;
          if (key === "held:0" && result === "OK")
            throw new Violation("no holder loses its lock", "a poller has got it");
          send(round + 1, this.#random.between(100, 900));
        };
        this.#outstanding += 1;
        next(`SET ${key} owner${index} NX PX 60000`, done, afterMs);
      };
      send(0, this.#random.below(100));
    }
  }

  /** Returns once the flood's last request is answered. */
  endFlood(): void {
    this.#isFlooding = false;
    this.passUntil("the flood's requests are answered", 5_000, () => this.#outstanding === 0);
  }

  /** Makes the node of the many connections fail. Returns the time until their agent has left it. */
  fail(fault: "kill" | "freeze", forMs: number): number {
    const [{ node }, startMs] = [this.shop, this.nowMs];
    this.#failed.add(node);
    this.fleet.inject(fault, node, forMs);
    // An agent without requests is in no hurry.
    this.#connect(this.shop)("PING", () => undefined);
    this.passUntil("an agent leaves a failed node", 3_000, () => this.shop.node !== node);
    return this.nowMs - startMs;
  }

  pass(ms: number): void {
    const endMs = this.nowMs + ms;
    this.passUntil("time passes", Infinity, () => this.nowMs >= endMs);
  }

  passUntil(rule: string, limitMs: number, isDone: () => boolean): void {
    for (const endMs = this.nowMs + limitMs; !isDone(); this.#check()) {
      if (this.nowMs >= endMs) throw new Violation(rule, `not within ${limitMs} ms`);
      this.fleet.pass(STEP_MS);
    }
  }

  #check(): void {
    for (const agent of [this.shop, this.mail]) this.#checkSwitches(agent);
    const hasLeaderFailed = this.#failed.has(this.leader);
    for (const { id, core } of this.fleet.cluster.nodes)
      if (core !== null && !this.#failed.has(id))
        this.#checkLeader(id, core.group(0).summary.leader);
    const gapMs = this.nowMs - this.#grantedAtMs;
    if (gapMs > GAP_MS_MAX.usual + (hasLeaderFailed ? GAP_MS_MAX.election : 0))
      throw new Violation(
        "a flood does not stop another tenant",
        `no lock for ${Math.round(gapMs)} ms`,
      );
  }

  /** A failed leader has one successor, which may hand the group back. */
  #checkLeader(node: NodeId, leader: NodeId): void {
    if (leader === this.leader) return;
    if (this.#failed.has(this.leader)) {
      if (leader !== 0) this.#successor ??= leader;
      if (leader === 0 || leader === this.#successor) return;
    }
    throw new Violation("no leader is lost to client work", `node ${node} follows ${leader}`);
  }

  #checkSwitches(agent: SimAgent): void {
    const { switches } = agent;
    for (const { from, reason } of switches.slice(this.#checkedSwitches.get(agent) ?? 0)) {
      const what = `the agent of ${agent.login?.user} has left node ${from}: ${reason}`;
      if (/spread|nearer/.test(reason)) {
        if (this.#isFlooding) throw new Violation("no agent moves voluntarily under load", what);
      } else if (!this.#failed.has(from))
        throw new Violation("an agent leaves only a node that has failed", what);
      else if (switches.filter((other) => other.from === from).length > 1)
        throw new Violation("an agent switches once per failure", what);
    }
    this.#checkedSwitches.set(agent, switches.length);
  }

  #hold(key: string): void {
    const next = this.#connect(this.shop);
    const renew = (result: Result): void => {
      if (result !== "OK")
        throw new Violation("no holder loses its lock", `${key}: ${JSON.stringify(result)}`);
      next(`SET ${key} holder IFEQ holder PX ${LEASE.ms}`, renew, LEASE.renewalMs);
    };
    next(`SET ${key} holder NX PX ${LEASE.ms}`, renew);
  }

  #takeLocks(next: Next, round: number): void {
    const done = (result: Result): void => {
      if (result === "OK") this.#grantedAtMs = this.nowMs;
      this.#takeLocks(next, round + 1);
    };
    next(`SET job:${round} me NX PX 1000`, done, 100);
  }

  #connect(agent: SimAgent): Next {
    const connection = agent.connect();
    return (command, done, afterMs = 0) => {
      const sentAtMs = this.nowMs + afterMs;
      const answered = ([result]: readonly Result[]): void => {
        if (result === undefined || (isErrorReply(result) && !isRefusal(result))) {
          const what = result === undefined ? "the connection has closed" : JSON.stringify(result);
          throw new Violation("a request is served or refused", `${command}: ${what}`);
        }
        const waitedMs = Math.round(this.nowMs - sentAtMs);
        if (waitedMs > REPLY_MS_MAX && this.#failed.size === 0)
          throw new Violation("a reply arrives in time", `${command} after ${waitedMs} ms`);
        done(result);
      };
      agent.process.post(afterMs * 1000, () => connection.send([command.split(" ")], answered));
    };
  }
}

function isRefusal(result: Result): boolean {
  return result !== undefined && isErrorReply(result) && result.text.startsWith("TRYAGAIN");
}
