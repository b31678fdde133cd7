/**
 * `paxlock break KEY`: asks for confirmation, then forcibly releases a lock.
 *
 * Exits with 0 if the lock was broken, and with 1 if the lock was free or has changed hands, or the user declined.
 */
import type { Client } from "../../client/client.ts";
import { RefusedError } from "../../client/errors.ts";
import type { InterveneOptions } from "../../client/intervene.ts";
import type { LockInfo } from "../../client/requests/replies.ts";
import { OTHER_HOLDERS } from "../../commands/error-replies.ts";
import { quote } from "../../config/values.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { withClient } from "../connection/lock-client.ts";
import { complain, EXIT, UsageError } from "../output/complain.ts";
import { confirm } from "../output/confirm.ts";
import { fetchLock } from "./lock-info.ts";
import { infoText, plural, type ShownLock } from "./locks-text.ts";
import type { Namespaces } from "./namespaces.ts";
import { notesText, searchKey } from "./other-namespaces.ts";
import { BREAK_COMMAND } from "../commands/break.ts";
import { splitOptions } from "../own-options.ts";

export async function breakLock(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, BREAK_COMMAND);
  const [key = ""] = split.operands;
  const asks = !split.own.has("yes");
  const token = split.own.get("token");
  if (token !== undefined && !/^[1-9]\d{0,18}$/.test(token))
    throw new UsageError("--token must be a fencing token, as paxlock info prints it");
  await withClient(split, "paxlock-break", async (client, namespaces) => {
    if (asks && !process.stdin.isTTY) {
      throw new UsageError(
        "cannot ask for confirmation without a terminal; add --yes to break the lock",
      );
    }
    const lock = asks ? withHolder(await fetchLock(client, key), token) : null;
    const holds = async () => (asks ? targetsOf(lock) : presentTargets(client, key));
    const targets = token === undefined ? await holds() : [{ token: BigInt(token) }];
    const coverage = await searchKey(namespaces, key);
    process.stderr.write(notesText(coverage));
    const name = quote(key) + coverage.where;
    if (lock !== null && targets.length > 0 && !(await isConfirmed(lock, coverage.where))) {
      complain("the lock was not broken", EXIT.failed);
      return;
    }
    const sharers = token === undefined ? 0 : await sharersOf(namespaces, key, token);
    if (sharers > 0) {
      complain(
        `${name} was not broken, because ${plural(sharers, "other holder")} would lose it too; finish the upgrade of the cluster, or omit --token to break every hold`,
        EXIT.failed,
      );
      return;
    }
    const reason = split.own.get("reason") ?? "";
    const count = await breakEach(client, key, { targets, reason, isAll: token === undefined });
    if (count > 0) process.stdout.write(`${name} was taken from ${holders(count)}.\n`);
    else if (targets[0]?.token === undefined) complain(`nobody holds ${name}`, EXIT.failed);
    else complain(`${name} was not broken, because its holder has changed`, EXIT.failed);
  });
}

/** Keeps only the holder with this token, if one is given. Returns null if it has gone. */
function withHolder(lock: ShownLock | null, token: string | undefined): ShownLock | null {
  if (lock === null || token === undefined) return lock;
  const found = lock.holders.filter((holder) => String(holder.token) === token);
  return found.length === 0 ? null : { ...lock, holders: found };
}

/** Returns the number of broken holds. `isAll` means that the targets are all holders of the lock. */
async function breakEach(
  client: Client,
  key: string,
  { targets, reason, isAll }: { targets: InterveneOptions[]; reason: string; isAll: boolean },
): Promise<number> {
  let count = 0;
  try {
    for (const target of targets) count += await client.break(key, { ...target, reason });
  } catch (thrown) {
    const isTooEarly =
      thrown instanceof RefusedError && thrown.message.includes(OTHER_HOLDERS.text);
    if (!isAll || !isTooEarly) throw thrown;
    count += await client.break(key, { reason });
  }
  return count;
}

/** Counts the other holders that a break with this token would remove at a node of the previous release. */
async function sharersOf(namespaces: Namespaces, key: string, token: string): Promise<number> {
  if (((await namespaces.featureLevel()) ?? Infinity) >= FEATURES.breakOneHold) return 0;
  const { holders: all = [] } = (await namespaces.client(namespaces.selected).info(key)) ?? {};
  if (all.length < 2 || !all.some((holder) => String(holder.token) === token)) return 0;
  // Only the statistics tell whether the holders are independent fields of a hash.
  return (await namespaces.contention(key))?.holder?.sharers ?? all.length - 1;
}

/** Names the holders, oldest first, so that the break cannot hit a later one. */
function targetsOf(lock: LockInfo | null): InterveneOptions[] {
  return lock?.holders.map(({ token }) => ({ token })) ?? [];
}

async function presentTargets(client: Client, key: string): Promise<InterveneOptions[]> {
  try {
    return targetsOf(await client.info(key));
  } catch (thrown) {
    // A user may have permission to break a lock, but not to inspect it.
    if (thrown instanceof RefusedError && thrown.serverCode === "NOPERM") return [{}];
    throw thrown;
  }
}

/** Prints the lock's holders and asks for confirmation. */
async function isConfirmed(lock: ShownLock, where: string): Promise<boolean> {
  process.stdout.write(infoText(lock.key, lock, where));
  const question =
    "\nA holder may keep working as if it still had the lock. Take it from " +
    `${holders(lock.holders.length)}?`;
  return confirm(question);
}

function holders(count: number): string {
  return count === 1 ? "its holder" : `its ${count} holders`;
}
