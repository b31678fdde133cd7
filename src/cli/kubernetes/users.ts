/**
 * Applies the tenants, users and passwords of the values. The cluster accepts a new password before a Secret has it, and
 * the old one until no client needs it, so every step can be interrupted.
 */
import { AGENT_CONF } from "../init/agent-units.ts";
import {
  agentConfiguration,
  appRules,
  identityIn,
  newPassword,
  passwordRule,
  PROMETHEUS_RULES,
  withIdentity,
} from "../init/client-files.ts";
import { checkAgents } from "../init/old-passwords.ts";
import { RELAY_FILE_NAMES, RELAY_SECRET_KEYS, type Relay } from "../init/relay-files.ts";
import { identityOf, passwordRules, userField, type Request } from "../init/users.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";
import { APP_AGENT_PORT, APP_LIMITS } from "../commands/app.ts";
import type { Api } from "./api.ts";
import { Secret } from "./secret.ts";
import type { Login, RelaySettings, SyncSettings, User } from "./settings.ts";

/** A disabled user whose channels name the users from the values, so that a backup has the list. */
const LIST_USER = "helm:users";

const DEFAULT_LIMITS = new Map(
  Array.from(`${APP_LIMITS} RATE 0 LEASE 0`.matchAll(/(\w+) (\d+)/g), ([, name = "", value]) => [
    name,
    Number(value),
  ]),
);

type Settings = Pick<SyncSettings, "admin" | "users" | "addresses">;

/** Returns the password that the user's clients have, and stores a first one if there is none. */
export async function currentPassword(api: Api, login: Login): Promise<string> {
  const secret = await Secret.read(api, login.secret);
  const current = passwordIn(secret);
  if (current !== "") return current;
  const password = await wantedPassword(api, login, secret);
  await secret.update({ password, revision: login.revision });
  return password;
}

export async function applyUsers(api: Api, request: Request, settings: Settings): Promise<void> {
  const { admin, users, addresses } = settings;
  const channels = await userField(request, LIST_USER, "channels");
  const managed: readonly string[] = [channels].join().match(/[^\s&]+/g) ?? [];
  const record = async (names: readonly string[]): Promise<void> => {
    const list = [...new Set(names)];
    if (list.length === 0) await request("ACL", "DELUSER", LIST_USER);
    else await request("ACL", "SETUSER", LIST_USER, "reset", ...list.map((name) => `&${name}`));
  };
  const names = users.map(({ name }) => name);
  for (const user of users) {
    await checkCluster(api, request, user);
    if (!managed.includes(user.name)) await checkTakeover(api, request, user);
  }
  await record([...managed, ...names]);
  for (const user of users) {
    const { name, limits } = user;
    await currentPassword(api, user);
    if (limits !== null) await request("TENANT", "SET", name, ...limitWords(limits));
    const rules = limits === null ? PROMETHEUS_RULES : appRules(name);
    const secret = await applyPassword(api, request, user, ["on", ...rules]);
    if (limits === null) {
      await secret.update({ username: name });
      continue;
    }
    const relay = user.relay && (await readRelay(api, user.relay));
    const text = agentConfiguration({
      name,
      addresses,
      hasCa: true,
      agentPort: APP_AGENT_PORT,
      relay,
      isSidecar: true,
    });
    const { identity } = await identityOf(request);
    const files = Object.values(RELAY_FILE_NAMES).map(
      (file) => [file, relay?.files[file] ?? null] as const,
    );
    await secret.update({
      ...Object.fromEntries(files),
      // A sidecar starts once its Secret has this key.
      [AGENT_CONF]: identity === "" ? text : withIdentity(text, identity),
    });
  }
  // The tenant and its keys stay.
  for (const name of managed) if (!names.includes(name)) await request("ACL", "DELUSER", name);
  await record(names);
  await applyPassword(api, request, admin, []);
}

/** Returns the users that have an old password which they need not keep. */
export async function withOldPasswords(
  request: Request,
  { admin, users }: Settings,
): Promise<Login[]> {
  const found: Login[] = [];
  for (const login of [admin, ...users]) {
    const rules = (await passwordRules(request, login.name)) ?? [];
    if (rules.length > 1 && !login.keepsOldPasswords) found.push(login);
  }
  return found;
}

