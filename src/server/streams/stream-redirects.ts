/**
 * Tracks a stream's _redirects_: logins, SELECT and MULTI, which change how the later commands run. If one node accepts a
 * redirect and another rejects it, the later commands could run twice, under different names or in different databases
 * [S1]. They therefore wait behind a barrier, or are refused if they may already have run on an earlier node [S10].
 */
import { isValidSelect } from "../../commands/redis/connection.ts";
import type { Command } from "../../commands/table.ts";
import { hasTrait } from "../../commands/traits.ts";
import type { Connection } from "../connection.ts";

export function isRedirect(command: Command | null): boolean {
  return command !== null && hasTrait(command.spec, "redirects");
}

export class StreamRedirects {
  /** True if the open transaction includes a redirect, so that its EXEC needs a barrier. */
  isQueued = false;
  /** The commands up to here are refused, because they follow a rejection that an earlier node may not have given. */
  refusedThrough = 0;
  /** New commands are refused too until the agent has the replies up to here, which a later node could give differently. */
  #rejectedThrough = 0;

  /** Call this for a setting. MULTI and a valid SELECT are too frequent in pipelines to cost a round trip, and are rarely rejected. */
  needsBarrier(command: Command | null, args: readonly string[], { session }: Connection): boolean {
    if (command?.spec.name === "exec") return this.isQueued;
    if (command?.spec.name === "select") return !isValidSelect(args, session);
    return command?.spec.name !== "multi" && isRedirect(command);
  }

  /** Records that the command that ends at `offset` was rejected without a barrier behind it. */
  rejected(offset: number): void {
    this.#rejectedThrough = Math.max(this.#rejectedThrough, offset);
  }

  /** True if an agent that has the replies up to `delivered` still lacks such a rejection. */
  hasUndeliveredRejection(delivered: number): boolean {
    return delivered < this.#rejectedThrough;
  }
}
