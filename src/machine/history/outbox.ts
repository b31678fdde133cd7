/** The replicated outbox of one group: the events that some history sink has not stored yet. See `src/history/README.md`. */
import { ByteReader } from "../../base/bytes.ts";
import type {
  HistoryBatch,
  HistoryClient,
  HistoryEvent,
  OutboxView,
  Recording,
  SinkProgress,
} from "../../base/history-sink.ts";
import { HISTORY_BATCH_BYTES, HISTORY_CHUNK_BYTES } from "../../base/limits.ts";
import { FEATURES } from "../feature-level.ts";
import { matchesGlob } from "../keyspace/glob.ts";
import { isTenantDatabase } from "../namespace.ts";
import type { Documents } from "../documents.ts";
import type { RowLedger } from "../row-ledger.ts";
import { Chunks } from "./chunks.ts";
import type { RecordedEvent, RecordedKind, RecordedTenant } from "./event-bytes.ts";
import { readEvent, writeEvent } from "./event-bytes.ts";
import type { HistorySettings } from "./settings.ts";
import { describeSettings, NO_HISTORY, plainSettings } from "./settings.ts";

/** A small outbox has smaller chunks, so that dropping one loses only a part of it. */
const CHUNKS_MIN = 4;

/** The part of the keyspace that the outbox uses. */
interface OutboxHost {
  readonly level: number;
  readonly wallMs: number;
  readonly lockVersion: number;
  readonly client: string;
  readonly documents: Documents;
  readonly events: { readonly group: number };
  tenantsByDatabase(): ReadonlyMap<number, RecordedTenant>;
  /** True if the group owns any slot of the database. */
  ownsPartOf(db: number): boolean;
}

/** The document `history`. It is replaced on every change, because the document is serialised later. */
interface OutboxState {
  readonly settings: HistorySettings;
  /** Empty until history is first switched on. */
  readonly stream: string;
  /** The last sequence number that has been trimmed or dropped. */
  readonly removed: number;
  readonly sinks: readonly SinkProgress[];
  /** Null unless history has been on and is off now. */
  readonly offSinceMs: number | null;
}

