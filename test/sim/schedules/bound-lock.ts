/**
 * One lock, and what its client may rely on. Once the client has the lock, rivals wait for it at other nodes, and
 * none may get it while the client relies on it. Only replies are judged.
 */
import type { NodeId } from "../../../src/base/ids.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import { NODES } from "../../agent/sim-fleet.ts";
import { Violation } from "../checkers/checker.ts";
import type { Program, Stage } from "./stage.ts";

const { sessionGraceMs, sessionTimeoutMs, tickMs } = DEFAULT_TIMINGS;

/** The connection that has a session. */
export interface Line {
  /** When the client closed the connection or saw it close. */
  closedMs: number;
}

interface Reliance {
  readonly token: bigint;
  readonly reason: string;
  readonly untilMs: () => number;
}

export class BoundLock {
  readonly key: string;
  readonly #stage: Stage;
  readonly #reliances: Reliance[] = [];
  readonly #rivalGrants: { readonly token: bigint; readonly atMs: number }[] = [];
  #hasRivals = false;

  constructor(stage: Stage, key: string) {
    this.#stage = stage;
    this.key = key;
  }

  get wasTaken(): boolean {
    return this.#rivalGrants.length > 0;
  }

  /**
   * Promised by locks.md: "If LOCK.CHECK or LOCK.RENEW succeeds, on any connection, the lock's session lasts for at
   * least one grace period after you sent the command."
   *
   * Promised by locks.md: "A node confirms a late grant of a bound lock before it delivers it."
   */
  relyForGrace(token: string, sinceMs: number, reason: string): void {
    this.#rely(token, `${reason} at ${sinceMs} ms`, () => sinceMs + sessionGraceMs);
  }

  /**
   * Call this when a request has succeeded on the session's own connection, so its node was alive at `sentMs`.
   *
   * Promised by locks.md: "If a node dies, its clients' sessions survive for --session-timeout (5 seconds) or until
   * it restarts, plus the grace period."
   */
  relyOnNode(token: string, sentMs: number, line: Line): void {
    // The leader counts the timeout in ticks.
    const lostMs = sentMs + sessionTimeoutMs - tickMs;
    const reason = `its node worked at ${sentMs} ms`;
    this.#rely(token, reason, () => Math.min(lostMs, line.closedMs) + sessionGraceMs);
  }

  /** Starts a rival at every node but `except`, unless they are running. */
  startRivals(except: NodeId): void {
    if (this.#hasRivals) return;
    this.#hasRivals = true;
    for (const node of NODES) if (node !== except) this.#stage.start(this.#rival(node));
  }

  judge(): void {
    for (const { token, atMs } of this.#rivalGrants) {
      const broken = this.#reliances.findLast((one) => one.token < token && atMs < one.untilMs());
      if (broken === undefined) continue;
      throw new Violation(
        "a bound lock has one holder [L9 L19]",
        `a rival got ${this.key} at ${atMs} ms, but its client relies on it until ${broken.untilMs()} ms: ${broken.reason}`,
      );
    }
  }

  #rely(token: string, reason: string, untilMs: () => number): void {
    this.#reliances.push({ token: BigInt(token), reason, untilMs });
  }

  *#rival(node: NodeId): Program {
    const stage = this.#stage;
    while (!this.wasTaken) {
      const connection = stage.fleet.connect(node);
      const command = `LOCK.ACQUIRE ${this.key} rival-${node} 200 WAIT 60000`;
      const grant = yield* stage.call(connection, command);
      connection.close();
      if (Array.isArray(grant))
        this.#rivalGrants.push({ token: BigInt(String(grant[0])), atMs: stage.nowMs });
      else yield* stage.sleep(200);
    }
  }
}
