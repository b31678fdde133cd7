/**
 * Checks that a library's locks are visible, can be broken, and have increasing fencing tokens.
 *
 * The library's program goes through two phases, and reports on standard output:
 *
 * 1. One worker takes a lock for ten minutes and prints `holding KEY OWNER`. A second worker waits for that lock, and
 *    prints `granted` once the test has broken it.
 * 2. Workers contend for one lock while leaders are killed, for at least 1,000 grants and 15 seconds. A worker prints
 *    `token N` while it holds the lock, or `shared token N` if others may hold it too.
 */
import * as assert from "uvu/assert";
import type { ManagedProcess } from "../support/managed-process.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import type { LibraryRun } from "./library.ts";
import { until } from "./support.ts";

const GRANTS_MIN = 1_000;
/** Far shorter than the lease of the broken lock, so a waiter that sleeps until its end fails the test. */
const PATIENCE_MS = 60_000;

/** Returns the fencing test of a library. `kind` names the kind of lock, if the library has several. */
export function fencing(
  run: Pick<LibraryRun, "library" | "version" | "mode" | "command">,
  kind = "lock",
): LibraryRun {
  return {
    ...run,
    what: `fencing tokens of its ${kind}`,
    leadersDie: true,
    prelude: listAndBreak,
    passed: countGrants,
  };
}

async function listAndBreak(cluster: PaxlockCluster, program: ManagedProcess): Promise<void> {
  const printed = async (pattern: RegExp): Promise<string[]> => {
    await until(
      "the program reports progress",
      () => pattern.test(program.stdout) || program.exit !== null,
      PATIENCE_MS,
    );
    assert.match(program.stdout, pattern, program.describe());
    return pattern.exec(program.stdout) ?? [];
  };
  const paxlock = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await runPaxlock([
      ...args,
      "--port",
      String(cluster.clientPort(2)),
    ]);
    assert.is(code, 0, stderr);
    return stdout;
  };
  const [, key = "", owner] = await printed(/^holding (\S+) (\S+)\n/m);

  const listed = (await paxlock("locks", "--json"))
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as { key: string; holders: { owner: string }[] });
  assert.equal(
    listed.map((lock) => [lock.key, ...lock.holders.map((holder) => holder.owner)]),
    [[key, owner]],
  );
  assert.not.match(program.stdout, /^granted$/m);
  await paxlock("break", key, "--yes");
  await printed(/^granted$/m);
}

/** An exclusive token must exceed all earlier ones. Shared holders print in any order, but after the last writer. */
function countGrants(output: string): number {
  const seen = new Set<bigint>();
  let highest = 0n;
  let lastExclusive = 0n;
  for (const [, shared, digits = ""] of output.matchAll(/^(shared )?token (\d+)$/gm)) {
    const token = BigInt(digits);
    const floor = shared === undefined ? highest : lastExclusive;
    assert.ok(token > floor && !seen.has(token), `token ${token} was granted after ${floor}`);
    seen.add(token);
    if (token > highest) highest = token;
    if (shared === undefined) lastExclusive = token;
  }
  assert.ok(seen.size >= GRANTS_MIN, `only ${seen.size} grants had a token`);
  return seen.size;
}
