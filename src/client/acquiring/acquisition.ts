/**
 * The identity of one `acquire()` call, from its first attempt to its release.
 *
 * Every attempt to acquire, renew, change or release the lock carries the acquisition's ID and the next number. The
 * server rejects an attempt that arrives after one with a higher number, and counts an ID only once, so any request can
 * be retried on any node.
 */
import { FAILOVER_ID_PREFIX } from "../../base/identity/failover-id.ts";
import { classify } from "../requests/failures.ts";
import type { AcquireSettings } from "../options.ts";
import type { Command } from "../requests/attempts.ts";
import type { Tools } from "../tools.ts";

export class Acquisition {
  /** Replaced only for a release after the client has disconnected. */
  tools: Tools;
  readonly keys: readonly string[];
  readonly owner: string;
  readonly settings: AcquireSettings;
  /** True if the keys are acquired with LOCK.ACQUIREALL. */
  readonly together: boolean;
  /** The fencing tokens, in the order of the keys. Empty until the lock is granted. */
  tokens: readonly bigint[] = [];
  /** The token of the shared hold that the last upgrade has suspended, until the downgrade. */
  suspendedToken: bigint | null = null;
  /** True while an upgrade may have given the owner a token that is not in {@link tokens}. */
  isUpgrading = false;
  /** The number of attempts that are in flight, or that failed but may still take effect. */
  unanswered = 0;
  /** The number of attempts that have failed but may have taken effect. It never decreases. */
  doubts = 0;
  #id = "";
  /** The last sequence number that was sent for each key. */
  readonly #numbers = new Map<string, number>();

  constructor(tools: Tools, keys: readonly string[], settings: AcquireSettings, together: boolean) {
    this.tools = tools;
    this.keys = keys;
    this.owner = settings.owner;
    this.settings = settings;
    this.together = together;
  }

  token(key: string): bigint {
    return this.tokens[this.keys.indexOf(key)] ?? 0n;
  }

  /** Returns the key's fencing token, or null while a pending request may have received an unknown token. */
  knownToken(key: string): bigint | null {
    return this.tokens.length === 0 || this.isUpgrading ? null : this.token(key);
  }

  /**
   * Starts again with a new ID. Call it only if no attempt can have left anything behind. The server has then forgotten
   * the old ID, and would have to keep a record if the numbers continued.
   */
  restart(): void {
    this.#numbers.clear();
  }

  /** Returns a command that numbers each attempt. */
  command(keys: readonly string[], args: readonly string[]): Command {
    return (call) => this.#counted(call([...args, ...this.#nextNumber(keys)]));
  }

  #nextNumber(keys: readonly string[]): readonly string[] {
    if (this.#numbers.size === 0) {
      const { settings, randomId } = this.tools;
      const prefix = settings.endpoints.length > 1 ? FAILOVER_ID_PREFIX : "";
      // The prefix replaces random digits, to keep the ID short: it is stored with every lock. 92 random bits remain.
      this.#id = prefix + randomId().slice(prefix.length);
    }
    const number = 1 + keys.reduce((max, key) => Math.max(max, this.#numbers.get(key) ?? 0), 0);
    for (const key of keys) this.#numbers.set(key, number);
    return ["SEQ", this.#id, String(number)];
  }

  async #counted<T>(attempt: Promise<T>): Promise<T> {
    this.unanswered += 1;
    try {
      const reply = await attempt;
      this.unanswered -= 1;
      return reply;
    } catch (thrown) {
      if (classify(thrown).mayHaveRun) this.doubts += 1;
      else this.unanswered -= 1;
      throw thrown;
    }
  }
}
