/** Executes PAXOS.ABANDON on the leader of group 0: examines the cluster, and carries out or returns the plan. */
import { floorToken, headroomYears } from "../../backup/counter-floor.ts";
import type { GroupId } from "../../base/ids.ts";
import { KeySlots } from "../../base/key-slots.ts";
import type { Reply } from "../../base/reply.ts";
import { errorReply, isError } from "../../base/reply.ts";
import type { AbandonPlan, AbandonRequest } from "../../commands/paxos/paxos-abandon.ts";
import { abandonPlanReply, abandonReply } from "../../commands/paxos/paxos-abandon.ts";
import * as errors from "../../group/error-replies.ts";
import type { ReplySink } from "../../group/request.ts";
import type { AbandonEdit } from "../../machine/abandon/records.ts";
import { abandonedRecord, abandonError, isStricter } from "../../machine/abandon/records.ts";
import type { AbandonedGroup } from "../../machine/cluster-map.ts";
import { foundedGroups } from "../../machine/cluster-map.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import type { CounterFloor } from "../../machine/restore/fields.ts";
import { ownGroups } from "../../machine/split/sides.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../split/survey.ts";
import type { Findings } from "./abandon-plan.ts";
import { freezeLeftMs, planAbandon } from "./abandon-plan.ts";
import { readCounters } from "./counter-marks.ts";
import type { SurvivorReport } from "./survivors.ts";
import { askSurvivor } from "./survivors.ts";

/** The command continues without the nodes and groups that have not replied after this share of its timeout. */
const PATIENCE_SHARE = 0.4;

export class AbandonCommand {
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  readonly #policy: { readonly detail: string };

  constructor(context: NodeContext, ask: AskNode, policy: { readonly detail: string }) {
    this.#context = context;
    this.#ask = ask;
    this.#policy = policy;
  }

  /**
   * Returns the reply if any node can give it, or undefined. Group 0 may have no leader when an operator names it, and
   * a leader below the feature level may not know the command.
   */
  localReply(request: AbandonRequest | null): Reply | undefined {
    const { map } = this.#context.routes;
    const isSupported = this.#context.group(0).summary.level >= FEATURES.abandon;
    if (request === null) return isSupported ? undefined : [];
    const isHopeless = request.group === 0 || map.placement === undefined;
    if (isHopeless) return errorReply(`ERR ${abandonError(map, request.group)}`);
    return isSupported ? undefined : errors.abandonUnsupported(FEATURES.abandon);
  }

  /** Returns the reply to the command without arguments. */
  list(): Reply {
    return (this.#context.routes.map.abandoned ?? []).map((record) => this.#describe(record));
  }

  run(request: AbandonRequest, sink: ReplySink): void {
    const { group, isDryRun } = request;
    const { map } = this.#context.routes;
    // The client may have missed the first reply, or may want a longer freeze.
    const error = abandonedRecord(map, group)?.stage === "done" ? null : abandonError(map, group);
    if (error !== null) return sink.resolve(errorReply(`ERR ${error}`));
    this.#examine(group, (findings) => {
      const plan = planAbandon(this.#context, request, findings);
      if (typeof plan === "string") sink.resolve(errorReply(`ERR ${plan}`));
      else if (isDryRun) sink.resolve(this.#describePlan(plan));
      else if (plan.lengthens)
        this.#lengthen(plan.record, sink, () => this.#start(plan.record, sink));
      else this.#start(plan.record, sink);
    });
  }

  #examine(group: GroupId, done: (findings: Findings) => void): void {
    const { members, groups, scheduler, timings } = this.#context;
    const findings = { reports: [] as SurvivorReport[], counters: [] as CounterFloor[] };
    let pending = members.length + groups.length;
    const finish = (): void => {
      pending = 0;
      cancel();
      done(findings);
    };
    const cancel = scheduler.after(PATIENCE_SHARE * timings.adminTimeoutMs, finish);
    const replied = (): void => {
      pending -= 1;
      if (pending === 0) finish();
    };
    for (const { id: node } of members) {
      askSurvivor(this.#context, this.#ask, { node, group }, (report) => {
        if (report !== null) findings.reports.push(report);
        replied();
      });
    }
    // One group that does not reply must not hide the counters of the others, which may be far above the mark.
    for (const one of groups) {
      readCounters([one], (counters) => {
        findings.counters.push(...counters.values());
        replied();
      });
    }
  }

  #start(planned: AbandonedGroup, sink: ReplySink): void {
    const { group, survivor, survivorIndex, knownIndex, holdMs, floor } = planned;
    const reply = (): void => {
      const record = abandonedRecord(this.#context.routes.map, group);
      sink.resolve(record === undefined ? errors.CHANGE_UNFINISHED : this.#describe(record));
    };
    const terms = { group, survivor, survivorIndex, knownIndex, holdMs, floor };
    // The abandon may finish at any moment, and then rejects the edit.
    const failed = (error: Reply): void => {
      const record = abandonedRecord(this.#context.routes.map, group);
      if (record?.stage === "done" && !isStricter(planned, record)) reply();
      else sink.resolve(error);
    };
    if (planned.stage === "done") reply();
    else this.#edit({ kind: "start", ...terms }, { resolve: failed }, reply);
  }

  /**
   * [A5] The slots may have moved, or be in transit, so every group freezes them. The record changes last, so an
   * interrupted command starts again when it is repeated.
   */
  #lengthen(record: AbandonedGroup, sink: ReplySink, next: () => void): void {
    const { group, holdMs, slots = KeySlots.ALL.text } = record;
    const { map } = this.#context.routes;
    const waiting = new Set(ownGroups(map));
    const groups = [...this.#context.groups];
    const step = { name: "hold", slots, holdMs } as const;
    let pending = groups.length;
    for (const live of groups) {
      const resolve = (reply: Reply): void => {
        if (!isError(reply)) waiting.delete(live.id);
        pending -= 1;
        if (pending > 0) return;
        const [silent] = waiting;
        if (silent !== undefined) sink.resolve(errors.freezeNotLengthened(silent));
        else this.#edit({ kind: "hold", group, holdMs, groups: foundedGroups(map) }, sink, next);
      };
      live.write({ kind: "recovery-step", id: "", step }, { resolve });
    }
  }

  #edit(edit: AbandonEdit, sink: ReplySink, next: () => void): void {
    const resolve = (reply: Reply): void => (isError(reply) ? sink.resolve(reply) : next());
    this.#context.group(0).write({ kind: "abandon-change", edit }, { resolve });
  }

  #describe(record: AbandonedGroup): Reply {
    return abandonReply(record, {
      detail: record.stage === "done" ? "" : this.#policy.detail,
      tokensAbove: floorToken(record.floor),
      freezeLeftMs: freezeLeftMs(this.#context, record),
    });
  }

  #describePlan(plan: AbandonPlan): Reply {
    const { floor } = plan.record;
    return abandonPlanReply(plan, { tokensAbove: floorToken(floor), years: headroomYears(floor) });
  }
}