/** Rejects with `CommandFailed` while a connected agent has an old password. */
export async function dropOldPasswords(api: Api, request: Request, login: Login): Promise<void> {
  const password = await currentPassword(api, login);
  await checkAgents(request, login.name, password, "its Secret has the new password");
  await request("ACL", "SETUSER", login.name, "resetpass", passwordRule(password));
}

async function applyPassword(
  api: Api,
  request: Request,
  login: Login,
  rules: readonly string[],
): Promise<Secret> {
  const secret = await Secret.read(api, login.secret);
  const password = await wantedPassword(api, login, secret);
  const known = (await passwordRules(request, login.name)) ?? [];
  // Naming every password keeps the default user from depending on the file that each node read at its start.
  const passwords = known.includes(passwordRule(password))
    ? []
    : ["resetpass", ...known, passwordRule(password)];
  if (rules.length + passwords.length > 0)
    await request("ACL", "SETUSER", login.name, ...rules, ...passwords);
  await secret.update({
    ...(password !== passwordIn(secret) && { password }),
    revision: login.revision,
  });
  return secret;
}

async function wantedPassword(
  api: Api,
  { source, revision }: Login,
  secret: Secret,
): Promise<string> {
  if (source === null) {
    const isCurrent = (secret.get("revision") ?? revision) === revision;
    return (isCurrent && passwordIn(secret)) || newPassword();
  }
  const password = passwordIn(await Secret.read(api, source));
  if (password === "") throw new CommandFailed(`the Secret ${source.name} has no key "password"`);
  return password;
}

/**
 * Rejects with `CommandFailed` if the application belongs to another cluster. Its Secret outlives the records of the
 * founding pods if Paxlock's namespace is deleted, and the empty cluster that follows would grant its locks again.
 */
async function checkCluster(api: Api, request: Request, { secret }: User): Promise<void> {
  const named = identityIn((await Secret.read(api, secret)).get(AGENT_CONF) ?? "");
  if (named === undefined) return;
  const cluster = await identityOf(request);
  if ([cluster.identity, ...cluster.predecessors].includes(named)) return;
  throw new CommandFailed(
    `the Secret ${secret.name} belongs to another cluster (${named}), whose locks and tokens this one does not have; restore a backup of it, or stop the application and remove the key ${AGENT_CONF} from that Secret`,
  );
}

/** Rejects with `UsageError` if the user was created by hand, and managing it would harm its clients. */
async function checkTakeover(api: Api, request: Request, user: User): Promise<void> {
  const { name, limits } = user;
  const known = await passwordRules(request, name);
  if (known === null) return;
  if (((await userField(request, name, "tenant")) ?? "") !== (limits === null ? "" : name)) {
    throw new UsageError(
      `the user ${name} already exists ${limits === null ? "in a tenant" : `outside the tenant ${name}`}, and moving it would grant its locks twice; choose another name, or delete that user`,
    );
  }
  const password = await wantedPassword(api, user, await Secret.read(api, user.secret));
  if (known.includes(passwordRule(password))) return;
  throw new UsageError(
    `the user ${name} already exists with another password; name a Secret with that password in its passwordSecret, or delete that user`,
  );
}

/** Rejects with `CommandFailed` if the operator's Secret lacks a key. */
async function readRelay(api: Api, { url, source }: RelaySettings): Promise<Relay> {
  if (source === null) return { url, files: {} };
  const secret = await Secret.read(api, source);
  const has = (key: string): boolean => (secret.get(key) ?? "") !== "";
  const hasPair = has("tls.crt") || has("tls.key");
  const files = Object.entries(RELAY_SECRET_KEYS)
    .filter(([, key]) => (key === "ca.crt" ? has(key) || !hasPair : hasPair))
    .map(([file, key]) => [file, secret.require(key)] as const);
  return { url, files: Object.fromEntries(files) };
}

function limitWords(limits: Readonly<Record<string, number>>): string[] {
  return [...DEFAULT_LIMITS].flatMap(([name, otherwise]) => [
    name,
    String(limits[name.toLowerCase()] ?? otherwise),
  ]);
}

/** Like `--requirepass-file`, it ignores one trailing newline. */
function passwordIn(secret: Secret): string {
  return (secret.get("password") ?? "").replace(/\r?\n$/, "");
}
