/**
 * Cluster-wide records, such as users.
 *
 * Each record is a hash in a reserved database that clients cannot select, so records are logged,
 * checkpointed and restored like ordinary keys.
 */
import { assert } from "../base/assert.ts";
import { Hash } from "./keyspace/hash.ts";
import type { Keyspace } from "./keyspace/keyspace.ts";

/** The fields of a record. One that this release does not know stays as it is. */
export type ClusterRecord = ReadonlyMap<string, string>;

export function findRecord(keyspace: Keyspace, db: number, name: string): ClusterRecord | null {
  const content = keyspace.database(db).get(name)?.content;
  return content instanceof Hash ? content.fields : null;
}

/** All names, sorted by their bytes. */
export function recordNames(keyspace: Keyspace, db: number): readonly string[] {
  const names: string[] = [];
  keyspace.database(db).rows.visitAfter(0, ({ key }) => {
    names.push(key);
    return true;
  });
  return names.sort((a, b) => (a < b ? -1 : 1));
}

/** Puts a record in the place of the one with that name. Its size and their number are the caller's to bound. */
export function writeRecord(
  keyspace: Keyspace,
  db: number,
  name: string,
  record: ClusterRecord,
): void {
  const hash = Hash.from([...record].flat());
  assert(hash !== null && hash.size > 0, "a record has fields, with values");
  removeRecord(keyspace, db, name);
  keyspace.createContent(db, name, hash);
  keyspace.metadataChanged("record", name);
}

/** Answers whether there was such a record. */
export function removeRecord(keyspace: Keyspace, db: number, name: string): boolean {
  const item = keyspace.database(db).get(name);
  if (item === undefined) return false;
  keyspace.displace(item);
  keyspace.metadataChanged("record", name);
  return true;
}
