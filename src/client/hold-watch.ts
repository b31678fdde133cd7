/**
 * Listens for events on a held lock, so that a loss or revocation is detected before the next renewal.
 *
 * Listening starts shortly after the grant, because most locks are released sooner. The lock's state is read
 * at that point to cover earlier events.
 */
import type { Tools } from "./tools.ts";
import { Alarm } from "./clock.ts";
import type { LossReason } from "./errors.ts";
import { readNumber, type LockMessage } from "./replies.ts";

/** How long a lock is held before its messages are listened to, in ms. */
const LISTEN_AFTER_MS = 50;

/** The events that end a grant. Acquired, queued and renewed are no news, and nor is what later versions may tell. */
const LOSSES = new Map<string, LossReason>([
  ["broken", "broken"],
  ["expired", "lease-over"],
  ["lost", "session-over"],
  ["released", "not-holder"],
]);

export interface Watched {
  readonly keys: readonly string[];
  /** The token of a key, as far as it is known. */
  readonly token: (key: string) => bigint;
  /** True when another token is on its way. */
  readonly isChanging: () => boolean;
  /** True when only one may hold it, so that looking at all of its holders costs little. */
  readonly isAlone: () => boolean;
  readonly lost: (reason: LossReason, said: string) => void;
  /** May be called again for one and the same wish. */
  readonly revoked: (key: string, said: string) => void;
}

export class HoldWatch {
  readonly #tools: Tools;
  readonly #watched: Watched;
  readonly #startMs: number;
  readonly #begin: Alarm;
  readonly #ends: (() => void)[] = [];
  #state: "waiting" | "listening" | "stopped" = "waiting";

  constructor(tools: Tools, watched: Watched) {
    this.#tools = tools;
    this.#watched = watched;
    this.#startMs = tools.clock.nowMs();
    this.#begin = new Alarm(tools.clock, () => this.listen());
    this.#begin.set(this.#startMs + LISTEN_AFTER_MS);
  }

  /** Listens from now on. */
  listen(): void {
    if (this.#state !== "waiting") return;
    this.#state = "listening";
    this.#begin.clear();
    for (const key of this.#watched.keys) {
      const listening = (): void => this.#lookAt(key);
      const heard = (message: LockMessage): void => this.#heard(key, message);
      this.#ends.push(this.#tools.events.follow({ key, listening, heard }));
    }
  }

  /** Looks at everything now: what was told may have been about a token that was not known yet. */
  look(): void {
    for (const key of this.#watched.keys) this.#lookAt(key);
  }

  stop(): void {
    this.#state = "stopped";
    this.#begin.clear();
    for (const end of this.#ends.splice(0)) end();
  }

  #heard(key: string, { event, token, reason }: LockMessage): void {
    const { lost, revoked } = this.#watched;
    if (token !== this.#watched.token(key)) return;
    const loss = LOSSES.get(event);
    if (loss !== undefined) lost(loss, loss === "broken" ? reason : "");
    else if (event === "revoked") revoked(key, reason);
  }

  #lookAt(key: string): void {
    if (this.#state !== "listening") return;
    // Where it cannot be seen, renewals decide.
    void this.#see(key).catch(() => undefined);
  }

  async #see(key: string): Promise<void> {
    const { requester, clock } = this.#tools;
    const { token, isChanging, isAlone, lost, revoked } = this.#watched;
    if (isChanging()) return;
    const known = token(key);
    const isOld = (): boolean =>
      this.#state !== "listening" || isChanging() || token(key) !== known;
    if (!isAlone()) {
      // Thousands may share it; whether it is held is all that is asked, and a wish may be missed.
      const { reply } = await requester.send("inspecting", ["LOCK.CHECK", key, String(known)]);
      if (readNumber("LOCK.CHECK", reply) === 0 && !isOld()) lost("not-holder", "");
      return;
    }
    const info = await requester.info(key);
    if (isOld()) return;
    const holder = info?.holders.find((each) => each.token === known);
    if (holder !== undefined) {
      if (info?.revoke && info.revoke.agoMs <= holder.sinceMs) revoked(key, info.revoke.reason);
      return;
    }
    const brokenAgoMs = info?.lastBreak?.agoMs ?? Infinity;
    if (brokenAgoMs <= clock.nowMs() - this.#startMs) lost("broken", info?.lastBreak?.reason ?? "");
    else lost("not-holder", "");
  }
}
