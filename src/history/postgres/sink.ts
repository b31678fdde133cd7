/** Stores history in PostgreSQL. */
import { present } from "../../base/assert.ts";
import type { HistoryBatch, HistorySink, StreamProgress } from "../../base/history-sink.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import { storedText } from "../stored-text.ts";
import { PostgresConnection } from "./connection.ts";
import { migrationStatement, SCHEMA_VERSION } from "./migrations.ts";
import { COUNT_EXPIRED, createPartitionsStatement, DAY_MS, EXPIRE } from "./partitions.ts";
import {
  encodeBatch,
  MARK_UNTRACKED,
  STORE_EVENTS,
  STORE_GAP,
  STORE_LOSS,
  STORE_SETTINGS,
} from "./store.ts";

/** The SQLSTATEs of a unique violation, a serialisation failure and a deadlock: another exporter got there first. */
const CONFLICTS: readonly unknown[] = ["23505", "40001", "40P01"];
const ATTEMPTS = 3;

export class PostgresSink implements HistorySink {
  readonly #connection: PostgresConnection;
  /** The clusters and the days whose rows and partitions are known to exist. */
  readonly #prepared = new Set<string | WallMillis>();
  #isClosed = false;

  constructor(url: string) {
    this.#connection = new PostgresConnection(url);
  }

  async cursor({ stream, start }: StreamProgress): Promise<number> {
    await this.#migrate();
    await this.#connection.query(
      `INSERT INTO paxlock.streams (id, sequence) SELECT $1, $2
       WHERE NOT EXISTS (SELECT FROM paxlock.streams WHERE id = $1) ON CONFLICT DO NOTHING`,
      [stream, start],
    );
    return this.#readCursor(stream);
  }

  async store(batch: HistoryBatch): Promise<number> {
    const { stream, after, events } = batch;
    const cluster = storedText(batch.cluster);
    const first = present(events[0], "a batch has events");
    const last = events.at(-1) ?? first;
    await this.#addCluster(cluster);
    await this.#addPartitions(batch);
    if (first.untracked !== undefined) {
      const tenant = first.untracked === "cluster" ? null : storedText(first.tenant);
      await this.#connection.query(MARK_UNTRACKED, [cluster, stream, after, first.wallMs, tenant]);
    }
    if (first.loss !== undefined) {
      const { group, missing = 1, fromMs = null } = first.loss;
      // A stream ID starts with the random part of the history ID, followed by the group.
      const prefix = group === undefined ? null : `${stream.split("-")[0]}-${group}-`;
      const notice = [stream, first.sequence, first.wallMs];
      await this.#connection.query(STORE_LOSS, [cluster, ...notice, prefix, missing, fromMs]);
    }
    for (const { sequence, wallMs, recording } of events) {
      if (recording === undefined) continue;
      const keys = JSON.stringify(recording.keys.map(storedText));
      await this.#connection.query(STORE_SETTINGS, [
        cluster,
        sequence,
        wallMs,
        recording.offSinceMs,
        keys,
      ]);
    }
    const before = first.sequence - 1;
    const isStored =
      (before === after ||
        (await this.#advance(STORE_GAP, [cluster, stream, after, before, first.wallMs]))) &&
      (await this.#advance(STORE_EVENTS, [
        ...[cluster, stream, before, last.sequence, last.wallMs],
        ...encodeBatch(batch),
      ]));
    if (isStored) return last.sequence;
    await this.#migrate();
    return this.#readCursor(stream);
  }

  async expire(historyId: string, keepMs: Millis | null): Promise<void> {
    const cluster = storedText(historyId);
    await this.#migrate();
    await this.#addCluster(cluster);
    await this.#connection.query(
      "UPDATE paxlock.clusters SET keep = $2::bigint * interval '1 ms' WHERE id = $1",
      [cluster, keepMs],
    );
    // A step without progress has given way to a long transaction. The next run continues.
    for (let before = Infinity; !this.#isClosed;) {
      const [expired] = await this.#connection.query<{ count: number }>(COUNT_EXPIRED);
      const { count } = present(expired, "an aggregate has a row");
      if (count >= before) return;
      await this.#connection.query(EXPIRE);
      if (count === 0) return;
      before = count;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#connection.close();
  }

  /** Migrates the schema. Also clears `#prepared`, because the database may have been replaced or a partition dropped. */
  async #migrate(): Promise<void> {
    this.#prepared.clear();
    const found = await this.#connection.schemaVersion();
    for (let version = found + 1; version <= SCHEMA_VERSION; version += 1) {
      await this.#connection.query(migrationStatement(version));
    }
  }

  async #addCluster(cluster: string): Promise<void> {
    if (this.#prepared.has(cluster)) return;
    await this.#connection.query(
      `INSERT INTO paxlock.clusters (id) SELECT $1
       WHERE NOT EXISTS (SELECT FROM paxlock.clusters WHERE id = $1) ON CONFLICT DO NOTHING`,
      [cluster],
    );
    this.#prepared.add(cluster);
  }

  async #addPartitions({ events }: HistoryBatch): Promise<void> {
    for (const { wallMs } of events) {
      const day = Math.floor(wallMs / DAY_MS) * DAY_MS;
      if (this.#prepared.has(day)) continue;
      await this.#connection.query(createPartitionsStatement(day));
      this.#prepared.add(day);
    }
  }

  /**
   * Returns false if the statement had no effect because the cursor or schema version did not
   * match.
   */
  async #advance(statement: string, values: readonly unknown[]): Promise<boolean> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        return (await this.#connection.query(statement, values)).length > 0;
      } catch (error) {
        const { code } = error as { code?: unknown };
        if (attempt === ATTEMPTS || !CONFLICTS.includes(code)) throw error;
      }
    }
  }

  async #readCursor(stream: string): Promise<number> {
    const [row] = await this.#connection.query<{ sequence: string }>(
      "SELECT sequence FROM paxlock.streams WHERE id = $1",
      [stream],
    );
    if (row === undefined) throw new Error("the history database has lost the cursor of a stream");
    return Number(row.sequence);
  }
}
