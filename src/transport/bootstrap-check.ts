/**
 * Decides whether a node with an empty data directory may join or bootstrap a cluster.
 *
 * An empty directory belongs either to a new node or to a node that has lost its disk and its Paxos promises.
 * Only peers can tell the difference, because they remember the directory of every member they have met.
 * Until the check passes, the node only exchanges handshakes: it opens no link, casts no vote, and is not
 * recorded by its peers. After a restart, the directory is still empty and the check runs again.
 *
 * The check passes when all of these conditions hold:
 * - Every listed peer has replied or was found to be unreachable.
 * - At least one peer has accepted this node, unless no peers are listed.
 * - No node with data rejects this node's settings or ID, because such a rejection may hide a lost disk.
 * - The waiting period has passed, so that members missing from the list have had time to connect.
 *
 * The check does no I/O, so the simulator runs the same code.
 */
import type { Millis, NodeId } from "../base/ids.ts";
import type { Recovery, Scheduler } from "../base/ports.ts";
import type { RefusalCode } from "./handshake.ts";
import type { PeerAnswer, Verdict } from "./verdict.ts";
import { verdictOf } from "./verdict.ts";

export interface BootstrapCheckOptions {
  /** See {@link isEmptyDirectory}. A node with data can still be rejected permanently. */
  readonly isEmpty: boolean;
  /** True for a node that waits to be added. It cannot bootstrap, so it only asks its peers. */
  readonly joins: boolean;
  /** The other nodes in `--peers`. */
  readonly peers: readonly NodeId[];
  readonly waitMs: Millis;
  readonly scheduler: Scheduler;
  /** Called once, and only if `isEmpty`. */
  readonly onPassed: () => void;
  /** The node must stop for good. Called at most once, also after `onPassed`. */
  readonly onVerdict: (verdict: Verdict) => void;
  /** The check cannot pass until `peer` accepts this node. */
  readonly onBlocked: (peer: NodeId, reason: string) => void;
}

/** The wait is counted in steps, so that time in which the process was paused does not count. */
const STEP_MS = 50;

/**
 * The wait is divided by this once every listed peer has accepted the node. The network evidently
 * works then, so the wait need not cover a dial that has to time out first.
 */
export const ALL_ACCEPTED_DIVISOR = 3;

/** Refusals which prove to an initial member that its cluster exists and has gone on without it. */
const NO_LONGER_MEMBER: readonly string[] = ["removed", "unknown"] satisfies RefusalCode[];

/**
 * Refusals that a node of the same cluster id sends before it compares data directories. A cluster answers with `node`
 * once initial members have been replaced at their addresses.
 */
const CONFLICTS: readonly string[] = [
  "node",
  "version",
  "level",
  "groups",
  "lease",
  "peers",
] satisfies RefusalCode[];

/** True if the directory has never been linked with another node and has never voted. */
export function isEmptyDirectory(recovery: Recovery, knownPeers: number): boolean {
  const appliedIndex = recovery.checkpoint(0)?.appliedIndex ?? 0;
  return knownPeers === 0 && recovery.promise(0) === 0 && appliedIndex === 0;
}

export class BootstrapCheck {
  readonly #options: BootstrapCheckOptions;
  readonly #tried = new Set<NodeId>();
  readonly #accepted = new Set<NodeId>();
  readonly #blockers = new Set<NodeId>();
  #state: "checking" | "passed" | "ended";
  #leftMs: Millis;
  #cancelStep: (() => void) | null = null;

  constructor(options: BootstrapCheckOptions) {
    this.#options = options;
    this.#state = options.isEmpty ? "checking" : "passed";
    this.#leftMs = options.joins ? 0 : options.waitMs;
  }

  /** Starts the waiting period. The transport must already accept connections. */
  start(): void {
    if (this.#state !== "checking") return;
    this.#cancelStep = this.#options.scheduler.after(STEP_MS, () => {
      this.#leftMs -= STEP_MS;
      if (this.#leftMs > 0) this.start();
      this.#decide();
    });
  }

  /** No callback is called after this. */
  stop(): void {
    this.#state = "ended";
    this.#cancelStep?.();
  }

  heard(peer: NodeId, answer: PeerAnswer): void {
    if (this.#state === "ended") return;
    const verdict = verdictOf(peer, answer) ?? this.#lossOf(peer, answer);
    // A new node that has been given the ID of a replaced cluster only needs another `--cluster-id`.
    const isMisdirected =
      verdict?.kind === "replaced" && this.#state === "checking" && this.#options.joins;
    if (verdict !== null && !isMisdirected) {
      this.stop();
      this.#options.onVerdict(verdict);
      return;
    }
    if (this.#state !== "checking") return;
    this.#tried.add(peer);
    if (answer.kind === "accepted") {
      this.#accepted.add(peer);
      this.#blockers.delete(peer);
    } else if (answer.kind === "refused" && this.#blocks(peer, answer.code)) {
      this.#blockers.add(peer);
      this.#options.onBlocked(peer, answer.reason);
    }
    this.#decide();
  }

  /**
   * Detects a lost disk: a peer says that this bootstrapping node is no longer a member. A lagging peer can say that
   * too, so it proves nothing to a node that has data or is joining.
   */
  #lossOf(peer: NodeId, answer: PeerAnswer): Verdict | null {
    if (this.#state !== "checking" || this.#options.joins || answer.kind !== "refused") return null;
    const { code, reason } = answer;
    return NO_LONGER_MEMBER.includes(code) ? { kind: "emptied", peer, reason } : null;
  }

  #blocks(peer: NodeId, code: string): boolean {
    return !this.#options.joins && CONFLICTS.includes(code) && !this.#blockers.has(peer);
  }

  #decide(): void {
    const { peers, waitMs, onPassed } = this.#options;
    if (this.#state !== "checking" || this.#blockers.size > 0) return;
    if (!peers.every((peer) => this.#tried.has(peer))) return;
    if (peers.length > 0 && this.#accepted.size === 0) return;
    const allAccepted = peers.length > 0 && peers.every((peer) => this.#accepted.has(peer));
    const sparedMs = allAccepted ? waitMs - waitMs / ALL_ACCEPTED_DIVISOR : 0;
    if (this.#leftMs > sparedMs) return;
    this.#state = "passed";
    this.#cancelStep?.();
    onPassed();
  }
}
