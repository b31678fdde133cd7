/** Upgrades and downgrades a held lock, one change at a time. */
import { acquireCommand } from "../acquiring/acquire-command.ts";
import type { Acquisition } from "../acquiring/acquisition.ts";
import { RefusedError } from "../errors.ts";
import type { HoldWatch } from "./hold-watch.ts";
import type { Lease } from "./lease.ts";
import { LockRequest } from "../acquiring/lock-request.ts";
import { oneAtATime } from "../one-at-a-time.ts";
import { whole, type AcquireSettings, type LockMode } from "../options.ts";
import { readGrant, readNumber } from "../requests/replies.ts";
import type { RequestOptions } from "../requests/requester.ts";
import { LinkedAbort, unlessAborted, whenAborted } from "../signals.ts";
import { withdraw } from "../acquiring/withdraw.ts";

/** The options of `lock.upgrade()`. */
export interface UpgradeOptions {
  /** How long to wait for the other readers to release the lock, in ms. `Infinity` is allowed. @default 0 */
  readonly waitMs?: number;
  /** Cancels the wait. The promise then rejects with the signal's reason, and the lock stays shared. */
  readonly signal?: AbortSignal;
}

interface Hold {
  readonly lease: Lease;
  readonly watch: HoldWatch;
  /** Aborted when the lock is lost or released. */
  readonly ended: AbortSignal;
}

export class ModeChanges {
  /** The mode that the program may rely on. */
  mode: LockMode;
  readonly #acquisition: Acquisition;
  readonly #key: string;
  readonly #hold: Hold;
  readonly #serially = oneAtATime();

  constructor(acquisition: Acquisition, hold: Hold) {
    this.mode = acquisition.settings.mode;
    this.#acquisition = acquisition;
    this.#key = acquisition.keys[0] ?? "";
    this.#hold = hold;
  }

  async upgrade({ waitMs = 0, signal }: UpgradeOptions): Promise<void> {
    if (waitMs !== Infinity) whole("waitMs", waitMs, { min: 0 });
    const stop = new LinkedAbort(signal, this.#hold.ended);
    const change = this.#change("exclusive", stop.signal, async () =>
      this.#upgrade({ ...this.#settings("exclusive"), waitMs, signal: stop.signal }),
    );
    await unlessAborted(change, stop.signal).finally(() => stop.unlink());
  }

