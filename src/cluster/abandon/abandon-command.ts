/** Executes PAXOS.ABANDON on the leader of group 0: checks that the group is lost, and records it in the cluster map. */
import { floorFor, floorToken } from "../../backup/counter-floor.ts";
import { holdFor } from "../../backup/hold-time.ts";
import type { GroupId, Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { errorReply, isError } from "../../base/reply.ts";
import type { AbandonRequest } from "../../commands/paxos-abandon.ts";
import { abandonReply } from "../../commands/paxos-abandon.ts";
import * as errors from "../../group/error-replies.ts";
import { findGroup } from "../../group/group.ts";
import type { ReplySink } from "../../group/request.ts";
import { decodeCounterMark, markedTimeOf } from "../../machine/abandon/counter-mark.ts";
import { abandonError } from "../../machine/abandon/records.ts";
import type { AbandonedGroup } from "../../machine/cluster-map.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { hostsOf } from "../../machine/placement.ts";
import type { ClusterRecord } from "../../machine/records.ts";
import type { CounterFloor } from "../../machine/recovery/fields.ts";
import { MERGED_HOLD_MS } from "../../machine/recovery/fields.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { best, nodesText } from "../balance/cluster-state.ts";
import type { AskNode } from "../split/survey.ts";
import { readCounters } from "./counter-marks.ts";
import { targetAmong } from "./recovery-round.ts";
import type { SurvivorReport } from "./survivors.ts";
import { askSurvivor } from "./survivors.ts";

/** The command continues without the nodes and groups that have not replied after this share of its timeout. */
const PATIENCE_SHARE = 0.4;

interface Findings {
  readonly reports: readonly SurvivorReport[];
  /** The counters of the live groups. */
  readonly counters: readonly CounterFloor[];
}

export class AbandonCommand {
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  readonly #recovery: { readonly detail: string };

  constructor(context: NodeContext, ask: AskNode, recovery: { readonly detail: string }) {
    this.#context = context;
    this.#ask = ask;
    this.#recovery = recovery;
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
    const { routes } = this.#context;
    const record = this.#recordOf(request.group);
    const error = abandonError(routes.map, request.group);
    const tooLate = record === undefined ? null : lateTermsError(request, record);
    if (tooLate !== null) sink.resolve(errorReply(`ERR ${tooLate}`));
    // The client may have missed the first reply.
    else if (record?.stage === "done") sink.resolve(this.#describe(record));
    else if (error !== null) sink.resolve(errorReply(`ERR ${error}`));
    else this.#examine(request.group, (findings) => this.#start(request, findings, sink));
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
      askSurvivor(this.#ask, { node, group }, (report) => {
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

  #start(request: AbandonRequest, findings: Findings, sink: ReplySink): void {
    const { group } = request;
    const reject = (reason: string): void => sink.resolve(errorReply(`ERR ${reason}`));
    const error = this.#stateError(group, findings.reports);
    if (error !== null) return reject(error);
    const replicas = findings.reports.filter(({ lastIndex }) => lastIndex > 0);
    const survivor = request.isEmpty ? undefined : best(replicas, (one) => [-one.lastIndex]);
    if (survivor === undefined && !request.isEmpty) {
      return reject(
        `no reachable node has a replica of group ${group}; start a node that has one, or add EMPTY to give up its keys`,
      );
    }
    const before = this.#recordOf(group);
    const holdMs = this.#holdFor(request.holdMs ?? before?.holdMs ?? null);
    if (holdMs === null) {
      return reject(
        "not every client has a lease limit, so the longest lease is unknown; add HOLD with the longest lease that any client uses, in milliseconds",
      );
    }
    const floor =
      before !== undefined && request.tokensAbove === null
        ? before.floor
        : this.#floorFor(request, findings);
    if (typeof floor === "string") return reject(floor);
    const edit = {
      ...({ kind: "start", group, holdMs, floor } as const),
      ...{ survivor: survivor?.node ?? 0, survivorIndex: survivor?.lastIndex ?? 0 },
      knownIndex: Math.max(0, ...findings.reports.map(({ knownIndex }) => knownIndex)),
    };
    const resolve = (reply: Reply): void => {
      const record = this.#recordOf(group);
      if (isError(reply)) sink.resolve(reply);
      else sink.resolve(record === undefined ? errors.CHANGE_UNFINISHED : this.#describe(record));
    };
    this.#context.group(0).write({ kind: "abandon-change", edit }, { resolve });
  }

  /** Returns the reason why the group must not be abandoned now, or null. */
  #stateError(group: GroupId, reports: readonly SurvivorReport[]): string | null {
    const { groups, routes, self, outbound } = this.#context;
    if (this.#recordOf(group) !== undefined) return null;
    if (findGroup(groups, group) === undefined) return `group ${group} is being created; retry`;
    const witness = reports.find(({ hasLeader }) => hasLeader);
    if (witness !== undefined) {
      return `group ${group} has a leader, or had one a moment ago, according to node ${witness.node}; only a group that has lost its majority for good can be abandoned`;
    }
    const known = best(reports, ({ knownIndex }) => [-knownIndex])?.voters ?? [];
    const voters = known.length > 0 ? known : hostsOf(routes.map, group);
    const reachable = voters.filter(
      (id) => id === self || outbound.isConnected(id) || reports.some(({ node }) => node === id),
    );
    if (2 * reachable.length > voters.length) {
      return `a majority of group ${group} can be reached (${nodesText(reachable)}), so it can elect a leader; stop the nodes that are lost for good first`;
    }
    const others = groups.filter(({ id }) => id !== group);
    return targetAmong(others, routes.map) === undefined
      ? "no other group can take the hash slots; add one with PAXOS.GROUPS"
      : null;
  }

  #holdFor(givenMs: Millis | null): Millis | null {
    const { catalog, hosted, routes } = this.#context;
    const byName = (
      names: readonly string[],
      find: (name: string) => ClusterRecord | null,
    ): ReadonlyMap<string, ClusterRecord> =>
      new Map(names.map((name) => [name, find(name) ?? new Map<string, string>()]));
    const tenants = byName(catalog.tenantNames(), (name) => catalog.tenant(name));
    const users = byName(catalog.userNames(), (name) => catalog.user(name));
    // The slots may still be held after an earlier recovery, whose operator knew of longer leases.
    const longestLeaseMs = Math.max(
      ...hosted.map((group) => group.holdMs),
      ...(routes.map.abandoned ?? []).map((record) => this.#holdLeftMs(record)),
    );
    const holdMs = holdFor({ tenants, users, longestLeaseMs, longestDelayMs: 0 }, givenMs);
    return typeof holdMs === "number" ? holdMs : null;
  }

  /** A survivor may be stale by an unknown time, so the age is always that of the counter mark. */
  #floorFor({ group, tokensAbove }: AbandonRequest, findings: Findings): CounterFloor | string {
    const { catalog, clock } = this.#context;
    const mark = decodeCounterMark(catalog.counterMark);
    const markedMs = markedTimeOf(mark, group);
    const survivors = findings.reports.flatMap(({ counters }) => counters ?? []);
    const known = [mark.counters, ...findings.counters, ...survivors];
    const floor = floorFor(known, { nowMs: clock.wallMs(), copiedMs: markedMs }, tokensAbove);
    if (typeof floor !== "string") return floor;
    return floor
      .replace("--tokens-above", "TOKENSABOVE")
      .replace("the copy", `the last record of group ${group}'s tokens`);
  }

  #recordOf(group: GroupId): AbandonedGroup | undefined {
    return this.#context.routes.map.abandoned?.find((record) => record.group === group);
  }

  #describe(record: AbandonedGroup): Reply {
    return abandonReply(record, {
      detail: record.stage === "done" ? "" : this.#recovery.detail,
      tokensAbove: floorToken(record.floor),
      holdLeftMs: this.#holdLeftMs(record),
    });
  }

  #holdLeftMs({ stage, holdMs, endedMs }: AbandonedGroup): Millis {
    if (stage !== "done") return holdMs;
    const sinceMs = Math.max(0, this.#context.clock.wallMs() - endedMs);
    return Math.max(0, Math.ceil(holdMs + MERGED_HOLD_MS - sinceMs));
  }
}

/** Slots keep the hold and the floor that they were loaded with, so a repeated command cannot raise either. */
function lateTermsError(request: AbandonRequest, record: AbandonedGroup): string | null {
  const { group, stage, holdMs, floor } = record;
  const token = floorToken(floor);
  const isStricter = (request.holdMs ?? 0) > holdMs || (request.tokensAbove ?? 0n) > BigInt(token);
  if (stage === "surveying" || !isStricter) return null;
  return `hash slots of group ${group} have already been loaded with HOLD ${holdMs} and TOKENSABOVE ${token}, which cannot be raised; if they are too low, stop the clients that use those slots`;
}
