/**
 * `paxlock break KEY`: asks for confirmation, then forcibly releases a lock.
 *
 * Exits with 0 if the lock was broken, and with 1 if the lock was free or has changed hands, or the user declined.
 */
import type { Client } from "../client/client.ts";
import { RefusedError } from "../client/errors.ts";
import type { InterveneOptions } from "../client/intervene.ts";
import type { LockInfo } from "../client/replies.ts";
import { quote } from "../config/values.ts";
import { withClient } from "./cluster-client.ts";
import { complain, EXIT, UsageError } from "./complain.ts";
import { confirm } from "./confirm.ts";
import { fetchLock } from "./lock-info.ts";
import { infoText } from "./locks-text.ts";
import { BREAK_COMMAND } from "./own-commands.ts";
import { splitOptions } from "./own-options.ts";

export async function breakLock(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, BREAK_COMMAND);
  const [key = ""] = split.operands;
  const asks = !split.own.has("yes");
  await withClient(split, "paxlock-break", async (client) => {
    if (asks && !process.stdin.isTTY) {
      throw new UsageError(
        "cannot ask for confirmation without a terminal; add --yes to break the lock",
      );
    }
    const target = asks ? await confirmedTarget(client, key) : await presentTarget(client, key);
    if (target === null) return;
    const count = await client.break(key, { ...target, reason: split.own.get("reason") ?? "" });
    if (count > 0) process.stdout.write(`${quote(key)} was taken from ${holders(count)}.\n`);
    else if (target.token === undefined) complain(`nobody holds ${quote(key)}`, EXIT.failed);
    else complain(`${quote(key)} was not broken, because its holder has changed`, EXIT.failed);
  });
}

/** Names the oldest holder, so that the break cannot hit a later one. Reports a free lock, and returns null for it. */
function targetOf(key: string, lock: LockInfo | null): InterveneOptions | null {
  const token = lock?.holders[0]?.token;
  if (token !== undefined) return { token };
  complain(`nobody holds ${quote(key)}`, EXIT.failed);
  return null;
}

async function presentTarget(client: Client, key: string): Promise<InterveneOptions | null> {
  try {
    return targetOf(key, await client.info(key));
  } catch (thrown) {
    // A user may have permission to break a lock, but not to inspect it.
    if (thrown instanceof RefusedError && thrown.serverCode === "NOPERM") return {};
    throw thrown;
  }
}

/** Prints the lock's holders and asks for confirmation. */
async function confirmedTarget(client: Client, key: string): Promise<InterveneOptions | null> {
  const lock = await fetchLock(client, key);
  const target = targetOf(key, lock);
  if (lock === null || target === null) return null;
  process.stdout.write(infoText(key, lock));
  const question =
    "\nA holder may keep working as if it still had the lock. Take it from " +
    `${holders(lock.holders.length)}?`;
  if (await confirm(question)) return target;
  complain("the lock was not broken", EXIT.failed);
  return null;
}

function holders(count: number): string {
  return count === 1 ? "its holder" : `its ${count} holders`;
}
