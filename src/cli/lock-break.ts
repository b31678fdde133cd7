/**
 * `paxlock break KEY`: asks for confirmation, then forcibly releases a lock.
 *
 * Exits with 0 if the lock was broken, and with 1 if the lock was free or the user declined.
 */
import type { Client } from "../client/client.ts";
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
  await withClient(split, "paxlock-break", async (client) => {
    if (!split.own.has("yes")) {
      if (!process.stdin.isTTY) {
        throw new UsageError(
          "cannot ask for confirmation without a terminal; add --yes to break the lock",
        );
      }
      if (!(await confirmed(client, key))) return;
    }
    const count = await client.break(key, { reason: split.own.get("reason") ?? "" });
    if (count === 0) complain(`nobody holds ${quote(key)}`, EXIT.failed);
    else process.stdout.write(`${quote(key)} was taken from ${holders(count)}.\n`);
  });
}

/** Prints the lock's holders and asks for confirmation. */
async function confirmed(client: Client, key: string): Promise<boolean> {
  const lock = await fetchLock(client, key);
  if (lock === null || lock.holders.length === 0) {
    complain(`nobody holds ${quote(key)}`, EXIT.failed);
    return false;
  }
  process.stdout.write(infoText(key, lock));
  const question =
    "\nA holder may keep working as if it still had the lock. Take it from " +
    `${holders(lock.holders.length)}?`;
  if (await confirm(question)) return true;
  complain("the lock was not broken", EXIT.failed);
  return false;
}

function holders(count: number): string {
  return count === 1 ? "its holder" : `its ${count} holders`;
}
