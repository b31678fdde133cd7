/**
 * Checks that a closed connection's requests leave their queues promptly if its node is alive, without
 * waiting for a session or wait timeout. A resumable session keeps its place for a while, and a ticket
 * outlives its connection.
 */
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

/** Time for a round trip through the leaders and logs of all groups. */
const PATIENCE_MS = 100;

export class LockClosed implements Checker {
  readonly name = "a closed connection waits for nothing";
  readonly #twins: () => readonly LockMachineTwin[];
  readonly #resumable = new Set<number>();
  /** When each connection was closed, by the client address that waiters record. */
  readonly #closed = new Map<string, number>();

  constructor(twins: () => readonly LockMachineTwin[]) {
    this.#twins = twins;
  }

  readonly stepKinds = ["asked", "closed"] as const;

  onStep(step: Step): void {
    if (step.kind === "asked") {
      const { connection, ask } = step.call;
      // Allowed by locks.md: "Until its session ends, a disconnected client that has called LOCK.SESSION keeps its
      // queue positions"
      if (ask.kind === "lock-session") this.#resumable.add(connection);
    } else if (step.kind === "closed" && !this.#resumable.has(step.connection)) {
      this.#closed.set(`client:${step.connection}`, step.nowMs);
    }
  }

  /** Call this periodically while there are no faults. `calmMs` is when the fault-free period began. */
  look(nowMs: number, calmMs: number): void {
    for (const { claim, async } of this.#twins().flatMap(({ state }) => state.waiters)) {
      const closedMs = this.#closed.get(claim.address);
      // Allowed by locks.md: "An ASYNC request without WAIT stays queued for up to 24 days."
      if (closedMs === undefined || async || closedMs < calmMs) continue;
      if (nowMs - closedMs <= PATIENCE_MS) continue;
      throw new Violation(
        this.name,
        `${claim.owner} still waits, and its connection was closed at ${closedMs.toFixed(1)} ms`,
      );
    }
  }
}