export class Outbox implements OutboxView {
  isOn = false;
  readonly chunks: Chunks;
  readonly #host: OutboxHost;
  #state: OutboxState = {
    settings: NO_HISTORY,
    stream: "",
    removed: 0,
    sinks: [],
    offSinceMs: null,
  };
  #chunkBytes = 0;

  constructor(rows: RowLedger, host: OutboxHost) {
    this.#host = host;
    this.chunks = new Chunks(rows);
  }

  get settings(): HistorySettings {
    return this.#state.settings;
  }

  get version(): number {
    return this.#state.settings.version;
  }

  get stream(): string {
    return this.#state.stream;
  }

  get sequence(): number {
    return this.chunks.sequence;
  }

  get sinks(): readonly SinkProgress[] {
    return this.#state.sinks;
  }

  get bytes(): number {
    return this.chunks.bytes;
  }

  // --- recording ---

  wants(kind: RecordedKind): boolean {
    return this.isOn && (kind !== "renewed" || this.#state.settings.renewals);
  }

  /** Records a lock event if its key is selected. Call it only while history is on. */
  record(event: RecordedEvent): void {
    const { keys } = this.#state.settings;
    if (keys.length === 0 || keys.some((pattern) => matchesGlob(pattern, event.key))) {
      this.#append(event);
    }
  }

  /** Records an administrative action of the running operation's client. `detail` must not contain a secret. */
  recordAction(detail: string, db = 0, actor = this.#host.client): void {
    if (this.isOn) this.#append(adminEvent("admin", db, detail, actor));
  }

  /**
   * Records that the ends of the current holds may not be recorded: those of the database's tenant, or with null all. The event
   * starts a chunk, and so a batch.
   */
  recordUntracked(db: number | null, reason: string): void {
    if (!this.isOn) return;
    this.chunks.close();
    const kind = db === null ? "untracked-cluster" : "untracked-tenant";
    this.#append(adminEvent(kind, db ?? 0, `earlier holds are no longer tracked: ${reason}`, ""));
  }

  #append(event: RecordedEvent): void {
    const host = this.#host;
    const { db } = event;
    const tenant = isTenantDatabase(db)
      ? (host.tenantsByDatabase().get(db) ?? { name: `(deleted ${db})`, id: "" })
      : null;
    writeEvent(this.chunks.append(this.settings.cluster, this.#chunkBytes), event, tenant, host);
  }

  /** Drops the oldest chunks of a full outbox [H1]. The newest one stays, so that a sink can record the gap. */
  endEntry(): void {
    const { chunks } = this;
    chunks.endEntry();
    while (chunks.bytes > this.settings.bytesMax && chunks.list.length > 1) {
      const { removed, sinks } = this.#state;
      const last = chunks.list[0]?.last ?? removed;
      chunks.shift();
      const counted = sinks.map((sink) => ({
        ...sink,
        dropped: sink.dropped + Math.max(0, last - Math.max(removed, sink.confirmed)),
      }));
      this.#setState({ ...this.#state, removed: last, sinks: counted });
    }
  }

  // --- operations ---

  /** Adopts the cluster's settings, unless the group has newer ones. */
  configure(wanted: HistorySettings): void {
    const { level, wallMs, events } = this.#host;
    const old = this.#state;
    if (wanted.version <= old.settings.version || level < FEATURES.history) return;
    const settings = plainSettings(wanted);
    const wasOn = this.isOn;
    if (settings.cluster !== old.settings.cluster) this.#leaveCluster(settings.cluster);
    const { sequence } = this;
    const sinks = settings.sinks.map(
      (name) =>
        old.sinks.find((sink) => sink.name === name) ?? {
          ...{ name, start: sequence, confirmed: sequence, dropped: 0 },
        },
    );
    // After a split, both clusters have a group 0 and may open groups with equal ids. The version tells their streams
    // apart, and so does the time if a group still has the settings from before the split.
    const birth = [settings.version, Math.floor(wallMs)].map((number) => number.toString(36));
    const stream = old.stream || [settings.id, events.group, ...birth].join("-");
    const offSinceMs = sinks.length > 0 ? null : wasOn ? wallMs : old.offSinceMs;
    this.#setState({ settings, stream, removed: old.removed, sinks, offSinceMs });
    this.#trim();
    const description = describeSettings(settings);
    const isChanged =
      description !== describeSettings(old.settings) ||
      settings.keys.length !== old.settings.keys.length;
    if (events.group === 0 && this.isOn && isChanged) {
      const recording: Recording = { keys: settings.keys, offSinceMs: old.offSinceMs };
      this.#append({
        ...adminEvent("settings", 0, description, ""),
        key: JSON.stringify(recording),
      });
    }
    if (events.group === 0 && !wasOn && old.stream !== "") {
      this.recordUntracked(null, "history was off");
    }
    if (wasOn && isNarrower(settings.keys, old.settings.keys)) {
      this.recordUntracked(null, "the key pattern has changed");
    }
  }

  /** The group's holds continue under the id of a new cluster, so the old cluster's history never sees them end. */
  #leaveCluster(cluster: string): void {
    for (const db of [0, ...this.#host.tenantsByDatabase().keys()]) {
      if (this.#host.ownsPartOf(db)) this.recordUntracked(db, `moved to cluster ${cluster}`);
    }
    this.chunks.close();
  }

  /** Notes that a sink has stored the events up to `sequence`, and trims what all sinks have stored. */
  confirm(stream: string, name: string, sequence: number): void {
    if (stream !== this.stream || sequence > this.sequence) return;
    const sinks = this.sinks.map((sink) =>
      sink.name === name && sequence > sink.confirmed ? { ...sink, confirmed: sequence } : sink,
    );
    this.#setState({ ...this.#state, sinks });
    this.#trim();
  }

  #trim(): void {
    const { chunks } = this;
    const stored = Math.min(...this.sinks.map(({ confirmed }) => confirmed));
    let { removed } = this.#state;
    for (let [oldest] = chunks.list; oldest && oldest.last <= stored; [oldest] = chunks.list) {
      removed = oldest.last;
      chunks.shift();
    }
    if (removed !== this.#state.removed) this.#setState({ ...this.#state, removed });
  }

  #setState(state: OutboxState): void {
    this.#use(state);
    this.#host.documents.set("history", () => JSON.stringify(state));
  }

  #use(state: OutboxState): void {
    this.#state = state;
    this.isOn = state.sinks.length > 0;
    this.#chunkBytes = Math.min(HISTORY_CHUNK_BYTES, state.settings.bytesMax / CHUNKS_MIN);
  }

  /** Call this after the documents and chunks have been restored. */
  restored(): void {
    const text = this.#host.documents.get("history");
    if (text === "") return;
    this.#use(JSON.parse(text) as OutboxState);
    if (this.chunks.list.length === 0) this.chunks.sequence = this.#state.removed;
  }

  // --- export ---

  read(after: number, eventsMax: number): HistoryBatch | null {
    const { chunks, stream } = this;
    const { list } = chunks;
    const start = chunks.indexAfter(after);
    const cluster = list[start]?.cluster;
    if (cluster === undefined) return null;
    const events: HistoryEvent[] = [];
    const batch = { cluster, stream, after, events };
    const clients = new Map<string, HistoryClient>();
    let size = 0;
    for (let index = start; size < HISTORY_BATCH_BYTES; index += 1) {
      const chunk = list[index];
      if (chunk?.cluster !== cluster) break;
      const bytes = chunks.bytesOf(chunk);
      const reader = new ByteReader(bytes);
      size += bytes.length;
      for (let sequence = chunk.first; sequence <= chunk.last; sequence += 1) {
        const event = readEvent(reader, sequence, clients);
        if (sequence <= after) continue;
        if (event.untracked !== undefined && events.length > 0) return batch;
        if (events.push(event) >= eventsMax) return batch;
      }
    }
    return batch;
  }
}

/** True unless every key that `before` selects is certain to be selected by `now`. */
function isNarrower(now: readonly string[], before: readonly string[]): boolean {
  return now.length > 0 && (before.length === 0 || before.some((one) => !now.includes(one)));
}

function adminEvent(kind: RecordedKind, db: number, detail: string, actor: string): RecordedEvent {
  return {
    kind,
    db,
    key: "",
    owner: "",
    token: "",
    mode: "exclusive",
    leaseMs: null,
    waitedMs: null,
    request: "",
    detail,
    client: "",
    actor,
  };
}
