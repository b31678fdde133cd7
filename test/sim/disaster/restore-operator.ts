/**
 * An operator who restores a copy into a new cluster and makes mistakes: a wrong clock, a short hold, an
 * interrupted command, or a change of mind about the copy. The operator corrects only what Paxlock rejects.
 *
 * No check can detect the following cases, so the operator avoids them (see the assumptions in `docs/guarantees.md`):
 * - Both clocks are wrong in the same way.
 * - A short hold that was forced, or that the copy does not show to be short, is not lengthened before clients arrive.
 * - `--tokens-above` is omitted although an earlier plan has said that its floor is ahead of the clock.
 */
import type { ClusterCopy } from "../../../src/backup/copy.ts";
import { leadMs } from "../../../src/backup/counter-floor.ts";
import { longestKnownLease } from "../../../src/backup/freeze-time.ts";
import type { Probe, Refusal, RestoreOrder } from "../../../src/backup/restore-plan.ts";
import { planRestore } from "../../../src/backup/restore-plan.ts";
import type { Steps } from "../../../src/backup/restore-steps.ts";
import {
  cancelSteps,
  lengthenSteps,
  readTarget,
  restoreSteps,
} from "../../../src/backup/restore-steps.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { RestoredLocks } from "../checkers/restored-locks.ts";
import { LEASE_MS_MAX } from "./lease-clients.ts";
import { CAREFUL_ORDER, runCommand, TRUE_WALL_MS } from "./restore-command.ts";
import type { SimCluster } from "./sim-cluster.ts";

const CLOCK_ERROR_MS = 300_000;
const SHORT_HOLD_MS = 20;

/** After this many commands, the operator stops interrupting them. */
const CARELESS_COMMANDS = 6;

type Ending = Refusal | { readonly kind: "complete" | "repeat" };

export interface Target {
  readonly cluster: SimCluster;
  readonly name: string;
  /** All copies that the operator has. */
  readonly copies: readonly ClusterCopy[];
  /** Called when the clients may use the cluster. The operator may have changed to another copy. */
  readonly done: (restored: ClusterCopy) => void;
}

export class RestoreOperator {
  /** The reason why the current restore has not ended. */
  progress = "";
  readonly #random: Prng;
  readonly #locks: RestoredLocks;
  #order = CAREFUL_ORDER;
  #errorsMs = { operator: 0, nodes: 0 };
  #probes: readonly Probe[] = [];
  #commands = 0;
  /** Until this true time, the token floor of some restore plan is ahead of the clock. */
  #aheadUntilMs = 0;

  constructor(random: Prng, locks: RestoredLocks) {
    this.#random = random;
    this.#locks = locks;
  }

