/**
 * The Redis master and its replicas, and this migration's users there.
 *
 * A command opens and names all its connections before it claims the tenant, and never reconnects. The next command
 * closes them, so a command that was frozen or cut off can change nothing afterwards.
 */
import { relayUser } from "../../base/migration.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { itemsOf, Redis, textOf } from "../import/redis.ts";
import { findReplicas } from "../import/replicas.ts";
import { newPassword, passwordRule } from "../init/client-files.ts";
import { CommandFailed } from "../output/complain.ts";
import { parseUsers, type AclUser } from "./acl.ts";
import { LockKeys } from "./lock-keys.ts";
import type { Plan } from "./tenant.ts";

/** The relay cannot list, reach or flush other data. Redis 6.2 takes CLIENT as one command. */
const COMMAND_RULES = [
  ...["+@all", "-@dangerous", "-@admin", "-scan", "-randomkey", "-move", "-copy", "+info", "+role"],
  ...["-@scripting", "+eval", "+evalsha", "+script|load", "+script|exists"],
  ...["setname", "getname", "id", "tracking", "caching"].map((name) => `+client|${name}`),
];

/** Redis 6.2 would reject these rules. */
const NEWER_RULES = ["+eval_ro", "+evalsha_ro"];

/** The names of any migration's marker, and of its command. */
const MARKER = /^paxlock-[\da-f]{8}$/;
const COMMAND = /^paxlock-[\da-f]{8}-command-/;

export interface Server {
  readonly redis: Redis;
  /** The command that saves the users, or the reason why none does. */
  save: readonly string[] | string;
}

/** The commands that remove the fence from one server, and those that restore it. */
export interface Opening {
  readonly server: Server;
  readonly open: string[][];
  readonly close: string[][];
}

export class Source {
  readonly plan: Plan;
  readonly keys: LockKeys;
  readonly master: Redis;
  /** The replicas, and then the master. The provider of a managed Redis copies the users itself. */
  readonly servers: Server[] = [];
  readonly replicaProblems: string[] = [];
  /** Keeps the fence out of the saved users while Redis has the locks. */
  savedOpenings = async (): Promise<readonly Opening[]> => [];
  readonly #owner: string;
  readonly #opened: Redis[];
  #copier: NodeAddress | null = null;
  #hasSaved = false;
  /** The master's INFO, as it was at the start. */
  info: ReadonlyMap<string, string> = new Map();

  private constructor(master: Redis, plan: Plan, owner: string) {
    this.master = master;
    this.plan = plan;
    this.keys = new LockKeys(plan.match);
    this.#owner = owner;
    this.#opened = [master];
  }

  static async use(
    address: NodeAddress,
    { plan, owner }: { readonly plan: Plan; readonly owner: string },
    body: (source: Source) => Promise<void>,
  ): Promise<void> {
    const source = new Source(await Redis.open(address), plan, owner);
    let hasSucceeded = false;
    try {
      await source.#inspect();
      await body(source);
      hasSucceeded = true;
    } finally {
      await source.#close(hasSucceeded);
    }
  }

  /** True for the users that this migration has created. */
  isOurs(user: string): boolean {
    return user === this.plan.id || user.startsWith(`${this.plan.id}-`);
  }

  /** True if `prepare` has run on this server. */
  async isPrepared(): Promise<boolean> {
    return (await usersOf(this.master)).some(({ name }) => this.isOurs(name));
  }

