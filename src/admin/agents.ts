/** The reply to PAXOS.STATUS AGENTS, and the summary of agents in PAXOS.STATUS. All their text is printable ASCII. */
import type { ValueOf } from "./record.ts";
import { integer, list, marker, millis, optional, record, required, text, word } from "./record.ts";

export type ListedAgent = ValueOf<typeof AGENT>;
export type AgentSummary = ValueOf<typeof AGENT_SUMMARY>;
export type AgentFinding = ValueOf<typeof FINDING>;

/** `none` means that the cluster needs a login, and that neither the agent nor its application has given one. */
export const LOGIN_STATES = ["ok", "failed", "none"] as const;

/** The node observes `address` and `login`. The other fields are the agent's claims, see `agent/self-report.ts`. */
const AGENT = record({
  id: required(text),
  /** The IP address from which the agent has connected. */
  address: text,
  host: text,
  /** The agent's own user, or else the one as which its application has last logged in. */
  user: text,
  login: word<(typeof LOGIN_STATES)[number]>(),
  version: text,
  node: integer,
  connections: integer,
  usableNodes: list(integer),
  spareAddresses: integer,
  problem: text,
  problemAgeMs: millis,
  /** Set for some minutes after the agent has ended or fallen silent without a goodbye. */
  hasVanished: marker,
  /** The position of the agent's own password among those of its user, from 0. Absent if it is unknown. */
  passwordIndex: optional(integer),
  /** The valid logins that the application has made itself. Absent if there are none, or if they are unknown. */
  clientLogins: optional(list(record({ user: text, passwordIndex: integer }))),
});

export const AGENTS = list(AGENT);

/** The number of agents that have a certain fault, and the names of the first few. */
const FINDING = record({ count: integer, names: list(text) });

export const AGENT_SUMMARY = record({
  /** The agents that have streams on the node. A stream is one connection of an application. */
  agents: integer,
  streams: integer,
  /** The streams that the node has taken over, since its start or CONFIG RESETSTAT. */
  resumed: integer,
  /** Each finding is absent if no agent has that fault. */
  failedLogin: optional(FINDING),
  oneNode: optional(FINDING),
  otherCluster: optional(FINDING),
  untrusted: optional(FINDING),
  expiring: optional(FINDING),
  /** The agents that this node lists as vanished. Another node may know that they still run. */
  vanished: optional(integer),
});
