/** The private state that the keyspace shares with its trackers. */
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import type { Database } from "./database.ts";
import type { Leftovers } from "./leftovers.ts";
import type { PerDatabase } from "./per-database.ts";

export interface KeyStorage {
  readonly rows: RowLedger;
  readonly databases: PerDatabase<Database>;
  /** The total size of all databases. */
  readonly total: { bytes: number };
  readonly leftovers: Leftovers;
  /** The upper and lower parts from which the next fencing token is issued. */
  readonly tokens: { epoch: number; counter: number };
}
