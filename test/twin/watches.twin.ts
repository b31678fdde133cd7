/** A reference model of WATCH for missing keys. As in Redis, each creation of a key marks the watches on it. */
import { isRedlockDatabase } from "../../src/machine/namespace.ts";

function noticeEachOther(one: number, other: number): boolean {
  return one === other || (Math.min(one, other) === 0 && isRedlockDatabase(Math.max(one, other)));
}

export interface TwinWatch {
  readonly db: number;
  readonly key: string;
  /** The version that the machine has returned. */
  readonly version: string;
  hasExisted: boolean;
  /** The deletions in all databases since the WATCH. */
  deletions: number;
}

export class WatchesTwin {
  readonly open: TwinWatch[] = [];

  watch(key: string, version: string, db = 0): void {
    this.open.push({ db, key, version, hasExisted: false, deletions: 0 });
  }

  /** Call this when a key was created and deleted again. */
  visited(key: string, db = 0): void {
    for (const watch of this.open) {
      watch.deletions += 1;
      if (watch.key === key && noticeEachOther(watch.db, db)) watch.hasExisted = true;
    }
  }
}
