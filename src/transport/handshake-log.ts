/** Logs the handshakes that did not end in a link. */
import { performance } from "node:perf_hooks";
import type { AnswerOutcome } from "./answering.ts";
import type { DialOutcome } from "./dialing.ts";
import type { Peer } from "./peer.ts";
import type { ProblemLog } from "./problem-log.ts";
import type { Route, RouteSource } from "./route.ts";

const SOURCE_TEXTS: Readonly<Record<RouteSource, string>> = {
  recorded: "from the member list",
  announced: "announced by that node",
  configured: "from --peers",
  remembered: "from its last link",
};

/** True if the refusal says only that the dialled address leads to another node. */
export function isWrongAddress(outcome: DialOutcome | AnswerOutcome): boolean {
  if (outcome.kind !== "refused-here" && outcome.kind !== "refused-there") return false;
  const { code } = outcome.kind === "refused-here" ? outcome.refusal : outcome;
  return code === "node" || code === "itself";
}

interface FailedDial {
  readonly peer: Peer;
  readonly route: Route;
  readonly outcome: Exclude<DialOutcome, { kind: "linked" }>;
  /** True if the address comes from the cluster's member list, so that `--peers` cannot be at fault. */
  readonly isMemberAddress: boolean;
}

/** Also sets `route.problem`. An unreachable peer is logged only once it has been down for `quietMs`. */
export function logDial(
  problems: ProblemLog,
  { peer, route, outcome, isMemberAddress }: FailedDial,
  quietMs: number,
): void {
  const subject = `node ${peer.id}`;
  const source = peer.routes.length === 1 ? "" : ` (${SOURCE_TEXTS[route.source]})`;
  const node = `${subject} at ${route.address}${source}`;
  if (isMemberAddress && isWrongAddress(outcome)) {
    route.problem = `another node has its address; if it has been replaced, remove node ${peer.id}`;
    problems.warn(subject, `cannot reach ${node}: ${route.problem}`);
    return;
  }
  switch (outcome.kind) {
    case "knocked":
      route.problem = "waiting for it to connect";
      return;
    case "refused-there":
      route.problem = `refused: ${outcome.reason}`;
      problems.warn(subject, `${node} refuses this node: ${outcome.reason}`);
      return;
    case "refused-here":
      route.problem = `refused: ${outcome.refusal.reason}`;
      problems.warn(subject, `rejected ${node}: ${outcome.refusal.reason}`);
      return;
    case "strange":
      route.problem = outcome.problem;
      problems.warn(subject, `${node} ${outcome.problem}`);
      return;
    case "unreachable":
      route.problem = outcome.problem;
      if (performance.now() - peer.downSinceMs >= quietMs)
        problems.warn(subject, `cannot reach ${node}: ${outcome.problem}`);
  }
}

/** `place` is the caller's `host:port`. */
export function logAnswer(problems: ProblemLog, place: string, outcome: AnswerOutcome): void {
  // The port changes with each attempt, so only the host identifies a caller.
  const host = place.slice(0, place.lastIndexOf(":"));
  switch (outcome.kind) {
    case "refused-here": {
      const who = outcome.node === 0 ? "a connection" : `node ${outcome.node}`;
      const subject = outcome.node === 0 ? `caller ${host}` : `caller ${outcome.node}`;
      problems.warn(subject, `rejected ${who} from ${host}: ${outcome.refusal.reason}`);
      return;
    }
    case "refused-there": {
      const { node } = outcome.other;
      problems.warn(
        `caller ${node}`,
        `node ${node} from ${host} refuses this node: ${outcome.reason}`,
      );
      return;
    }
    case "strange":
      problems.warn(
        `caller ${host}`,
        `closed a connection from ${host} to the peer port: it ${outcome.problem}`,
      );
      return;
    case "linked":
    case "knocked":
    case "silent":
      return;
  }
}
