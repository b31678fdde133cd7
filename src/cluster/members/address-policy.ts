/**
 * Records the new address of a node that has moved. Only group 0's member list has current addresses.
 *
 * A node announces its own entry in `--peers`, and nothing about other nodes. The announced address replaces the
 * recorded one only if another node reaches it there and no longer at the recorded one. An outdated `--peers` therefore
 * cannot replace an address that works.
 *
 * A node that answers at the recorded address while it announces another has not moved, and is not probed again. It may
 * list a private address behind a proxy, and a later outage of the proxy must not replace the address that others need.
 */
import type { Millis, NodeId } from "../../base/ids.ts";
import type { ProbeResult } from "../../base/ports.ts";
import { isError } from "../../base/reply.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { wait, run } from "../task.ts";

/** The wait before a failed attempt is repeated. */
const RETRY_MS: Millis = 1_000;

/** The reply if another node's request came first. Only that node reports the move, so the history has it once. */
export const ALREADY_RECORDED = 0;

interface Attempt {
  readonly recorded: string;
  readonly announced: string;
  /** The monotonic time of the next attempt. Infinity while one is in progress, or if there will be none. */
  dueMs: Millis;
  /** The last problem that was reported. */
  problem: string;
}

export class AddressPolicy {
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  readonly #attempts = new Map<NodeId, Attempt>();

  constructor(context: NodeContext, ask: AskNode) {
    this.#context = context;
    this.#ask = ask;
  }

  /** Call this periodically. The leader of group 0 checks the other nodes, and they check the leader. */
  run(): void {
    const { self, members, outbound, clock } = this.#context;
    const { leader, leaderless } = this.#context.group(0).summary;
    for (const { id, address: recorded } of members) {
      const announced = outbound.announcedAddressOf(id);
      if (announced === null) continue;
      if (announced === recorded) {
        this.#attempts.delete(id);
        continue;
      }
      if (leaderless || (leader !== self && leader !== id)) continue;
      let attempt = this.#attempts.get(id);
      if (attempt?.recorded !== recorded || attempt.announced !== announced) {
        attempt = { recorded, announced, dueMs: -Infinity, problem: "" };
        this.#attempts.set(id, attempt);
      }
      if (clock.monotonicMs() >= attempt.dueMs) run(this.#verifyAndRecord(id, attempt));
    }
  }

  *#verifyAndRecord(node: NodeId, attempt: Attempt): Task {
    const { outbound, clock, onEvent } = this.#context;
    const { recorded, announced: address } = attempt;
    const postpone = (waitMs: Millis, problem: string): void => {
      attempt.dueMs = clock.monotonicMs() + waitMs;
      if (problem !== attempt.problem) onEvent({ kind: "address", node, address, problem });
      attempt.problem = problem;
    };
    const probe = (at: string) =>
      wait<ProbeResult | null>((done) => outbound.probe(node, at, done));
    attempt.dueMs = Infinity;
    if ((yield* probe(recorded))?.kind === "reached") {
      return postpone(
        Infinity,
        `it still answers at ${recorded}, which the cluster keeps; to switch, run paxlock member update ${node} ${address}`,
      );
    }
    const result = yield* probe(address);
    if (result?.kind !== "reached")
      return postpone(RETRY_MS, `it cannot be reached there: ${result?.reason ?? "no reply"}`);
    const reply = yield* this.#ask(["paxos.updatenode", String(node), address, recorded]);
    if (isError(reply)) return postpone(RETRY_MS, `the address is not recorded yet: ${reply.text}`);
    attempt.dueMs = clock.monotonicMs() + RETRY_MS;
    if (reply !== ALREADY_RECORDED) onEvent({ kind: "address", node, address, problem: "" });
  }
}
