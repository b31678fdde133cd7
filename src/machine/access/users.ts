/** Stores ACL user records. `commands/access/acl-user.ts` defines their fields. */
import { USERS_DATABASE } from "../../base/limits.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { ClusterRecord } from "./records.ts";
import { findRecord, recordNames, removeRecord, writeRecord } from "./records.ts";

export type UserRecord = ClusterRecord;

export function findUser(keyspace: Keyspace, name: string): UserRecord | null {
  return findRecord(keyspace, USERS_DATABASE, name);
}

export function userNames(keyspace: Keyspace): readonly string[] {
  return recordNames(keyspace, USERS_DATABASE);
}

export function writeUser(keyspace: Keyspace, name: string, record: UserRecord): void {
  writeRecord(keyspace, USERS_DATABASE, name, record);
}

export function removeUser(keyspace: Keyspace, name: string): boolean {
  return removeRecord(keyspace, USERS_DATABASE, name);
}
