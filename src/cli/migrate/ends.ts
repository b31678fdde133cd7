/** The first and the last action of a migration. */
import { keyCount, keyText } from "../import/report.ts";
import { scanKeys } from "../import/source-keys.ts";
import { CommandFailed } from "../output/complain.ts";
import { keepInPaxlock } from "./moves.ts";
import { deleteKeys } from "./records.ts";
import { Relays } from "./relays.ts";
import { agree, loginFor, print, relayedUsers, type Options, type Run } from "./run.ts";
import { usersOf, type Source } from "./source.ts";
import type { State, Tenant } from "./tenant.ts";

/** Closes the tenant, and lets its users into Redis. A repetition updates the patterns and the passwords. */
export async function prepare(run: Omit<Run, "state">): Promise<void> {
  const { tenant, source } = run;
  const [{ state }, { plan }] = [tenant, source];
  if (state !== null && state.phase !== "redis")
    throw new CommandFailed("a migration can be prepared only while the locks are in Redis");
  const users = await relayedUsers(tenant);
  const objections: string[] = [];
  if (plan.fenced.length > 0 && plan.match.join() !== state?.plan.match.join())
    objections.push(
      "an earlier move has left its fence. First remove it with paxlock migrate back.",
    );
  for (const name of await source.rivals())
    objections.push(
      `another tenant's migration has some of these keys, and an ACL applies to all databases. Its user ${name} lists them. Applications with the same patterns need one migration.`,
    );
  const steps = [
    ...(state === null ? [`Close the tenant ${tenant.name} in Paxlock.`] : []),
    `Let ${users.map(({ name }) => keyText(name)).join(", ")} use ${plan.match.map(keyText).join(", ")} and their companions in database ${plan.db} of Redis ${plan.address}, through the relay.`,
  ];
  if (!(await agree(run, steps, objections))) return;

  const isSameServer = (await source.isPrepared()) || plan.address === state?.plan.address;
  let login = state === null || plan.isManaged ? loginFor(plan, tenant) : state.login;
  if (state !== null && !(isSameServer && plan.db === state.plan.db)) {
    const relays = await Relays.listen(tenant);
    login = loginFor(plan, tenant);
    await tenant.claim("redis");
    if (plan.isManaged || (await relays.rollCall()).length > 0)
      throw new CommandFailed(
        `the agents relay to database ${state.plan.db} of Redis ${state.plan.address}; stop them before you change that`,
      );
  }
  await tenant.claim("redis", { login, plan });
  await source.stopOtherCommands();
  await source.admit(login, users);
  const wanted = source.relayRules(login, users);
  await source.deleteUsers((name) => name === plan.id || wanted.some(([one]) => one === name));
  await tenant.set("redis", { isLast: true });
  if (plan.isManaged) await requireManagedUsers(source, wanted);
  print(
    `The tenant ${tenant.name} is prepared. Give all its applications the agent's URL, and then run paxlock migrate move.`,
  );
}

async function requireManagedUsers(source: Source, wanted: readonly string[][]): Promise<void> {
  const present = await usersOf(source.master);
  const missing = wanted.filter(([name, ...rules]) => {
    const { patterns } = present.find((user) => user.name === name) ?? {};
    return (
      patterns?.toSorted().join(" ") !==
      rules
        .filter((rule) => rule.startsWith("~"))
        .sort()
        .join(" ")
    );
  });
  if (missing.length === 0) return;
  for (const [name = "", , ...rules] of missing)
    print(Buffer.from(`  ${name} ${rules.join(" ")}`, "latin1").toString());
  throw new CommandFailed(
    "create these users in Redis, each with the password of its application, and repeat this command",
  );
}

/** After a restore, the tenant keeps the keys of the backup. */
export async function finishWithoutRedis(
  tenant: Tenant,
  state: State,
  options: Options,
): Promise<void> {
  // No user of Redis has this login, so no relay can lock there while the tenant is being opened.
  const login = `${state.plan.id}-none-`;
  if (state.phase === "redis" && state.login !== login)
    throw new CommandFailed("the locks are in Redis");
  const steps = ["Open the tenant for good, with the keys that it has now. Redis is not changed."];
  if (state.phase !== "done" && !(await agree({ source: null, options }, steps, []))) return;
  if (state.phase === "restored" || state.phase === "redis") {
    await tenant.claim("redis", { login });
    await tenant.set("leaving-redis");
    await tenant.set("paxlock");
  }
  if (state.phase !== "done") await tenant.claim("done");
  print("The migration is finished.");
}

export async function finish(run: Run): Promise<void> {
  const { tenant, source, state } = run;
  if (state.phase !== "paxlock" && state.phase !== "done")
    throw new CommandFailed("the locks are not in Paxlock; first run paxlock migrate move");
  const steps = [
    `Delete the lock keys from Redis ${source.master.name}. The locks can then no longer move back.`,
  ];
  if (!(await (state.phase === "done" ? agree(run, steps, []) : keepInPaxlock(run, steps)))) return;
  if (state.phase === "paxlock") await tenant.set("done");
  const redis = await source.connect();
  let count = 0;
  for await (const { keys } of scanKeys(redis, (key) => source.keys.has(key))) {
    await deleteKeys(redis, keys);
    count += keys.length;
  }
  await source.deleteUsers(() => false);
  print(`Deleted ${keyCount(count)} from Redis. The migration is finished, and the fence stays.`);
  if (state.plan.isManaged)
    print(`Delete the users of Redis whose names start with ${state.plan.id}.`);
  print('Remove the "relay" lines from the agents\' configuration when convenient.');
}
