/** Deletes and creates the keys of a closed tenant. */
import {
  describeClient,
  encodeClient,
  IMPORT_CLIENT_NAME,
} from "../../base/identity/client-identity.ts";
import type { KeyRecord } from "../../base/migration.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import { clearDatabase } from "../access/tenants.ts";
import { keyNotLoaded, NOT_A_LOADED_RECORD } from "../error-replies.ts";
import type { Item } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Operation } from "../operation.ts";
import type { OperationHost } from "../operations/definition.ts";

/** The most keys whose holds a CLEAR ends one by one. It flushes the others, so that its work is limited. */
const RELEASED_KEYS_MAX = 65_536;

export function clear(keyspace: Keyspace, db: number): Reply {
  const items: Item[] = [];
  keyspace.database(db).rows.visitAfter(0, (item) => items.push(item) < RELEASED_KEYS_MAX);
  for (const item of items) release(keyspace, item);
  clearDatabase(keyspace, db);
  return OK;
}

/**
 * Creates or replaces the keys that the group owns. Each is a transaction of ordinary commands, so that the tenant's limits
 * apply. Returns the number of keys, or the error of the first one that could not be stored. That key is then absent.
 */
export function load(
  keyspace: Keyspace,
  db: number,
  records: readonly KeyRecord[],
  host: OperationHost,
): Reply {
  const { client } = keyspace;
  keyspace.client = encodeClient({ ...describeClient(client), name: IMPORT_CLIENT_NAME });
  const own = records.filter(({ key }) => keyspace.ownership.owns(db, key));
  let reply: Reply = own.length;
  for (const record of own) {
    release(keyspace, keyspace.lookup(db, record.key));
    const error = create(keyspace, db, record, host);
    if (error === null) continue;
    release(keyspace, keyspace.lookup(db, record.key));
    reply = keyNotLoaded(record.key, error);
    break;
  }
  keyspace.client = client;
  return reply;
}

function release(keyspace: Keyspace, item: Item | null): void {
  if (item === null) return;
  keyspace.displace(item, "released", "migrated");
  keyspace.collections.settle();
}

function create(
  keyspace: Keyspace,
  db: number,
  record: KeyRecord,
  host: OperationHost,
): ErrorReply | null {
  const operations: Operation[] = [];
  for (const args of commandsOf(record)) {
    const command = host.commands.parse(args, db, keyspace.level, undefined);
    if (command.kind === "operation") operations.push(command.operation);
    else
      return command.kind === "reply" && isError(command.reply)
        ? command.reply
        : NOT_A_LOADED_RECORD;
  }
  const reply = host.runTransaction({ kind: "transaction", watched: [], operations });
  if (isError(reply)) return reply;
  const isStored = keyspace.database(db).get(record.key) !== undefined;
  return (reply as readonly Reply[]).find(isError) ?? (isStored ? null : NOT_A_LOADED_RECORD);
}

function commandsOf({ key, ttl, command, args, fieldTtls }: KeyRecord): (readonly string[])[] {
  // Without NX, the history would take the key for a cache entry.
  if (command === "set") return [["set", key, ...args, "nx", ...(ttl === "" ? [] : ["px", ttl])]];
  const commands = [[command, key, ...args]];
  for (let at = 0; at < fieldTtls.length; at += 2)
    commands.push(["hpexpire", key, fieldTtls[at + 1] ?? "", "fields", "1", fieldTtls[at] ?? ""]);
  return ttl === "" ? commands : [...commands, ["pexpire", key, ttl]];
}
