/**
 * Compares all groups with their reference models (twins) in one place, because tokens and tickets move with
 * their locks. Two groups may issue the same token for different keys, so a token's identity includes its
 * issuer.
 */
import type { GroupId } from "../../../src/base/ids.ts";
import { ticketId } from "../../../src/machine/locks/tickets/ticket-id.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { Comparison } from "../../twin/lock-comparison.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";

export class GroupComparison extends Comparison {
  /** The group whose entry is compared. */
  group: GroupId = 0;
  /** The group that issued each token, indexed by the token's number in the twins. */
  readonly #issuers: GroupId[] = [];

  /** To be called when the twin of {@link group} may have issued tokens. */
  noteTokens({ state }: LockMachineTwin): void {
    while (this.#issuers.length <= state.tokens) this.#issuers.push(this.group);
  }

  override token(actual: string, expected: number, where: string): void {
    super.token(this.#nameOf(actual, expected), expected, where);
  }

  override ticket(actual: string, expected: number, where: string): void {
    super.ticket(String(ticketId(this.group, Number(actual))), expected, where);
  }

  /** Translates the tokens and tickets in a log operation into those of the twin. */
  forTwin(operation: Operation, twin: LockMachineTwin): Operation {
    if ("ticket" in operation) {
      const ticket = ticketId(this.group, operation.ticket);
      return this.translate({ ...operation, ticket }, "twin");
    }
    if (!("token" in operation) || !operation.token) return operation;
    const holders = twin.find(operation.db, operation.key)?.holders ?? [];
    for (const { token } of holders.flatMap((one) => [one, one.reader ?? one])) {
      const own = this.translate(
        { ...operation, token: this.#nameOf(operation.token, token) },
        "twin",
      );
      if ("token" in own && own.token === String(token)) return own;
    }
    // No holder has this token. Without an issuer in its name, it matches no known token.
    return this.translate(operation, "twin");
  }

  #nameOf(actual: string, expected: number): string {
    return `${actual} of group ${this.#issuers[expected] ?? this.group}`;
  }
}
