/**
 * Cluster-wide records, such as users.
 *
 * Each record is a hash in a reserved database that clients cannot select, so records are logged,
 * checkpointed and restored like ordinary keys.
 */
import { assert } from "../../base/assert.ts";
import { Hash } from "../keyspace/hash.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";

/** The fields of a record. Fields that this release does not know are preserved. */
export type ClusterRecord = ReadonlyMap<string, string>;

export function findRecord(keyspace: Keyspace, db: number, name: string): ClusterRecord | null {
  const content = keyspace.database(db).get(name)?.content;
  return content instanceof Hash ? content.fields : null;
}

/** Returns the names of all records, sorted bytewise. */
export function recordNames(keyspace: Keyspace, db: number): readonly string[] {
  const names: string[] = [];
  keyspace.database(db).rows.visitAfter(0, ({ key }) => {
    names.push(key);
    return true;
  });
  return names.sort((a, b) => (a < b ? -1 : 1));
}

/** Creates or replaces a record. The caller must limit the size and number of records. */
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

/** Returns true if the record existed. */
export function removeRecord(keyspace: Keyspace, db: number, name: string): boolean {
  const item = keyspace.database(db).get(name);
  if (item === undefined) return false;
  keyspace.displace(item);
  keyspace.metadataChanged("record", name);
  return true;
}
