/**
 * Stores history in MongoDB: one document per lock request in `lock_requests`, and all other events in `lock_events`.
 *
 * A standalone server has no transactions. Every write is therefore idempotent, and the cursor advances afterwards.
 */
import type { AnyBulkWriteOperation, Db, MongoClient } from "mongodb";
import type {
  HistoryBatch,
  HistoryEvent,
  HistorySink,
  StreamProgress,
} from "../base/history-sink.ts";
import { HISTORY_DENIAL_KINDS } from "../base/history-sink.ts";
import type { Millis } from "../base/ids.ts";
import type { Document } from "./documents.ts";
import { eventDocument, gapDocument, lossDocument } from "./documents.ts";
import { loadMongo, newerSchemaError } from "./drivers.ts";

export const MONGO_SCHEMA_VERSION = 1;

const CONNECT_MS = 5_000;
const OPERATION_MS = 30_000;
const REQUEST_KINDS: readonly string[] = ["granted", "queued", ...HISTORY_DENIAL_KINDS];

interface Stored extends Document {
  _id: string;
}

type Write = AnyBulkWriteOperation<Stored>;

export class MongoSink implements HistorySink {
  readonly #url: string;
  #client: Promise<MongoClient> | null = null;
  #isMigrated = false;
  #keepMs: Millis | null;

  constructor(url: string, keepMs: Millis | null) {
    this.#url = url;
    this.#keepMs = keepMs;
  }

  async cursor({ stream, start }: StreamProgress): Promise<number> {
    // The database may have been replaced since the last call.
    this.#isMigrated = false;
    const streams = (await this.#database()).collection<Stored>("streams");
    const found = await streams.findOneAndUpdate(
      { _id: stream },
      { $setOnInsert: { sequence: start } },
      { upsert: true, returnDocument: "after" },
    );
    return Number(found?.["sequence"]);
  }

  async store(batch: HistoryBatch): Promise<number> {
    const { stream, after, events } = batch;
    const database = await this.#database();
    const streams = database.collection<Stored>("streams");
    const cursor = await streams.findOne({ _id: stream });
    if (cursor === null) throw new Error("the history database has lost the cursor of a stream");
    if (cursor["sequence"] !== after) return Number(cursor["sequence"]);

    const requests: Write[] = [];
    const others: Write[] = [];
    const gap = gapDocument(batch);
    if (gap !== null) others.push(gapWrite(`${stream}:gap:${after}`, this.#expiring(gap)));
    const loss = lossDocument(batch);
    if (loss !== null)
      others.push(insertOnce(`${stream}:gap:${String(loss["sequence"])}`, this.#expiring(loss)));
    for (const event of events) {
      const document = this.#expiring(eventDocument(batch, event));
      if (REQUEST_KINDS.includes(event.kind) || event.request !== "")
        requests.push(requestWrite(event, document));
      else others.push(insertOnce(`${stream}:${event.sequence}`, document));
    }
    if (requests.length > 0) await database.collection<Stored>("lock_requests").bulkWrite(requests);
    if (others.length > 0) await database.collection<Stored>("lock_events").bulkWrite(others);

    const last = events.at(-1)?.sequence ?? after;
    const reached = { _id: stream, sequence: { $gte: after } };
    const { matchedCount } = await streams.updateOne(reached, { $max: { sequence: last } });
    if (matchedCount === 0) throw new Error("the history database lost events during a write");
    return last;
  }

  /**
   * Sets the retention period. MongoDB deletes each document at its `expiresAt`, so a new setting applies only to new
   * events.
   */
  async expire(_cluster: string, keepMs: Millis | null): Promise<void> {
    this.#keepMs = keepMs;
    await this.#database();
  }

  async close(): Promise<void> {
    const client = await this.#client?.catch(() => null);
    this.#client = null;
    await client?.close();
  }

  #expiring(document: Document): Document {
    if (this.#keepMs === null) return document;
    document["expiresAt"] = new Date((document["time"] as Date).getTime() + this.#keepMs);
    return document;
  }

  async #database(): Promise<Db> {
    this.#client ??= this.#connect().catch((error: unknown) => {
      this.#client = null;
      throw error;
    });
    const client = await this.#client;
    // The driver's default for a URL without a database is "test".
    const database = client.db(/\/\/[^/]*\/[^?]/.test(this.#url) ? undefined : "paxlock");
    const schema = database.collection<Stored>("schema");
    const version = Number((await schema.findOne({ _id: "paxlock" }))?.["version"] ?? 0);
    if (version > MONGO_SCHEMA_VERSION) throw newerSchemaError(version, MONGO_SCHEMA_VERSION);
    if (version === MONGO_SCHEMA_VERSION && this.#isMigrated) return database;
    await createIndexes(database);
    const current = { $max: { version: MONGO_SCHEMA_VERSION } };
    await schema.updateOne({ _id: "paxlock" }, current, { upsert: true });
    this.#isMigrated = true;
    return database;
  }

  async #connect(): Promise<MongoClient> {
    const { MongoClient } = await loadMongo();
    return MongoClient.connect(this.#url, {
      appName: "paxlock",
      maxPoolSize: 4,
      serverSelectionTimeoutMS: CONNECT_MS,
      connectTimeoutMS: CONNECT_MS,
      socketTimeoutMS: OPERATION_MS,
      readPreference: "primary",
      writeConcern: { w: "majority", journal: true },
    });
  }
}

async function createIndexes(database: Db): Promise<void> {
  for (const name of ["lock_requests", "lock_events"]) {
    await database.collection(name).createIndexes([
      { name: "by_lock", key: { key: 1, tenant: 1, time: -1 } },
      { name: "by_client", key: { "client.user": 1, "client.name": 1, time: -1 } },
      { name: "by_address", key: { "client.address": 1, time: -1 } },
      { name: "by_owner", key: { owner: 1, time: -1 } },
      { name: "expiry", key: { expiresAt: 1 }, expireAfterSeconds: 0, sparse: true },
    ]);
  }
}

function insertOnce(_id: string, document: Document): Write {
  return { updateOne: { filter: { _id }, update: { $setOnInsert: document }, upsert: true } };
}

/** Builds an upsert for a gap in the history. An interrupted attempt may already have stored the gap with a smaller size. */
function gapWrite(_id: string, { kind, cluster, stream, ...extent }: Document): Write {
  const update = { $setOnInsert: { kind, cluster, stream }, $max: extent };
  return { updateOne: { filter: { _id }, update, upsert: true } };
}

/**
 * Builds the write for an event of a lock request. A request that waits has two events, which share a document. If its
 * slot moved meanwhile, they are in different streams and may arrive in either order.
 */
function requestWrite(event: HistoryEvent, { kind, ...document }: Document): Write {
  const { stream, tenant, db, key, request, time } = document;
  const fields = { ...document, result: kind };
  if (event.request === "") return insertOnce(`${String(stream)}:${event.sequence}`, fields);
  const _id = JSON.stringify([document["cluster"], tenant, db, key, request]);
  const update =
    event.kind === "queued" ? { $setOnInsert: fields, $set: { queuedAt: time } } : { $set: fields };
  return { updateOne: { filter: { _id }, update, upsert: true } };
}
