/** Lists the locks of several databases for `GET /v1/locks`. LOCK.LIST itself covers only the selected database. */
import {
  GROUPS_MAX,
  LOCK_LIST_COUNT_DEFAULT,
  LOCK_LIST_LOOKED_MAX,
  LOCK_OWNER_BYTES_MAX,
} from "../base/limits.ts";
import { NameMap } from "../base/collections/name-map.ts";
import type { Reply } from "../base/reply.ts";
import { isTenantDatabase } from "../machine/namespace.ts";
import type { ClientReply } from "../resp/reply-parser.ts";
import type { Call, Visit } from "./command-client.ts";
import { toJson, type Json } from "./json.ts";
import { fieldOf, given, listOf } from "./lock-commands.ts";
import { placeOf, type Scope } from "./lock-scope.ts";
import { notationOf, type Notation } from "./notation.ts";
import { ProblemError } from "./problem.ts";
import type { ListQuery } from "./schemas.ts";

/** The locks that one LOCK.LIST examines. Each may have an owner of 1 MB, and other clients wait for the reply. */
const STEP = 50;

/** A full page ends early at this size, because a key may have 64 KB and a lock thousands of holders. */
const PAGE_CHARACTERS = 2_000_000;

/** The cursor of a database other than 0: its number, and the cursor of LOCK.LIST. */
const DATABASE_CURSOR = /^(\d{1,3}):(.*)$/s;

interface Page {
  readonly cursor: string;
  readonly locks: readonly ClientReply[];
}

export class LockListing {
  readonly #call: Call;
  readonly #query: ListQuery;
  readonly #notation: Notation;
  readonly #visit: Visit;
  readonly #scope: Scope;
  #selected: number;

  /** The client of `call` must have selected the first database of the scope. */
  constructor(call: Call, visit: Visit, query: ListQuery, scope: Scope) {
    this.#call = call;
    this.#visit = visit;
    this.#query = query;
    this.#notation = notationOf(query);
    this.#scope = scope;
    this.#selected = scope.databases[0] ?? 0;
  }

