/** Checks in the state machines that a key's fencing token is above the token floor, and increases with each grant. */
import { TOKEN_EPOCH_MAX } from "../../../src/base/limits.ts";
import { OK } from "../../../src/base/reply.ts";
import { formatToken } from "../../../src/machine/locks/format-token.ts";
import { ORIGIN_COUNTER } from "../../../src/machine/restore/clock-floor.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";
import { SHARED_VALUE } from "./places.ts";

const LOWEST_FLOOR = BigInt(formatToken(TOKEN_EPOCH_MAX, ORIGIN_COUNTER));

export class TokensRise implements Checker {
  readonly name = "tokens rise";
  readonly #applied: number[];
  readonly #grants = new Map<string, { readonly owner: string; readonly token: bigint }>();

  constructor(groups: number) {
    this.#applied = Array.from({ length: groups }, () => 0);
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied") return;
    const { group, index, entry, replies, machine } = step;
    // Replicas are equal, so check an entry only on the first replica that applies it.
    if (index <= (this.#applied[group] ?? 0)) return;
    this.#applied[group] = index;
    const granted = new Map<string, string>();
    for (const [position, operation] of entry.operations.entries()) {
      if (operation.kind === "set" && operation.when === "nx" && replies[position] === OK) {
        granted.set(operation.key, operation.value);
      }
    }
    for (const [key, owner] of granted) {
      const context = { nowMs: machine.nowMs, wallMs: entry.wallMs };
      // Skip a lock that was released or moved in this entry, and a duplicate whose grant has ended.
      if (machine.read({ kind: "get", db: 0, key }, context) !== owner) continue;
      const reply = machine.read({ kind: "lock-token", db: 0, key }, context);
      if (typeof reply !== "string") {
        throw new Violation(this.name, `${key} is held without a token`);
      }
      this.#granted(key, owner, BigInt(reply));
    }
  }

  #granted(key: string, owner: string, token: bigint): void {
    if (token <= LOWEST_FLOOR)
      throw new Violation(this.name, `the token ${token} of ${key} is below the floor [R5]`);
    const before = this.#grants.get(key);
    // Only the shared value can be granted twice.
    const isRepeat = before?.owner === owner && (owner !== SHARED_VALUE || token === before.token);
    if (before !== undefined && (isRepeat ? token !== before.token : token <= before.token)) {
      throw new Violation(this.name, `the token of ${key} goes from ${before.token} to ${token}`);
    }
    this.#grants.set(key, { owner, token });
  }
}
