/** The two moves. `README.md` explains why each step may be the last. */
import { groupBy } from "../../base/collections/group-by.ts";
import type { Millis } from "../../base/ids.ts";
import type { KeyRecord, RelayReport } from "../../base/migration.ts";
import { printable } from "../assess/report.ts";
import { textOf, type Redis } from "../import/redis.ts";
import { keyCount, keyText } from "../import/report.ts";
import { CommandFailed } from "../output/complain.ts";
import {
  fenceObjections,
  findGaps,
  findOpenings,
  lowerFence,
  raiseFence,
  withGaps,
  type Gap,
} from "./fence.ts";
import { deleteKeys, Mirror, writeKeys } from "./records.ts";
import { agentsText, Relays } from "./relays.ts";
import { agree, loginFor, print, relayedUsers, type Run } from "./run.ts";
import { deniedKeys, directClients, foreignKeys } from "./strays.ts";

/** Every lease outlasts the longest pause by this much, so that a delayed renewal is still in time. */
const GRACE_MS: Millis = 3_000;

export async function moveToPaxlock(run: Run): Promise<void> {
  const { tenant, source, state, options } = run;
  if (state.phase === "paxlock") return void (await keepInPaxlock(run));
  if (state.phase === "restored")
    throw new CommandFailed("after a restore, first run paxlock migrate back");
  const users = await relayedUsers(tenant);
  const gaps = await findGaps(source);
  const objections = [...(await fenceObjections(source, gaps)), ...(await deniedKeys(source))];
  if (options.watchMs > 0) {
    print(
      `Watching Redis for ${options.watchMs / 1_000} s, to find clients that bypass the relay.`,
    );
    objections.push(...(await directClients(source, options.watchMs)));
  }
  const mirror = await Mirror.read(source);
  objections.push(...mirror.problems, ...foreignKeys(source, mirror.keys));
  const steps = [
    ...(await fenceSteps(run, gaps)),
    `Pause the agents, and move about ${keyCount(mirror.keys.length)} to Paxlock.`,
  ];
  if (!(await agree(run, steps, objections))) return;

  const [relays, login] = [await Relays.listen(tenant), loginFor(state.plan, tenant)];
  const answered = await relays.tested(
    await tenant.claim("redis", { plan: withGaps(state.plan, gaps) }),
  );
  requireSameRedis(run, answered);
  await source.stopOtherCommands();
  // The relays use these users only if the move returns.
  await source.admit(login, users);
  await raiseFence(source, gaps);
  await tenant.clear();
  const floorMs = options.pauseMs + GRACE_MS;
  await mirror.update();
  await mirror.protect(floorMs);
  await mirror.update();

  const startMs = performance.now();
  const step = await tenant.set("leaving-redis", { login, patienceMs: options.pauseMs });
  await relays.paused(step, options.pauseMs / 2);
  await source.shutOutRelays(login);
  await mirror.update();
  const records = await mirror.records(floorMs);
  await Promise.all([source.requireSameRoles(), tenant.load(records)]);
  await source.save();
  await tenant.set("paxlock", { login: "" });
  printMoved(records.length, "Paxlock", startMs, answered.length);
  await mirror.stop();
  await tidyInPaxlock(run);
}

export async function moveToRedis(run: Run): Promise<void> {
  const { tenant, source, state, options } = run;
  if (state.phase !== "paxlock") return keepInRedis(run);
  const users = await relayedUsers(tenant);
  let count = 0;
  for await (const records of tenant.dump()) count += movable(run, records).length;
  const steps = [
    `Pause the agents, and move about ${keyCount(count)} to Redis.`,
    ...unfenceSteps(run),
  ];
  if (!(await agree(run, steps, []))) return;

  const stale = await Mirror.read(source);
  const [relays, redis] = [await Relays.listen(tenant), await source.connect()];
  redis.keepAlive();
  const login = loginFor(state.plan, tenant);
  await tenant.claim("paxlock", { login: "" });
  await source.stopOtherCommands();
  await source.admit(login, users);
  const answered = await relays.tested(await tenant.set("paxlock", { login }));
  requireReturnable(answered);
  requireSameRedis(run, answered);
  await stale.update();
  await stale.stop();
  await deleteKeys(redis, stale.keys);
  const openings = await findOpenings(source, state.plan);
  const replicas = (await redis.replicas()).length;

  const [startMs, floorMs] = [performance.now(), options.pauseMs + GRACE_MS];
  const leftMs = (): Millis => Math.max(1, startMs + options.pauseMs - performance.now());
  await relays.paused(
    await tenant.set("draining", { patienceMs: leftMs(), floorMs }),
    leftMs() / 2,
  );
  await tenant.set("leaving-paxlock", { patienceMs: leftMs(), floorMs });
  const writes: Promise<void>[] = [];
  count = 0;
  for await (const all of tenant.dump()) {
    const records = movable(run, all);
    count += records.length;
    writes.push(writeKeys(redis, records));
    writes.at(-1)?.catch(() => undefined);
  }
  await Promise.all(writes);
  await Promise.all([requireReplicated(redis, replicas, leftMs()), source.requireSameRoles()]);
  await source.save(openings);
  await tenant.set("redis");
  printMoved(count, "Redis", startMs, answered.length);
  await tidyInRedis(run, login);
}