  async downgrade(): Promise<void> {
    const { ended, lease } = this.#hold;
    await this.#change("shared", ended, async () => {
      await lease.duringModeChange(async () => this.#downgrade({ signal: ended }));
    });
  }

  /** Resolves when all changes so far have ended, and have queued their cleanups. */
  async settled(): Promise<void> {
    await this.#serially(async () => Promise.resolve());
  }

  async #change(to: LockMode, signal: AbortSignal, change: () => Promise<void>): Promise<void> {
    await this.#serially(async () => {
      this.#hold.lease.throwIfLost();
      signal.throwIfAborted();
      if (typeof this.mode !== "string") {
        throw new TypeError("permits cannot change mode; release them and acquire the lock again");
      }
      if (this.#acquisition.settings.bind) {
        throw new TypeError(
          "a bound lock cannot change mode; acquire it without bind to allow that",
        );
      }
      if (this.mode === to) return;
      await this.#acquisition.tools.ledger.enter(this.#acquisition, signal);
      await change();
    });
  }

  async #upgrade(settings: AcquireSettings): Promise<void> {
    const acquisition = this.#acquisition;
    const { lease, watch } = this.#hold;
    const verify = async (): Promise<void> => {
      await this.#verify({ signal: settings.signal });
      settings.signal?.throwIfAborted();
    };
    const request = new LockRequest(acquisition, settings, verify);
    const { ledger } = acquisition.tools;
    const { isUpgrading: wasUpgrading, owner } = acquisition;
    // Leave out the owner's requests that are still in flight, because they may yet join the exclusive hold.
    const usersBefore = ledger
      .users(owner, this.#key)
      .filter((user) => user === acquisition || user.knownToken(this.#key) !== null);
    const undo = async (): Promise<void> => {
      // A concurrent request of the owner may have joined the exclusive hold, and its release would free the lock.
      const users = ledger.users(owner, this.#key);
      if (users.some((user) => !usersBefore.includes(user))) lease.lose("not-holder");
      await this.#undo(request);
    };
    acquisition.isUpgrading = true;
    watch.listen();
    const upgrade = lease
      .duringModeChange(async () => {
        // Until it is verified, the upgrade may fall back to the shared hold, which keeps its old lease.
        const granted = await request.run();
        const startLease = lease.replaceLater(granted);
        // If the shared hold was broken during the wait, another writer may have held the lock since.
        await verify();
        startLease();
        lease.throwIfLost();
        this.mode = "exclusive";
        this.#adopt(granted.tokens);
      })
      .catch((thrown: unknown) => {
        if (request.openAttempts === 0) acquisition.isUpgrading = wasUpgrading;
        else void ledger.cleanUp(acquisition, undo);
        throw thrown;
      });
    // The caller continues as soon as the signal is aborted, so its next request must already wait for the cleanup.
    const unlisten = whenAborted(settings.signal, () => {
      void ledger.cleanUp(acquisition, async () => upgrade);
    });
    await upgrade.finally(() => {
      unlisten();
      // Events are not checked during an upgrade.
      watch.look();
    });
  }

  /** Cancels a failed upgrade, or returns to the shared mode if it was granted. */
  async #undo(request: LockRequest): Promise<void> {
    const acquisition = this.#acquisition;
    await request.lastAttempt;
    await withdraw(acquisition);
    acquisition.isUpgrading = false;
    this.#hold.watch.look();
  }

  async #downgrade(options: RequestOptions): Promise<void> {
    const acquisition = this.#acquisition;
    const { tools, keys, doubts } = acquisition;
    const { lease } = this.#hold;
    const before = this.mode;
    // Readers may be admitted as soon as the request is sent.
    this.mode = "shared";
    try {
      const command = acquireCommand(acquisition, this.#settings("shared"));
      const answer = await tools.requester.send("acquiring", command, { ...options, keys });
      const grant = readGrant("LOCK.ACQUIRE", answer.reply);
      if (grant?.tokens[0] === acquisition.token(this.#key)) {
        acquisition.suspendedToken = null;
        lease.replace({ sentMs: answer.sentMs, remainingMs: grant.remainingMs });
        return;
      }
      lease.lose("not-holder");
    } catch (thrown) {
      const hadNoEffect = thrown instanceof RefusedError && acquisition.doubts === doubts;
      if (hadNoEffect) this.mode = before;
      throw thrown;
    }
    lease.throwIfLost();
  }

  #adopt(tokens: readonly bigint[]): void {
    const acquisition = this.#acquisition;
    const old = acquisition.token(this.#key);
    // After a downgrade that never arrived, the server still has the exclusive hold, with the same token.
    if (tokens[0] !== old) acquisition.suspendedToken = old;
    acquisition.tokens = tokens;
    acquisition.isUpgrading = false;
  }

  /** Reports the loss and throws unless the current token is valid. A true upgrade keeps the shared token valid. */
  async #verify(options: RequestOptions = {}): Promise<void> {
    if (!(await this.#isValid(options))) this.#hold.lease.lose("not-holder");
    this.#hold.lease.throwIfLost();
  }

  async #isValid(options: RequestOptions): Promise<boolean> {
    const args = ["LOCK.CHECK", this.#key, String(this.#acquisition.token(this.#key))];
    const { reply } = await this.#acquisition.tools.requester.send("inspecting", args, options);
    return readNumber("LOCK.CHECK", reply) === 1;
  }

  #settings(mode: LockMode): AcquireSettings {
    // A mode change must not count as another hold.
    const change = { mode, reentrant: false, waitMs: 0, signal: undefined };
    return { ...this.#acquisition.settings, ...change, ttlMs: this.#hold.lease.ttlMs };
  }
}
