/**
 * The encoding of an event in the outbox. Checkpoints contain it, so it never changes.
 *
 * ```
 * event = kind:u8  flags:u8  db:u8  wallMs:number  version:varint  key:text  owner:text  token:text  client:text
 *         [tenant:text tenantId:text] [leaseMs:number] [waitedMs:number] [request:text] [detail:text] [actor:text]
 * ```
 * The low six bits of `flags` say which optional fields follow, and the high two bits are the mode. The `key` of a
 * `settings` event is a {@link Recording} as JSON, and that of an `untracked` event is empty or an
 * {@link UnnumberedLoss} as JSON. If the high bit of `kind` is set, `key` is a {@link shortenedKey}. The next bit is
 * set if `owner` is a name, and not a value.
 */
import type { ByteReader, ByteWriter } from "../../base/encoding/bytes.ts";
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import { describeClient } from "../../base/identity/client-identity.ts";
import type {
  HistoryClient,
  HistoryEvent,
  Recording,
  UnnumberedLoss,
} from "../../base/history-sink.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import { HISTORY_STORED_BYTES_MAX, HISTORY_TEXT_BYTES_MAX } from "../../base/limits.ts";
import type { Hashes } from "../../base/ports.ts";
import type { LockMode } from "../locks/lock-operation.ts";

/** The stored code of each kind. Those after `admin` are administrative events with a meaning for the sinks. */
export const KIND_CODES = {
  acquired: 0,
  queued: 1,
  renewed: 2,
  revoked: 3,
  released: 4,
  expired: 5,
  broken: 6,
  lost: 7,
  rejected: 8,
  "timed-out": 9,
  cancelled: 10,
  deadlock: 11,
  admin: 12,
  "untracked-tenant": 13,
  "untracked-cluster": 14,
  settings: 15,
} as const;

export type RecordedKind = keyof typeof KIND_CODES;

const KINDS = Object.keys(KIND_CODES).map((kind, code) =>
  code >= KIND_CODES.admin ? "admin" : kind === "acquired" ? "granted" : kind,
) as readonly HistoryEvent["kind"][];

const MODES = ["exclusive", "shared", "permits"] as const;
const MODE_SHIFT = 6;
const SHORTENED_KEY = 0x80;
const OWNER_NAME = 0x40;
const [TENANT, LEASE, WAITED, REQUEST, DETAIL, ACTOR] = [1, 2, 4, 8, 16, 32];

/** Finds the group in the notice of `Outbox.recordAbandoned`, whose text is fixed by its feature level. */
const ABANDONED = /: group (\d+) was abandoned,/;

export interface RecordedEvent {
  readonly kind: RecordedKind;
  readonly db: number;
  readonly key: string;
  readonly isKeyShortened?: boolean;
  readonly owner: string;
  readonly isOwnerName?: boolean;
  readonly token: string;
  readonly mode: LockMode;
  readonly leaseMs: Millis | null;
  readonly waitedMs: Millis | null;
  readonly request: string;
  readonly detail: string;
  readonly client: ClientIdentity;
  readonly actor: ClientIdentity;
}

export interface RecordedTenant {
  readonly name: string;
  readonly id: string;
}