/** Repeats the end of a move to Paxlock, and fences any user who has appeared since. Returns false after a dry run. */
export async function keepInPaxlock(run: Run, lastSteps: readonly string[] = []): Promise<boolean> {
  const { tenant, source, state } = run;
  const gaps = await findGaps(source);
  if (lastSteps.length === 0) print("The locks are in Paxlock already.");
  const steps = [...(await fenceSteps(run, gaps)), ...lastSteps];
  if (!(await agree(run, steps, await fenceObjections(source, gaps)))) return false;
  await tenant.claim("paxlock", { login: "", plan: withGaps(state.plan, gaps) });
  await source.stopOtherCommands();
  await raiseFence(source, gaps);
  await tidyInPaxlock(run);
  return true;
}

async function tidyInPaxlock({ tenant, source }: Run): Promise<void> {
  await source.deleteUsers((name) => name === source.plan.id);
  await tenant.set("paxlock", { isLast: true });
}

/** Repeats the end of a move to Redis. After a restore, it declares that Redis has the locks. */
async function keepInRedis(run: Run): Promise<void> {
  const { tenant, source, state } = run;
  const isRestored = state.phase === "restored";
  if (!isRestored) print("The locks are in Redis already.");
  const reopen =
    "Let the agents use the keys that Redis has now. Nothing is copied from the backup.";
  if (!(await agree(run, [...(isRestored ? [reopen] : []), ...unfenceSteps(run)], []))) return;
  const login = isRestored ? loginFor(state.plan, tenant) : state.login;
  if (isRestored) await source.admit(login, await relayedUsers(tenant));
  await tenant.claim("redis", { login });
  await source.stopOtherCommands();
  await tidyInRedis(run, login);
}

async function tidyInRedis({ tenant, source, state: { plan } }: Run, login: string): Promise<void> {
  await lowerFence(source, plan);
  await source.deleteUsers((name) => name === plan.id || name.startsWith(login));
  await tenant.clear();
  await tenant.set("redis", { plan: { ...plan, fenced: [] }, isLast: true });
}

async function fenceSteps({ source }: Run, gaps: readonly Gap[]): Promise<string[]> {
  const sorts = /^cmdstat_sort/m.test(textOf(await source.master.call("INFO", "commandstats")));
  const steps = [...groupBy(gaps, ({ user }) => user.name)].map(([name, all]) => {
    const [{ user, fenced }] = all as [Gap];
    const patterns = `${printable(user.patterns.slice(0, 3).join(" "))}${user.patterns.length > 3 ? " …" : ""}`;
    const servers = all.map(({ redis }) => redis.name).join(", ");
    const locks = source.plan.match.map(keyText).join(", ");
    return `Deny the user ${keyText(name)} the keys ${locks} and their companions on ${servers}: ${fenced.length} key patterns replace ${patterns}.`;
  });
  if (!sorts || steps.length === 0) return steps;
  return [
    ...steps,
    "These users lose SORT with BY or GET, which needs all keys. Some client uses SORT.",
  ];
}

function unfenceSteps({ state }: Run): string[] {
  const users = [...new Set(state.plan.fenced.map(([name]) => keyText(name)))];
  return users.length === 0
    ? []
    : [`Give the lock keys back to these users of Redis: ${users.join(", ")}.`];
}

function requireReturnable(relays: readonly RelayReport[]): void {
  const native = relays.filter(({ usesLockCommands }) => usesLockCommands);
  if (native.length > 0) {
    throw new CommandFailed(
      `an application uses LOCK.* commands, which Redis does not have. Once it no longer does, restart ${agentsText(native)}`,
    );
  }
  const failed = relays.filter(({ redis }) => redis === "");
  if (failed.length > 0)
    throw new CommandFailed(
      `${agentsText(failed)} cannot use Redis: ${printable(failed[0]?.problem ?? "")}`,
    );
}

/** A managed service may answer from several processes. */
function requireSameRedis({ source }: Run, relays: readonly RelayReport[]): void {
  const own = ["", source.info.get("run_id") ?? "unknown"];
  const others = relays.filter(({ redis }) => !own.includes(redis));
  if (others.length > 0 && !source.plan.isManaged)
    throw new CommandFailed(
      `${agentsText(others)} relay to another server than Redis ${source.master.name}`,
    );
}

/** Fails if the relay could not use one of the keys in Redis. */
function movable({ source: { keys } }: Run, records: readonly KeyRecord[]): KeyRecord[] {
  const wanted = records.filter(({ key }) => !keys.isShared(key));
  const stray = wanted.find(({ key }) => !keys.has(key));
  if (stray === undefined) return wanted;
  throw new CommandFailed(
    `the tenant has the key ${keyText(stray.key)}, which the migration's patterns do not include, so the relay could not use it in Redis`,
  );
}

/** A failover of Redis right after the move must not lose the copy. */
async function requireReplicated(redis: Redis, replicas: number, limitMs: Millis): Promise<void> {
  const reached = await redis.require("WAIT", String(replicas), String(Math.ceil(limitMs)));
  if (Number(reached) < replicas)
    throw new CommandFailed(`a replica of Redis ${redis.name} has not confirmed the copy in time`);
}

function printMoved(count: number, side: string, startMs: Millis, relays: number): void {
  const pauseMs = Math.round(performance.now() - startMs);
  print(`Paused ${relays === 1 ? "1 agent" : `${relays} agents`}.`);
  print(`Moved ${keyCount(count)} to ${side}. The pause lasted ${pauseMs} ms.`);
}