  /** Opens a connection to the lock keys. It has a temporary user, because the fence also covers the administrator. */
  async connect(): Promise<Redis> {
    if (this.#copier === null && !this.plan.isManaged) {
      const [user, password] = [this.#name, newPassword()];
      const rules = ["on", passwordRule(password), "allkeys", "allchannels", "+@all"];
      await this.master.require("ACL", "SETUSER", user, ...rules);
      this.#copier = { ...this.master.address, user, password, userMayBePassword: false };
    }
    const redis = await Redis.open(this.#copier ?? this.master.address);
    this.#opened.push(redis);
    await redis.require("CLIENT", "SETNAME", this.#name);
    await redis.require("SELECT", String(this.plan.db));
    return redis;
  }

  /** Closes the connections of all other commands. Call it after the claim, and before any change. */
  async stopOtherCommands(): Promise<void> {
    for (const { redis } of this.servers) {
      for (const { name = "", id = "", addr = "" } of await clientsOf(redis)) {
        if (!COMMAND.test(name) || name === this.#name) continue;
        // Both would read and then overwrite the same users' patterns.
        if (!this.isOurs(name))
          throw new CommandFailed(
            `another tenant's migration is changing Redis ${redis.name} from ${addr}`,
          );
        await redis.require("CLIENT", "KILL", "ID", id);
      }
    }
  }

  /** Returns the markers of other migrations that have some of these keys. An ACL applies to all databases. */
  async rivals(): Promise<string[]> {
    const overlaps = (rule: string): boolean => this.keys.divide(rule.slice(1))?.locks.length !== 0;
    return (await usersOf(this.master)).flatMap(({ name, patterns }) =>
      MARKER.test(name) && !this.isOurs(name) && patterns.some(overlaps) ? name : [],
    );
  }

  /** Fails if there has been a failover. */
  async requireSameRoles(): Promise<void> {
    const check = async ({ redis }: Server): Promise<void> => {
      const [role] = itemsOf(await redis.require("ROLE"));
      if ((role === "master") !== (redis === this.master))
        throw new CommandFailed(`Redis ${redis.name} has changed its role`);
    };
    await Promise.all(this.servers.map(check));
  }

  /** Returns the arguments of ACL SETUSER for each user of the relay. They have the passwords of the tenant's users. */
  relayRules(login: string, users: readonly AclUser[]): string[][] {
    return users.map(({ name, rules }) => [
      ...[relayUser(login, this.plan.db, name), "reset", "on"],
      ...rules.filter((rule) => rule.startsWith("#")),
      ...this.keys.relayGlobs.map((glob) => `~${glob}`),
      ...["allchannels", ...COMMAND_RULES],
      ...(this.info.get("redis_version")?.startsWith("6.") === true ? [] : NEWER_RULES),
    ]);
  }

  /** Also creates the marker: a user without commands, which identifies the source and names the lock keys. */
  async admit(login: string, users: readonly AclUser[]): Promise<void> {
    if (this.plan.isManaged) return;
    const marker = [this.plan.id, "reset", ...this.keys.globs.map((glob) => `~${glob}`)];
    await this.change(async (redis) => {
      for (const rules of [marker, ...this.relayRules(login, users)])
        await redis.require("ACL", "SETUSER", ...rules);
    });
  }

  /** Disconnects all relays, and deletes their users except those of `nextLogin`. Call {@link save} afterwards. */
  async shutOutRelays(nextLogin: string): Promise<void> {
    const { id, isManaged } = this.plan;
    const isKept = (name: string): boolean =>
      name === this.#name || (!isManaged && name.startsWith(nextLogin));
    const shut = async ({ redis }: Server): Promise<void> => {
      const names = itemsOf(await redis.require("ACL", "USERS")).map(textOf);
      const command = isManaged ? ["CLIENT", "KILL", "USER"] : ["ACL", "DELUSER"];
      for (const name of names)
        if (name.startsWith(`${id}-`) && !isKept(name)) await redis.require(...command, name);
    };
    await Promise.all(this.servers.map(shut));
  }

  /** Deletes this migration's users, except this command's and those that `isKept` selects. */
  async deleteUsers(isKept: (name: string) => boolean): Promise<void> {
    if (this.plan.isManaged) return;
    await this.change(async (redis) => {
      for (const { name } of await usersOf(redis))
        if (this.isOurs(name) && name !== this.#name && !isKept(name))
          await redis.require("ACL", "DELUSER", name);
    });
  }

  /** Changes each server and saves its users. The master is last, so that a failover loses no change. */
  async change(step: (redis: Redis) => Promise<void>): Promise<void> {
    for (const { redis } of this.servers) await step(redis);
    await this.save();
  }

  /** Saves the users as they would be after the openings, which take effect only in a restart. */
  async save(given?: readonly Opening[]): Promise<void> {
    this.#hasSaved = true;
    const openings = given ?? (await this.savedOpenings());
    for (const server of this.servers) {
      const { redis, save } = server;
      if (typeof save === "string") continue;
      const { open = [], close = [] } = openings.find((one) => one.server === server) ?? {};
      const commands = [["MULTI"], ...open, save, ...close, ["EXEC"]];
      const replies = await Promise.all(commands.map(async (command) => redis.require(...command)));
      const error = itemsOf(replies.at(-1)).find(isErrorReply);
      if (error !== undefined)
        throw new CommandFailed(`Redis ${redis.name} cannot save its users: ${error.text}`);
    }
  }

  /** Stops trying to save, because the operator keeps the users in Redis's startup settings. */
  forgoSaving(): void {
    for (const server of this.servers) server.save = "--allow-unsaved is given";
  }

  get #name(): string {
    return `${this.plan.id}-command-${this.#owner}`;
  }

  async #inspect(): Promise<void> {
    const { master } = this;
    master.keepAlive();
    await master.requireMaster();
    this.info = await master.info();
    const inspect = async (redis: Redis): Promise<Server> => {
      await redis.require("CLIENT", "SETNAME", this.#name);
      return { redis, save: this.plan.isManaged ? "it is managed" : await saveCommand(redis) };
    };
    if (!this.plan.isManaged) {
      const { servers, failures } = await findReplicas(master, inspect);
      this.#opened.push(...servers.map(({ redis }) => redis));
      this.servers.push(...servers);
      for (const { name, problem } of failures)
        this.replicaProblems.push(`replica ${name} cannot be changed: ${problem}`);
    }
    this.servers.push(await inspect(master));
  }

  async #close(hasSucceeded: boolean): Promise<void> {
    // Nobody knows the password of a temporary user that stays, and the next command deletes it.
    if (this.#copier !== null)
      await this.master.call("ACL", "DELUSER", this.#name).catch(() => null);
    // After a failure, it may be unknown which side has the locks.
    if (this.#copier !== null && this.#hasSaved && hasSucceeded)
      await this.save().catch(() => null);
    for (const redis of this.#opened) redis.close();
  }
}

export async function usersOf(redis: Redis): Promise<AclUser[]> {
  return parseUsers(await redis.require("ACL", "LIST"));
}

/** Returns the fields of CLIENT LIST. */
export async function clientsOf(redis: Redis): Promise<Partial<Record<string, string>>[]> {
  const lines = textOf(await redis.require("CLIENT", "LIST")).split("\n");
  const fields = (line: string): [string, string][] =>
    [...line.matchAll(/([\w-]+)=(\S*)/g)].map(([, name = "", value = ""]) => [name, value]);
  return lines.filter((line) => line !== "").map((line) => Object.fromEntries(fields(line)));
}

async function saveCommand(redis: Redis): Promise<Server["save"]> {
  const reply = await redis.call("CONFIG", "GET", "aclfile");
  if (isErrorReply(reply)) return "it denies CONFIG GET";
  if (textOf(itemsOf(reply)[1]) !== "") return ["ACL", "SAVE"];
  return (await redis.rewriteProblem()) ?? ["CONFIG", "REWRITE"];
}
