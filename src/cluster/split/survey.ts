/** Asks every node for its client address, and for the connections that would be on the wrong side of a split. */
import type { Millis, NodeId } from "../../base/ids.ts";
import { namespaceOf } from "../../base/slots/key-slots.ts";
import type { WrongSideConnection } from "../../commands/paxos/paxos-split.ts";
import type { Split } from "../../machine/cluster/cluster-map.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { clientAddress, tlsAddress } from "../clients/client-address.ts";
import type { AskNode } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { all } from "../task.ts";

/** The admin command with which one node surveys another: `paxos.survey node leaving-nodes leaving-namespaces`. */
export const SURVEY = "paxos.survey";

/** A healthy node replies much sooner. */
const SURVEY_TIMEOUT_MS: Millis = 1_000;

/** Each node lists this many connections, and counts the rest. */
const LISTED_MAX = 20;

export type Sides = Pick<Split, "nodes" | "namespaces">;

export interface Survey {
  readonly addresses: Split["addresses"];
  /** The nodes that have not replied, so their connections are unknown. */
  readonly silent: readonly NodeId[];
  readonly count: number;
  readonly connections: readonly WrongSideConnection[];
}

type SurveyReply = readonly [
  address: string,
  count: number,
  connections: readonly (readonly [address: string, user: string, name: string])[],
  /** Empty without a TLS port. */
  tlsAddress: string,
];

export function surveyReply(context: NodeContext, args: readonly string[]): SurveyReply {
  const { self, options, routes } = context;
  const [nodes = [], namespaces = []] = args.slice(2).map((list) => list.split(",").map(Number));
  const wrong = (options.dataConnections?.() ?? []).filter(({ db }) => {
    const namespace = namespaceOf(db);
    if (routes.foreignPartOf(namespace) !== undefined) return false;
    return namespaces.includes(namespace) !== nodes.includes(self);
  });
  const ports = options.clients?.ports;
  const listed = wrong.slice(0, LISTED_MAX);
  return [
    clientAddress(context, ports?.get("plaintext") ?? ports?.get("plain") ?? 0),
    wrong.length,
    listed.map((one) => [one.address, one.user, one.name]),
    tlsAddress(context),
  ];
}

export function* survey(
  { members, scheduler }: NodeContext,
  ask: AskNode,
  { nodes, namespaces }: Sides,
): Task<Survey> {
  const ids = members.map(({ id }) => id);
  const requests = ids.map((id) => ask([SURVEY, String(id), nodes.join(), namespaces.join()]));
  const replies = yield* all(requests, { scheduler, ms: SURVEY_TIMEOUT_MS });
  const of = (node: NodeId): SurveyReply => replies[ids.indexOf(node)] as unknown as SurveyReply;
  const heard = ids.filter((node) => Array.isArray(of(node)));
  return {
    addresses: heard.map((node) => ({
      node,
      address: of(node)[0],
      tlsAddress: of(node)[3],
    })),
    silent: ids.filter((node) => !heard.includes(node)),
    count: heard.reduce((count, node) => count + of(node)[1], 0),
    connections: heard.flatMap((node) =>
      of(node)[2].map(([address, user, name]) => ({ node, address, user, name })),
    ),
  };
}
