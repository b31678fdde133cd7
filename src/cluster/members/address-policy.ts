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
import { isError } from "../../base/reply.ts";
import type { ReplySink } from "../../group/request.ts";
import type { NodeContext } from "../../router/node-context.ts";

/** The wait before a failed attempt is repeated. */
const RETRY_MS: Millis = 1_000;

/** The reply if another node's request came first. Only that node reports the move, so the history has it once. */
export const ALREADY_RECORDED = 0;

type Request = (args: readonly string[], sink: ReplySink) => void;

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
  readonly #request: Request;
  readonly #attempts = new Map<NodeId, Attempt>();

  constructor(context: NodeContext, request: Request) {
    this.#context = context;
    this.#request = request;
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
      if (clock.monotonicMs() >= attempt.dueMs) this.#start(id, attempt);
    }
  }

  #start(node: NodeId, attempt: Attempt): void {
    const { outbound, clock, onEvent } = this.#context;
    const { recorded, announced: address } = attempt;
    const postpone = (waitMs: Millis, problem: string): void => {
      attempt.dueMs = clock.monotonicMs() + waitMs;
      if (problem !== attempt.problem) onEvent({ kind: "address", node, address, problem });
      attempt.problem = problem;
    };
    const record = (): void => {
      this.#request(["paxos.updatenode", String(node), address, recorded], {
        resolve: (reply) => {
          if (isError(reply)) postpone(RETRY_MS, `the address is not recorded yet: ${reply.text}`);
          else {
            attempt.dueMs = clock.monotonicMs() + RETRY_MS;
            if (reply !== ALREADY_RECORDED)
              onEvent({ kind: "address", node, address, problem: "" });
          }
        },
      });
    };
    attempt.dueMs = Infinity;
    outbound.probe(node, recorded, (atRecorded) => {
      if (atRecorded?.kind === "reached") {
        postpone(
          Infinity,
          `it still answers at ${recorded}, which the cluster keeps; to switch, run paxlock member update ${node} ${address}`,
        );
        return;
      }
      outbound.probe(node, address, (result) => {
        if (result?.kind === "reached") record();
        else postpone(RETRY_MS, `it cannot be reached there: ${result?.reason ?? "no reply"}`);
      });
    });
  }
}
