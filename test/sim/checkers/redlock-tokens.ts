/**
 * Checks the locks that Redlock votes form [V4], from two sides. In the event stream, grants and their ends alternate
 * and tokens increase, also between these locks and those of the main port [V7].
 * For clients, a holder with a quorum of votes has a token above that of every earlier holder.
 */
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import { REDLOCK_LOCKS_DATABASE } from "../../../src/base/limits.ts";
import type { LockEvent } from "../../../src/machine/events.ts";
import { HOLD_END_KINDS } from "../../../src/machine/events.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export const REDLOCK_PREFIX = "redlock:";

interface Grant {
  readonly owner: string;
  readonly token: bigint;
  isHeld: boolean;
}

export class RedlockTokens implements Checker {
  readonly name = "Redlock tokens increase [V4]";
  readonly #applied = new Map<GroupId, LogIndex>();
  /** The latest grant of each key. */
  readonly #grants = new Map<string, Grant>();
  /** The latest token of each owner. An owner makes one attempt for one key. */
  readonly #tokens = new Map<string, bigint>();
  /** For each key, the token of the latest client that has held it. */
  readonly #clientTokens = new Map<string, bigint>();

  /** True if no replica has applied this entry yet. The checker needs all events of such an entry. */
  isNew(group: GroupId, index: LogIndex): boolean {
    return index > (this.#applied.get(group) ?? 0);
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied" || !this.isNew(step.group, step.index)) return;
    this.#applied.set(step.group, step.index);
    for (const event of step.events?.list ?? []) {
      if (!("token" in event)) continue;
      const isMainPort =
        event.db === 0 && event.key.startsWith(REDLOCK_PREFIX) && event.kind !== "rejected";
      if (event.db === REDLOCK_LOCKS_DATABASE || isMainPort) this.#onEvent(event);
    }
  }

  /** Call this when a client learns that it holds a lock. */
  clientHolds(key: string, owner: string): void {
    const token = this.#tokens.get(owner);
    if (token === undefined)
      throw new Violation(this.name, `${owner} holds ${key} without a token`);
    const before = this.#clientTokens.get(key) ?? -1n;
    if (token <= before) {
      throw new Violation(this.name, `holders of ${key} have the tokens ${before}, then ${token}`);
    }
    this.#clientTokens.set(key, token);
  }

  #onEvent({ kind, key, owner, token: text }: LockEvent): void {
    const token = BigInt(text);
    const last = this.#grants.get(key);
    const shown = `${kind} by ${owner} with token ${token}, after ${last?.owner} with ${last?.token}`;
    if (kind === "acquired") {
      if (last !== undefined && (last.isHeld || token <= last.token)) {
        throw new Violation(this.name, `${key} is ${shown}`);
      }
      this.#grants.set(key, { owner, token, isHeld: true });
      this.#tokens.set(owner, token);
      return;
    }
    if (last?.isHeld !== true || last.owner !== owner || last.token !== token) {
      throw new Violation(this.name, `${key} is ${shown}`);
    }
    last.isHeld = !HOLD_END_KINDS.some((end) => end === kind);
  }
}