  /** Returns the locks with exactly this name that have holders or waiters. */
  async named(name: string): Promise<Json> {
    const key = this.#notation.bytes(name);
    const locks: Json[] = [];
    for (const db of this.#scope.databases) {
      const lock = await this.#callIn(db, "LOCK.INFO", key).catch((thrown: unknown) => {
        if (thrown instanceof ProblemError && thrown.problem.code === "WRONGTYPE") return null;
        throw thrown;
      });
      if (lock === null || (fieldOf(lock, "mode") === "free" && fieldOf(lock, "waiters") === 0))
        continue;
      locks.push({
        key: this.#notation.text(key),
        ...(this.#json(db, withShortOwners(lock)) as object),
      });
    }
    return { locks };
  }

  /** Returns one page. It continues into the next database if the current one has ended without any lock. */
  async page(): Promise<Json> {
    const { cursor, locks, db } = await this.#pageAt(this.#query.cursor ?? "0", this.#query.count);
    return { cursor, locks: locks.map((lock) => this.#json(db, lock)) };
  }

  /** Joins pages until it has `count` locks or has examined about `keysMax` keys, so the cost of a request is limited. */
  async fullPage(keysMax: number): Promise<Json> {
    const { count = LOCK_LIST_COUNT_DEFAULT } = this.#query;
    let { cursor = "0" } = this.#query;
    // After slots have moved, consecutive pages overlap.
    const locks = new NameMap<Json>();
    let [examined, characters, step] = [0, 0, STEP];
    do {
      const wanted = Math.min(step, keysMax - examined);
      const page = await this.#pageAt(cursor, wanted);
      for (const lock of page.locks) {
        const json = this.#json(page.db, withShortOwners(lock));
        characters += JSON.stringify(json).length;
        locks.set(`${page.db} ${String(fieldOf(lock, "key"))}`, json);
      }
      ({ cursor } = page);
      // The last page of a group is usually short. Its cursor is the number of the next group.
      const isShort = Number(cursor.split(":").at(-1)) < GROUPS_MAX;
      examined += isShort ? page.locks.length : wanted;
      // Where few keys match, the replies are small.
      step = page.locks.length === 0 ? LOCK_LIST_LOOKED_MAX : STEP;
    } while (
      cursor !== "0" &&
      locks.size < count &&
      examined < keysMax &&
      characters < PAGE_CHARACTERS
    );
    return { cursor, locks: [...locks.values()], examined };
  }

  async #pageAt(start: string, count: number | undefined): Promise<Page & { readonly db: number }> {
    const { state = "all" } = this.#query;
    const [, first = "0", inFirst = start] = DATABASE_CURSOR.exec(start) ?? [];
    const left = this.#scope.databases.filter((db) => db >= Number(first));
    for (const [index, db] of left.entries()) {
      const isResumed = index === 0 && (db === Number(first) || !start.includes(":"));
      const { cursor, locks } = await this.#step(db, isResumed ? inFirst : "0", state, count);
      const next = left[index + 1];
      if (cursor === "0" && locks.length === 0) continue;
      const following = next === undefined ? "0" : `${next}:0`;
      const isDefault = db === 0 || (isTenantDatabase(db) && !this.#scope.tenants.has(db));
      return {
        cursor: cursor === "0" ? following : isDefault ? cursor : `${db}:${cursor}`,
        locks,
        db,
      };
    }
    return { cursor: "0", locks: [], db: 0 };
  }

  /**
   * Returns the `count` locks with the longest queues, the oldest first among equals. Few held locks have waiters, so
   * those are listed first, and others fill the remaining places. With an owner, one scan finds both.
   */
  async longestQueues(): Promise<Json> {
    const { state = "all", owner, count = LOCK_LIST_COUNT_DEFAULT } = this.#query;
    const scans = state === "all" && owner === undefined ? ["queued", "all"] : [state];
    let found = new NameMap<{ db: number; lock: ClientReply; waiters: number }>();
    const keepLongest = (): void => {
      const sorted = [...found].sort(([, one], [, other]) => other.waiters - one.waiters);
      found = new NameMap(sorted.slice(0, count));
    };
    for (const scan of scans) {
      const isFull = (): boolean => scan !== scans[0] && found.size >= count;
      for (const db of this.#scope.databases) {
        if (isFull()) break;
        let cursor = "0";
        do {
          const step = await this.#step(db, cursor, scan, STEP);
          for (const lock of step.locks) {
            const waiters = Number(fieldOf(lock, "waiters"));
            found.set(`${db} ${String(fieldOf(lock, "key"))}`, { db, lock, waiters });
          }
          if (found.size > 2 * count) keepLongest();
          ({ cursor } = step);
        } while (cursor !== "0" && !isFull());
      }
      keepLongest();
    }
    const locks = [...found.values()].map(({ db, lock }) => this.#json(db, withShortOwners(lock)));
    return { cursor: "0", locks };
  }

  async #callIn(db: number, ...args: readonly string[]): Promise<ClientReply> {
    if (this.#scope.tenants.has(db)) return this.#visit(db)(...args);
    if (db !== this.#selected) await this.#call("SELECT", String(db));
    this.#selected = db;
    return this.#call(...args);
  }

  async #step(db: number, from: string, state: string, count: number | undefined): Promise<Page> {
    const { match, owner } = this.#query;
    const { bytes } = this.#notation;
    const args = [
      ...given("CURSOR", from),
      ...(match === undefined ? [] : ["MATCH", bytes(match)]),
      ...(owner === undefined ? [] : ["OWNER", bytes(owner)]),
      ...(state === "all" ? [] : [state]),
      ...given("COUNT", count),
    ];
    const [cursor = "0", locks = []] = listOf(await this.#callIn(db, "LOCK.LIST", ...args));
    return { cursor: String(cursor), locks: listOf(locks) };
  }

  #json(db: number, lock: ClientReply): Json {
    return { ...(toJson(lock, this.#notation.text) as object), ...placeOf(this.#scope, db) };
  }
}

/** SET accepts any value as an owner. One that exceeds the limit of LOCK.ACQUIRE is cut after a whole character. */
function withShortOwners(reply: ClientReply): ClientReply {
  if (reply === null || typeof reply !== "object") return reply;
  if (!("kind" in reply)) return reply.map(withShortOwners);
  if (reply.kind === "error") return reply;
  const entries = reply.entries.map(([name, value]): readonly [Reply, Reply] => {
    if (name !== "owner" || typeof value !== "string" || value.length <= LOCK_OWNER_BYTES_MAX) {
      return [name, withShortOwners(value as ClientReply)];
    }
    const start = value.slice(0, LOCK_OWNER_BYTES_MAX);
    return [name, start.replace(/[\xc0-\xff][\x80-\xbf]*$/, "")];
  });
  return { kind: "map", entries };
}