  restore(target: Target, copy: ClusterCopy): void {
    const random = this.#random;
    const errorMs = random.pick([0, CLOCK_ERROR_MS, -CLOCK_ERROR_MS]);
    this.#errorsMs = random.chance(1, 2)
      ? { operator: errorMs, nodes: 0 }
      : { operator: 0, nodes: errorMs };
    const state = random.pick(["stopped", "unknown"] as const);
    this.#probes = [{ address: "old", state, detail: "" }];
    const isAhead = target.cluster.events.nowMs < this.#aheadUntilMs;
    this.#order = {
      ...CAREFUL_ORDER,
      holdMs: random.pick([SHORT_HOLD_MS, LEASE_MS_MAX]),
      forceFreeze: random.chance(1, 3),
      tokensAbove: isAhead ? this.#locks.highestToken : null,
    };
    this.#commands = 0;
    this.progress = "the restore has not ended";
    this.#run(target, copy);
  }

  #run(target: Target, copy: ClusterCopy): void {
    const { cluster } = target;
    runCommand(this.#nextCommand(cluster), this.#command(target, copy), (ending) => {
      if (ending?.kind === "complete") return this.#completed(target, copy);
      if (ending?.kind === "refused" || ending?.kind === "failed") this.progress = ending.reason;
      if (ending?.kind === "refused" && ending.check !== "target") {
        this.#correct(ending, cluster);
        return this.#run(target, copy);
      }
      cluster.tally.add("restores repeated");
      const cancels = this.#commands < CARELESS_COMMANDS && this.#random.chance(1, 2);
      if (cancels || ending?.kind === "refused") this.#cancel(target, copy);
      else this.#run(target, copy);
    });
  }

  *#command({ cluster, name }: Target, copy: ClusterCopy): Steps<Ending> {
    const reports = yield* readTarget(copy);
    const trueMs = TRUE_WALL_MS + cluster.events.nowMs;
    // The simulated nodes' own clocks are further apart than a restore accepts.
    const clocksMs = [trueMs + this.#errorsMs.nodes];
    const plan = planRestore(copy, this.#order, {
      target: { cluster: name, reports, clocksMs },
      ...{ operatorMs: trueMs + this.#errorsMs.operator, probes: this.#probes },
    });
    if (plan.kind === "refused") return plan;
    if (plan.kind === "lengthen") {
      cluster.tally.add("holds lengthened");
      yield* lengthenSteps(plan.remainingMs);
    } else if (plan.kind === "load") {
      const aheadMs = leadMs(plan.floor, plan.nowMs);
      const untilMs = aheadMs === 0 ? 0 : cluster.events.nowMs + aheadMs + 100;
      this.#aheadUntilMs = Math.max(this.#aheadUntilMs, untilMs);
      // Repeat the restore if an earlier restore command was still running, because its write freeze may be shorter.
      if ((yield* restoreSteps(copy, plan)).kind !== "restored") return { kind: "repeat" };
    }
    return { kind: "complete" };
  }

  #correct({ check, reason }: Refusal, { tally }: SimCluster): void {
    const order = this.#order;
    const change = (changes: Partial<RestoreOrder>): void => {
      this.#order = { ...order, ...changes };
    };
    tally.add("restores refused");
    const own = /have reached (\d+)/.exec(reason)?.[1];
    if (check === "old-unknown") change({ oldClusterStopped: true });
    else if (check === "hold") change({ holdMs: Math.max(LEASE_MS_MAX, 2 * (order.holdMs ?? 0)) });
    else if (check === "clock" && this.#random.chance(1, 2)) {
      this.#errorsMs = { operator: 0, nodes: 0 };
    } else if (own !== undefined) change({ tokensAbove: BigInt(own) });
    else if (reason.includes("--force-tokens")) change({ forceTokens: true });
    else {
      tally.add("token floors given");
      change({ tokensAbove: this.#locks.highestToken });
    }
  }

  #completed(target: Target, copy: ClusterCopy): void {
    const isShort = (this.#order.holdMs ?? 0) < LEASE_MS_MAX;
    if (isShort && (this.#order.forceFreeze || longestKnownLease(copy) < LEASE_MS_MAX)) {
      this.#order = { ...this.#order, holdMs: LEASE_MS_MAX };
      this.#run(target, copy);
    } else if (this.#random.chance(1, 4)) this.#run(target, copy);
    else target.done(copy);
  }

  #cancel(target: Target, copy: ClusterCopy): void {
    const { cluster, copies } = target;
    runCommand(this.#nextCommand(cluster), cancelSteps(), (outcome) => {
      // Without an unfinished restore, the last command may have completed.
      const isCancelled = outcome?.kind === "cancelled" && outcome.ids.length > 0;
      if (isCancelled) cluster.tally.add("restores cancelled");
      this.#run(target, isCancelled ? this.#random.pick(copies) : copy);
    });
  }

  #nextCommand(cluster: SimCluster): Parameters<typeof runCommand>[0] {
    const random = this.#random;
    this.#commands += 1;
    const interrupts = this.#commands < CARELESS_COMMANDS && random.chance(1, 2);
    return { cluster, random, interruptAt: interrupts ? random.between(1, 9) : Infinity };
  }
}
