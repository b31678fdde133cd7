/** Runs PAXOS.SPLIT on the leader of group 0. Every subcommand can be repeated. */
import { namespaceOf } from "../../base/key-slots.ts";
import type { Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import type { SplitOrder, SplitRequest, SplitStatus } from "../../commands/paxos/paxos-split.ts";
import { splitReply } from "../../commands/paxos/paxos-split.ts";
import * as errors from "../../group/error-replies.ts";
import type { ClusterMap, Split } from "../../machine/cluster-map.ts";
import { mapRefusal } from "../../machine/error-replies.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { hostsOf, placementVersion, zoneOf } from "../../machine/placement.ts";
import { foreignParts, isLeaving, ownGroups } from "../../machine/split/sides.ts";
import type { SplitEdit } from "../../machine/split/steps.ts";
import { splitOperation } from "../../machine/split/steps.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { ClusterState } from "../balance/cluster-state.ts";
import { nodesText, replicaCount, usableNodes } from "../balance/cluster-state.ts";
import { planSplit, SPLIT_IS_READY } from "../balance/split-plan.ts";
import { chooseHosts } from "../placement/choose-hosts.ts";
import { clusterIdOf } from "../status/status.ts";
import { databasesOf, nextClusterId, startError } from "./preconditions.ts";
import type { AskNode, Survey } from "./survey.ts";
import { survey } from "./survey.ts";
import { verifySeals } from "./verify-seals.ts";

const NO_SURVEY: Survey = { addresses: [], silent: [], count: 0, connections: [] };

/** One call of PAXOS.SPLIT. Its writes are rejected if the placement has changed since the call began. */
export class SplitCommand {
  readonly #context: NodeContext;
  readonly #cluster: ClusterState;
  readonly #map: ClusterMap;
  readonly #ask: AskNode;
  readonly #done: (reply: Reply) => void;

  constructor(
    context: NodeContext,
    cluster: ClusterState,
    calls: { readonly ask: AskNode; readonly done: (reply: Reply) => void },
  ) {
    this.#context = context;
    this.#cluster = cluster;
    this.#map = cluster.map;
    this.#ask = calls.ask;
    this.#done = calls.done;
  }

  run(order: Exclude<SplitOrder, { kind: "abandon" }>): void {
    const { split } = this.#map;
    if (order.kind === "start" || order.kind === "check") this.#request(order, order.kind);
    else if (order.kind === "commit" && split !== undefined) this.#commit(split, order.force);
    else if (order.kind === "cancel" && split !== undefined) this.#cancel(split);
    else if (order.kind !== "status") this.#done(errors.NO_SPLIT);
    else if (split === undefined) this.#report("none", { nodes: [], tenants: [] });
    else this.#reportProgress(split);
  }

  #request(request: SplitRequest, kind: "start" | "check"): void {
    const { split } = this.#map;
    if (split !== undefined) {
      if (!isSame(split, request)) this.#done(errors.otherSplit(describe(split)));
      else if (kind === "start") this.#done(OK);
      else this.#reportProgress(split);
    } else if (!this.#isDone(request)) this.#start(request, kind);
    else if (kind === "start") this.#done(OK);
    else this.#report("done", request);
  }

  /** Either cluster recognises a finished split, so the command may be repeated at any node. */
  #isDone({ nodes, tenants }: SplitRequest): boolean {
    const isChild = this.#map.origin?.founders.join() === nodes.join();
    if (isChild && tenants.every((name) => this.#context.catalog.tenant(name) !== null))
      return true;
    return foreignParts(this.#map).some((part) => isSame(part, { nodes, tenants }));
  }

  #start({ nodes, tenants }: SplitRequest, kind: "start" | "check"): void {
    const error = startError(this.#context, this.#cluster, { nodes, tenants });
    if (error !== null) {
      this.#done(mapRefusal(error));
      return;
    }
    const namespaces = databasesOf(this.#context, tenants).map(namespaceOf);
    survey(this.#context, this.#ask, { nodes, namespaces }, (found) => {
      const { silent, addresses } = found;
      if (silent.length > 0) this.#done(errors.splitNotReady(silenceText(found)));
      else if (kind === "check") this.#report("planned", { nodes, tenants }, "", found);
      else {
        const action = `start to split off ${describe({ nodes, tenants })}`;
        const recordsTls =
          addresses.some(({ tlsAddress }) => tlsAddress) &&
          this.#context.group(0).summary.level >= FEATURES.splitTlsAddresses;
        const start = recordsTls ? "split-start-tls" : "split-start";
        this.#write({ kind: start, nodes, tenants, addresses }, action);
      }
    });
  }

  #cancel(split: Split): void {
    if (split.stage === "committed") this.#done(errors.SPLIT_IS_COMMITTED);
    else this.#write({ kind: "split-cancel" }, "cancel the split");
  }

  #commit(split: Split, force: boolean): void {
    const obstacle = split.stage === "committed" ? null : this.#obstacle(split);
    const proceed = (problem: string | null, next: () => void): void => {
      if (problem === null) next();
      else this.#done(errors.splitNotReady(problem));
    };
    const verify = (): void => {
      verifySeals([...this.#context.groups], this.#map, split, (problem) => {
        proceed(problem, () => this.#write(this.#commitEdit(), `split off ${describe(split)}`));
      });
    };
    if (split.stage === "committed") this.#done(OK);
    else if (obstacle !== null || force) proceed(obstacle, verify);
    else survey(this.#context, this.#ask, split, (found) => proceed(clientsText(found), verify));
  }

  /** Returns the preparation that is still missing, or null. */
  #obstacle(split: Split): string | null {
    const cluster = this.#cluster;
    if (cluster.groups.length < ownGroups(this.#map).length) return "a group is being created";
    const plan = planSplit(cluster, split);
    if (plan !== SPLIT_IS_READY) return typeof plan === "string" ? plan : plan.action;
    // A voter that restarts with an earlier membership would need the votes of nodes that have left [G1].
    if (this.#context.group(0).hosted?.membersAreSettled !== true) {
      return "the voters of group 0 have not stored their new membership yet";
    }
    const healthy = usableNodes(cluster).filter((node) => isLeaving(this.#map, node));
    if (2 * healthy.length > replicaCount(cluster)) return null;
    return `too few of ${nodesText(split.nodes)} are healthy to form a majority`;
  }

  /** The voters of the new group 0 are healthy nodes, as far as there are enough. */
  #commitEdit(): SplitEdit {
    const map = this.#map;
    const count = replicaCount(this.#cluster);
    const leaving = this.#cluster.nodes.filter(({ id }) => isLeaving(map, id));
    const current = leaving.filter(({ fault }) => fault === "").map(({ id }) => id);
    const candidates = leaving
      .filter(({ id }) => current.length < count || current.includes(id))
      .map(({ id }) => ({ id, zone: current.length < count ? "" : zoneOf(map, id) }));
    const others = this.#cluster.groups.map(({ id }) => hostsOf(map, id));
    const voters = chooseHosts(candidates, count, { others, current });
    return {
      kind: "split-commit",
      parent: clusterIdOf(this.#context),
      child: nextClusterId(this.#context),
      members: leaving.map(({ id, address }) => ({ id, address, voter: voters.includes(id) })),
    };
  }

  #write(edit: SplitEdit, action: string): void {
    const expected = placementVersion(this.#map);
    const operation = splitOperation(edit, expected, { action, reason: "PAXOS.SPLIT" });
    this.#context.group(0).write(operation, {
      resolve: (reply) => {
        const isOvertaken = placementVersion(this.#context.routes.map) !== expected;
        if (!isError(reply)) this.#done(OK);
        else if (reply.cause !== undefined || !isOvertaken) this.#done(reply);
        else this.#done(errors.splitNotReady("the placement was changed at the same time"));
      },
    });
  }

  #reportProgress(split: Split): void {
    const obstacle = this.#obstacle(split);
    if (split.stage === "committed") this.#report("committed", split, obstacle ?? "");
    else {
      survey(this.#context, this.#ask, split, (found) => {
        const detail = obstacle ?? clientsText(found) ?? "";
        this.#report(obstacle === null ? "ready" : "preparing", split, detail, found);
      });
    }
  }

  #report(
    stage: SplitStatus["stage"],
    { nodes, tenants }: SplitRequest,
    detail = "",
    { count, connections, silent }: Survey = NO_SURVEY,
  ): void {
    const others = foreignParts(this.#map);
    const cluster = clusterIdOf(this.#context);
    const status = { stage, detail, nodes, tenants, cluster, others, silent, connections };
    this.#done(splitReply({ ...status, wrongSide: count }));
  }
}

/** Both lists are sorted. */
function isSame(one: SplitRequest, other: SplitRequest): boolean {
  return describe(one) === describe(other);
}

function describe({ nodes, tenants }: SplitRequest): string {
  return `${nodesText(nodes)} with ${tenants.length === 1 ? "tenant" : "tenants"} ${tenants.join(", ")}`;
}

function silenceText({ silent }: Survey): string {
  return `no reply from ${nodesText(silent)}, which may have clients`;
}

/** Describes the clients that only a forced split may cut off, or returns null. */
function clientsText(found: Survey): string | null {
  const { count, silent } = found;
  if (count > 0)
    return `${count} ${count === 1 ? "connection is" : "connections are"} on the wrong side`;
  return silent.length > 0 ? silenceText(found) : null;
}
