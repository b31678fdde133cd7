/**
 * An ACL user: its login state, passwords and permissions. A user is stored as these text fields:
 *
 *     state      on or off
 *     passwords  `nopass`, SHA-256 hashes (`#5e88… #30c9…`), or `requirepass` for each node's own `--requirepass`
 *     access     the ACL rules; see `access.ts`
 *     tenant     the tenant's database number and name, such as `34 orders`
 *
 * Unknown fields are preserved, so a later release can add fields.
 */
import type { UserRecord } from "../../machine/access/users.ts";
import { Access } from "./access.ts";
import type { RuleFault } from "../error-replies.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";

/** The user of connections that do not specify one. This user always exists. */
export const DEFAULT_USER = "default";

/**
 * As a stored value, means that the default user still uses each node's `--requirepass`. As a rule,
 * precedes the first password change and carries the hash of that password, if there is one.
 */
const REQUIREPASS = "requirepass";

/**
 * Redis rules that have no effect here, because Paxlock has neither payload commands nor selectors.
 */
const SETTLED: ReadonlySet<string> = new Set(["", "sanitize-payload", "clearselectors"]);

/** The tenant that a user belongs to. */
export interface UserTenant {
  readonly name: string;
  /** The only database that the tenant's users can access. */
  readonly db: number;
}

export class User {
  #fields: UserRecord = new Map();
  #isOn = false;
  /** Null if the node's `--requirepass` applies. */
  #passwords: readonly string[] | null = [];
  #needsNone = false;
  #access = new Access();
  #tenant: UserTenant | null = null;

