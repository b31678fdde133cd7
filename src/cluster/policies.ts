/** Creates the policies of a node, and fixes the order in which they run. `README.md` explains how to add one. */
import type { NodeContext } from "../router/node-context.ts";
import { AbandonPolicy } from "./abandon/abandon-policy.ts";
import { CounterMarks } from "./abandon/counter-marks.ts";
import type { AskNode } from "./admin-request.ts";
import { RestoreGate } from "./backup/restore-gate.ts";
import { Balancer } from "./balance/balancer.ts";
import { FeatureLevels } from "./feature-levels.ts";
import { LeadershipPolicy } from "./leaders/leadership-policy.ts";
import { PreferencePolicy } from "./leaders/preference-policy.ts";
import { AddressPolicy } from "./members/address-policy.ts";
import { Drains } from "./members/drains.ts";
import { MembershipPolicy } from "./members/membership-policy.ts";
import { RosterPolicy } from "./members/roster-policy.ts";
import { MigrationPolicy } from "./migration-policy.ts";
import { FastestMajority } from "./placement/fastest-majority.ts";
import { PlacementPolicy } from "./placement/placement-policy.ts";
import { QuotaPolicy } from "./quota-policy.ts";
import { SplitPolicy } from "./split/split-policy.ts";
import { TokenPolicy } from "./token-policy.ts";

/** A policy takes the next step towards the stored intent. Neither method is called while the node is stopping. */
export interface Policy {
  /** Called every `policyMs`, unless the node's disk is unhealthy or the node is leaving in a split. */
  run?(): void;
  /** Called on every tick, so it must be cheap when there is nothing to do. */
  tick?(): void;
}

/** The named properties are the parts that commands use too. */
export class Policies {
  readonly levels: FeatureLevels;
  readonly abandon: AbandonPolicy;
  readonly placement: PlacementPolicy;
  readonly balancer: Balancer;
  readonly drains: Drains;
  readonly preference: PreferencePolicy;
  readonly leadership: LeadershipPolicy;
  readonly #all: readonly Policy[];

  constructor(context: NodeContext, ask: AskNode) {
    this.levels = new FeatureLevels(context);
    this.abandon = new AbandonPolicy(context, ask);
    this.placement = new PlacementPolicy(context);
    this.balancer = new Balancer(context);
    this.drains = new Drains(context, this.balancer);
    this.preference = new PreferencePolicy(context);
    this.leadership = new LeadershipPolicy(context);
    this.#all = [
      new TokenPolicy(context),
      this.levels,
      this.abandon,
      new RosterPolicy(context),
      this.placement,
      new SplitPolicy(context),
      this.balancer,
      this.drains,
      new CounterMarks(context, ask),
      new RestoreGate(context),
      new QuotaPolicy(context),
      new MigrationPolicy(context),
      new FastestMajority(context),
      new MembershipPolicy(context, this.leadership),
      this.preference,
      new AddressPolicy(context, ask),
      this.leadership,
    ];
  }

  run(): void {
    for (const policy of this.#all) policy.run?.();
  }

  tick(): void {
    for (const policy of this.#all) policy.tick?.();
  }
}