export function writeEvent(
  writer: ByteWriter,
  event: RecordedEvent,
  tenant: RecordedTenant | null,
  clock: { readonly wallMs: WallMillis; readonly lockVersion: number },
): void {
  const { mode, leaseMs, waitedMs, request, detail, actor } = event;
  writer.u8(
    KIND_CODES[event.kind] |
      (event.isKeyShortened === true ? SHORTENED_KEY : 0) |
      (event.isOwnerName === true ? OWNER_NAME : 0),
  );
  writer.u8(
    (tenant === null ? 0 : TENANT) |
      (leaseMs === null ? 0 : LEASE) |
      (waitedMs === null ? 0 : WAITED) |
      (request === "" ? 0 : REQUEST) |
      (detail === "" ? 0 : DETAIL) |
      (actor === "" ? 0 : ACTOR) |
      (mode === "exclusive" ? 0 : MODES.indexOf(mode) << MODE_SHIFT),
  );
  writer.u8(tenant === null ? event.db : 0);
  writer.number(clock.wallMs);
  writer.varint(clock.lockVersion);
  writer.text(event.key);
  writer.text(shortened(event.owner));
  writer.text(event.token);
  writer.text(event.client);
  if (tenant !== null) {
    writer.text(tenant.name);
    writer.text(tenant.id);
  }
  if (leaseMs !== null) writer.number(leaseMs);
  if (waitedMs !== null) writer.number(waitedMs);
  if (request !== "") writer.text(request);
  // Error messages may contain characters that are not bytes.
  if (detail !== "") writer.text(shortened(detail).replace(/[\u0100-\uffff]/g, "?"));
  if (actor !== "") writer.text(actor);
}

/** Returns the part of a long key that the sinks store: its beginning and its digest. */
export function shortenedKey(key: string, { sha256 }: Hashes): string {
  return key.slice(0, HISTORY_STORED_BYTES_MAX) + sha256(key);
}

/** Returns an owner or a detail as it is recorded. */
export function shortened(text: string): string {
  if (text.length <= HISTORY_TEXT_BYTES_MAX) return text;
  return `${text.slice(0, HISTORY_TEXT_BYTES_MAX)}... (${text.length} bytes)`;
}

/** Decodes one event. `clients` is a cache, so that the events of one client share an object. */
export function readEvent(
  reader: ByteReader,
  sequence: number,
  clients: Map<ClientIdentity, HistoryClient>,
): HistoryEvent {
  const first = reader.u8();
  const code = first & ~OWNER_NAME;
  const flags = reader.u8();
  const kind = KINDS[code & ~SHORTENED_KEY] ?? "admin";
  // The properties are in the order of the bytes.
  const event: HistoryEvent = {
    sequence,
    kind,
    isOwnerName: first !== code,
    mode: kind === "admin" ? "" : (MODES[flags >> MODE_SHIFT] ?? ""),
    db: reader.u8(),
    wallMs: reader.number(),
    version: reader.varint(),
    key: reader.text(),
    owner: reader.text(),
    token: reader.text(),
    client: clientOf(reader.text(), clients),
    tenant: flags & TENANT ? reader.text() : "",
    tenantId: flags & TENANT ? reader.text() : "",
    leaseMs: flags & LEASE ? reader.number() : null,
    waitedMs: flags & WAITED ? reader.number() : null,
    request: flags & REQUEST ? reader.text() : "",
    detail: flags & DETAIL ? reader.text() : "",
    actor: flags & ACTOR ? clientOf(reader.text(), clients) : null,
  };
  if (code <= KIND_CODES.admin) return event;
  if (code >= SHORTENED_KEY) {
    const keyDigest = event.key.slice(HISTORY_STORED_BYTES_MAX);
    return { ...event, key: event.key.slice(0, HISTORY_STORED_BYTES_MAX), keyDigest };
  }
  if (code === KIND_CODES.settings) {
    return { ...event, key: "", recording: JSON.parse(event.key) as Recording };
  }
  const untracked = code === KIND_CODES["untracked-cluster"] ? "cluster" : "tenant";
  return { ...event, key: "", untracked, ...lossOf(event) };
}

function lossOf({ key, detail }: HistoryEvent): Pick<HistoryEvent, "loss"> {
  if (key !== "") return { loss: JSON.parse(key) as UnnumberedLoss };
  const group = ABANDONED.exec(detail)?.[1];
  return group === undefined ? {} : { loss: { group: Number(group) } };
}

function clientOf(
  identity: ClientIdentity,
  clients: Map<ClientIdentity, HistoryClient>,
): HistoryClient | null {
  if (identity === "") return null;
  let client = clients.get(identity);
  if (client === undefined) clients.set(identity, (client = describeClient(identity)));
  return client;
}