  static from(record: UserRecord): User {
    const user = new User();
    user.#fields = record;
    user.#isOn = record.get("state") === "on";
    const passwords = record.get("passwords") ?? "";
    user.#needsNone = passwords === "nopass";
    if (passwords === REQUIREPASS) user.#passwords = null;
    else if (!user.#needsNone && passwords !== "") user.#passwords = passwords.split(" ");
    user.#access = Access.from(record.get("access") ?? "");
    const [db = "", tenant] = (record.get("tenant") ?? "").split(" ");
    if (tenant !== undefined) user.#tenant = { db: Number(db), name: tenant };
    return user;
  }

  /** Returns the default user in its initial state. */
  static default(): User {
    const user = new User();
    user.#isOn = true;
    user.#passwords = null;
    for (const rule of ["allkeys", "allchannels", "allcommands"]) user.#access.change(rule);
    return user;
  }

  record(): UserRecord {
    const passwords = this.#passwords?.join(" ") ?? REQUIREPASS;
    const fields = new Map([
      ...this.#fields,
      ["state", this.#isOn ? "on" : "off"],
      ["passwords", this.#needsNone ? "nopass" : passwords],
      ["access", this.#access.text],
    ]);
    if (this.#tenant === null) fields.delete("tenant");
    else fields.set("tenant", `${this.#tenant.db} ${this.#tenant.name}`);
    return fields;
  }

  /** The user's tenant, or null. */
  get tenant(): UserTenant | null {
    return this.#tenant;
  }

  set tenant(tenant: UserTenant | null) {
    this.#tenant = tenant;
  }

  get isOn(): boolean {
    return this.#isOn;
  }

  get access(): Access {
    return this.#access;
  }

  /** The user's permissions, or null if the user is unrestricted. */
  get bounds(): Access | null {
    return this.#access.isUnbounded ? null : this.#access;
  }

  /** True if the user's password is each node's `--requirepass`. */
  get hasNodePassword(): boolean {
    return this.#passwords === null;
  }

  /**
   * False if any password is accepted. For the default user, new connections are then logged in
   * automatically.
   */
  needsPassword({ password }: Pick<ServerPort, "password">): boolean {
    return this.#passwords === null ? password() !== "" : !this.#needsNone;
  }

  /** Returns the user's passwords as `#hash` rules. */
  passwords({ password, sha256 }: Pick<ServerPort, "password" | "sha256">): readonly string[] {
    if (this.#passwords !== null) return this.#passwords;
    return password() === "" ? [] : [`#${sha256(password())}`];
  }

  /** True if the user may log in with this password. */
  accepts(password: string, server: Pick<ServerPort, "password" | "sha256">): boolean {
    return this.acceptsHash(server.sha256(password), server);
  }

  /** Like {@link accepts}, for the SHA-256 of a password. */
  acceptsHash(hash: string, server: Pick<ServerPort, "password" | "sha256">): boolean {
    if (!this.#isOn) return false;
    if (!this.needsPassword(server)) return true;
    return this.passwords(server).some((known) => isSame(`#${hash}`, known));
  }

  /**
   * Applies one rule. Returns the reason if the rule is invalid, or null. Passwords must already be
   * hashed.
   */
  change(rule: string): RuleFault | null {
    const word = rule.toLowerCase();
    if (SETTLED.has(word)) return null;
    if (word === "on" || word === "off") this.#isOn = word === "on";
    else if (word === "nopass" || word === "resetpass") this.#setPasswords([], word === "nopass");
    else if (rule.startsWith("#") || rule.startsWith("!")) return this.#changePassword(rule);
    else if (rule.startsWith(REQUIREPASS)) {
      const hash = rule.slice(REQUIREPASS.length);
      if (this.#passwords === null) this.#setPasswords(hash === "" ? [] : [hash], hash === "");
    } else if (word === "reset") {
      this.#isOn = false;
      this.#setPasswords([], false);
      this.#access = new Access();
    } else return this.#access.change(rule);
    return null;
  }

  #setPasswords(passwords: readonly string[], needsNone: boolean): void {
    this.#passwords = passwords;
    this.#needsNone = needsNone;
  }

  #changePassword(rule: string): RuleFault | null {
    const hash = `#${rule.slice(1)}`;
    if (!/^#[0-9a-f]{64}$/.test(hash)) return "noHash";
    const known = this.#passwords ?? [];
    const isKnown = known.includes(hash);
    if (rule.startsWith("#")) this.#setPasswords(isKnown ? known : [...known, hash], false);
    else if (isKnown) this.#passwords = known.filter((other) => other !== hash);
    else return "noSuchPassword";
    return null;
  }
}

/** Compares strings of equal length in constant time, to prevent timing attacks. */
function isSame(one: string, other: string): boolean {
  let difference = one.length ^ other.length;
  for (let index = 0; index < one.length; index += 1) {
    difference |= one.charCodeAt(index) ^ other.charCodeAt(index);
  }
  return difference === 0;
}

/** Returns the rule that must precede any rule that changes the default user's passwords. */
export function nodePasswordRule(server: Pick<ServerPort, "password" | "sha256">): string {
  return `${REQUIREPASS}${User.default().passwords(server).join("")}`;
}

/** True for an internal rule, which clients may not send. */
export function isReservedRule(rule: string): boolean {
  return rule.startsWith(REQUIREPASS);
}

/** Caches parsed users by their records, which are immutable. */
const KNOWN = new WeakMap<UserRecord, User>();
const UNTOUCHED = User.default();

export function userOf(record: UserRecord): User {
  let user = KNOWN.get(record);
  if (user === undefined) {
    user = User.from(record);
    KNOWN.set(record, user);
  }
  return user;
}

/** Returns this node's copy of the user, or null if there is no such user. */
export function findUser(name: string, server: Pick<ServerPort, "user">): User | null {
  const record = server.user(name);
  if (record !== null) return userOf(record);
  return name === DEFAULT_USER ? UNTOUCHED : null;
}

/** The user of connections that have not logged in. */
export function defaultUser(server: Pick<ServerPort, "user">): User {
  return findUser(DEFAULT_USER, server) ?? UNTOUCHED;
}

type Login = Pick<Session, "authenticated">;

/** True if the session must log in first. Once the password is removed, existing connections no longer need to. */
export function needsLogin(session: Login, server: Pick<ServerPort, "user" | "password">): boolean {
  if (session.authenticated) return false;
  const user = defaultUser(server);
  return !user.isOn || user.needsPassword(server);
}
