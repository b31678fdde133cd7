/**
 * Listens for events on a held lock, so that a loss or revocation is detected before the next renewal.
 *
 * Listening starts shortly after the grant, because most locks are released sooner. The lock's state is read
 * at that point to cover earlier events.
 */
import type { Acquisition } from "../acquiring/acquisition.ts";
import { Alarm } from "../clock.ts";
import type { LossReason } from "../errors.ts";
import { readNumber, type LockMessage } from "../requests/replies.ts";

const LISTEN_AFTER_MS = 50;

/** The events that end a hold. */
const LOSSES = new Map<string, LossReason>([
  ["broken", "broken"],
  ["expired", "lease-over"],
  ["lost", "session-over"],
  ["released", "not-holder"],
]);

export interface Watched {
  readonly isExclusive: () => boolean;
  readonly lost: (reason: LossReason, said: string) => void;
  /** May be called several times for one revocation. */
  readonly revoked: (key: string, said: string) => void;
}

export class HoldWatch {
  readonly #acquisition: Acquisition;
  readonly #watched: Watched;
  readonly #startMs: number;
  readonly #begin: Alarm;
  readonly #unsubscribes: (() => void)[] = [];
  #state: "waiting" | "listening" | "stopped" = "waiting";
  #findsRevocations = false;

  constructor(acquisition: Acquisition, watched: Watched) {
    const { clock } = acquisition.tools;
    this.#acquisition = acquisition;
    this.#watched = watched;
    this.#startMs = clock.nowMs();
    this.#begin = new Alarm(clock, () => this.listen());
    this.#begin.set(this.#startMs + LISTEN_AFTER_MS);
  }

  /** Starts listening immediately. */
  listen(): void {
    if (this.#state !== "waiting") return;
    this.#state = "listening";
    this.#begin.clear();
    const { keys, tools } = this.#acquisition;
    for (const key of keys) {
      const onSubscribed = (): void => this.#check(key);
      const onMessage = (message: LockMessage): void => this.#onMessage(key, message);
      this.#unsubscribes.push(tools.events.subscribe({ key, onSubscribed, onMessage }));
    }
  }

  /** Makes a shared hold read the whole state too, because the program uses the revocation signal. */
  findRevocations(): void {
    if (this.#findsRevocations) return;
    this.#findsRevocations = true;
    if (!this.#watched.isExclusive()) this.look();
  }

  /** Reads the state of all keys, to cover events about a token that was not known yet. */
  look(): void {
    for (const key of this.#acquisition.keys) this.#check(key);
  }

  stop(): void {
    this.#state = "stopped";
    this.#begin.clear();
    for (const unsubscribe of this.#unsubscribes.splice(0)) unsubscribe();
  }

  #onMessage(key: string, { event, token, reason }: LockMessage): void {
    const { lost, revoked } = this.#watched;
    if (token !== this.#acquisition.token(key)) return;
    const loss = LOSSES.get(event);
    if (loss !== undefined) lost(loss, loss === "broken" ? reason : "");
    else if (event === "revoked") revoked(key, reason);
  }

  #check(key: string): void {
    // If the state cannot be read, the next renewal detects a loss.
    this.#readState(key).catch(() => undefined);
  }

  async #readState(key: string): Promise<void> {
    const acquisition = this.#acquisition;
    const { requester, clock } = acquisition.tools;
    const { isExclusive, lost, revoked } = this.#watched;
    const token = acquisition.token(key);
    const isOutdated = (): boolean =>
      this.#state !== "listening" || acquisition.isUpgrading || acquisition.token(key) !== token;
    if (isOutdated()) return;
    if (!isExclusive() && !this.#findsRevocations) {
      // Use LOCK.CHECK, although it cannot reveal a missed revocation, because LOCK.INFO could list thousands of
      // holders.
      const { reply } = await requester.send("inspecting", ["LOCK.CHECK", key, String(token)]);
      if (readNumber("LOCK.CHECK", reply) === 0 && !isOutdated()) lost("not-holder", "");
      return;
    }
    const info = await requester.info(key);
    if (isOutdated()) return;
    const holder = info?.holders.find((each) => each.token === token);
    if (holder !== undefined) {
      const notice = info?.revoke;
      if (notice && notice.agoMs <= holder.sinceMs && (notice.tokens?.includes(token) ?? true))
        revoked(key, notice.reason);
      return;
    }
    const brokenAgoMs = info?.lastBreak?.agoMs ?? Infinity;
    if (brokenAgoMs <= clock.nowMs() - this.#startMs) lost("broken", info?.lastBreak?.reason ?? "");
    else lost("not-holder", "");
  }
}
