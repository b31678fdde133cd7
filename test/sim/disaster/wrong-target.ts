/**
 * The operator restores into a cluster that is in service by mistake. That cluster holds no key at the time: its only
 * client has released a lock, or takes its first one while the restore begins.
 */
import type { ClusterCopy } from "../../../src/backup/copy.ts";
import { planRestore } from "../../../src/backup/restore-plan.ts";
import type { RestoreOutcome, Steps } from "../../../src/backup/restore-steps.ts";
import { cancelSteps, readAllSlots, restoreSteps } from "../../../src/backup/restore-steps.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { lock, one } from "../../machine/machine-fixture.ts";
import { Violation } from "../checkers/checker.ts";
import type { Swarm } from "../swarm.ts";
import { DISASTER_KEYS } from "./lease-clients.ts";
import { CAREFUL_ORDER, DUPLICATE_MS_MAX, runCommand, TRUE_WALL_MS } from "./restore-command.ts";
import type { SharedParts } from "./sim-cluster.ts";
import { SimCluster } from "./sim-cluster.ts";

const RULE = "a cluster that has served a write accepts no restore [R3]";

const LEASE_MS = 5;
const REQUEST_TIMEOUT_MS = 600;

export class WrongTarget {
  /** The reason why the cluster is not known to be serving as before, or null. */
  unrest: string | null = "the restore into the wrong cluster has not ended";
  readonly #cluster: SimCluster;
  readonly #random: Prng;
  readonly #copy: ClusterCopy;
  #hasServed = false;

  constructor(shared: SharedParts, swarm: Swarm, random: Prng, copy: ClusterCopy) {
    const shape = { nodes: random.pick([1, 1, 3]), groups: random.pick([1, 2, 3]) };
    const calm = { placement: "off", lossOdds: 0, lateOdds: 0 } as const;
    this.#cluster = new SimCluster(shared, { ...swarm, ...shape, ...calm }, random.split("nodes"));
    this.#random = random;
    this.#copy = copy;
  }

  start(): void {
    this.#cluster.start();
    const key = this.#random.pick(DISASTER_KEYS);
    if (this.#random.chance(1, 2)) this.#use(key, () => this.#restore((send) => send()));
    else this.#restore((send) => (this.#hasServed ? send() : this.#use(key, send)));
  }

  #restore(beforeWrite: (send: () => void) => void): void {
    const [cluster, random] = [this.#cluster, this.#random];
    const interruptAt = random.pick([2, 3, Infinity, Infinity]);
    cluster.tally.add("restores into a serving cluster");
    runCommand({ cluster, random, interruptAt, beforeWrite }, this.#command(), (outcome) => {
      if (outcome?.kind === "restored") throw new Violation(RULE, "the restore has completed");
      // After a refusal, the cluster must serve without the operator's help.
      if (outcome?.kind === "refused") this.#checkServing(DISASTER_KEYS);
      else this.#after(2 * REQUEST_TIMEOUT_MS + DUPLICATE_MS_MAX, () => this.#cancel());
    });
  }

  *#command(): Steps<RestoreOutcome> {
    const reports = yield* readAllSlots();
    const operatorMs = TRUE_WALL_MS + this.#cluster.events.nowMs;
    const target = { cluster: "other", reports, clocksMs: [] };
    const plan = planRestore(this.#copy, CAREFUL_ORDER, { target, operatorMs, probes: [] });
    if (plan.kind === "load") return yield* restoreSteps(this.#copy, plan);
    return { kind: "refused", reason: plan.kind };
  }

  #cancel(): void {
    runCommand({ cluster: this.#cluster, random: this.#random }, cancelSteps(), (outcome) => {
      if (outcome?.kind === "cancelled") this.#checkServing(DISASTER_KEYS);
      else this.#cancel();
    });
  }

  #checkServing([key, ...others]: readonly string[]): void {
    if (key === undefined) {
      this.unrest = null;
      return;
    }
    this.unrest = `the wrong target of a restore does not grant ${key}`;
    this.#use(key, () => {
      for (const { core } of this.#cluster.nodes) {
        const jumped = core?.replica.groups.find(
          ({ machine }) => machine.inspect.lockVersion > 1e6,
        );
        if (jumped) throw new Violation(RULE, `the counters of group ${jumped.id} have jumped`);
      }
      this.#checkServing(others);
    });
  }

  /** Takes and releases a lock. */
  #use(key: string, done: () => void): void {
    this.#send(lock(key, "client", LEASE_MS), (reply) => {
      if (reply === null || isError(reply)) {
        this.#after(20, () => this.#use(key, done));
        return;
      }
      this.#hasServed = true;
      this.#after(2 * LEASE_MS, () => this.#send(one("getdel", key), done));
    });
  }

  /** Replies with null after a timeout. */
  #send(operation: Operation, done: (reply: Reply) => void): void {
    let isOver = false;
    const resolve = (reply: Reply): void => {
      if (!isOver) this.#after(0, () => done(reply));
      isOver = true;
    };
    const ask = { kind: "operation", operation } as const;
    const isSent = this.#random.pick(this.#cluster.nodes).request([{ ask, sink: { resolve } }]);
    this.#after(isSent ? REQUEST_TIMEOUT_MS : 0, () => resolve(null));
  }

  #after(ms: number, task: () => void): void {
    this.#cluster.events.in(ms * 1000, task);
  }
}
