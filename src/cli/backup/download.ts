/** One attempt to stream a cluster's snapshots into a backup. At most one block is in memory. */
import { BackupEncoder } from "../../backup/file-format.ts";
import type { ClusterCopy } from "../../backup/copy.ts";
import { formatEndpoint } from "../../base/address.ts";
import type { WallMillis } from "../../base/ids.ts";
import { KeySlots } from "../../base/key-slots.ts";
import { SYNTAX_ERROR } from "../../commands/error-replies.ts";
import type { BeginReply } from "../../commands/paxos/paxos-backup.ts";
import { VERSION } from "../../config/version.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { decodeGroupMeta } from "../../wire/state-codec.ts";
import type { NodeClient } from "../connection/node-client.ts";
import { TRANSIENT_ERROR } from "../connection/patient-client.ts";
import type { Output } from "./output.ts";

export type Missing = Pick<ClusterCopy, "missingGroups" | "missingSlots">;

export interface Progress {
  /** The backup has every write that was acknowledged before this time. */
  readonly wallMs: WallMillis;
  readonly clusterId: string;
  readonly totalRows: number;
  /** Null for a complete backup. */
  readonly missing: Missing | null;
  rows: number;
  bytes: number;
}

/** The cluster has rejected a step. */
export class BackupFailure extends Error {
  override readonly name = "BackupFailure";
  /** True if a new attempt may succeed. */
  readonly isTransient: boolean;

  constructor(message: string, isTransient: boolean) {
    super(message);
    this.isTransient = isTransient;
  }
}

interface Reading {
  readonly group: number;
  readonly snapshot: string;
  block: number;
  rowsLeft: number;
}

/** Rejects with {@link BackupFailure}, `NodeUnreachable` or `OutputError`. */
export async function download(
  client: Pick<NodeClient, "call" | "endpoint">,
  output: Pick<Output, "write">,
  onProgress: (progress: Progress) => void,
  { allowsPartial = false } = {},
): Promise<Progress> {
  const begun = await client.call("PAXOS.BACKUP", "BEGIN", ...(allowsPartial ? ["PARTIAL"] : []));
  if (isErrorReply(begun)) throw beginFailure(begun.text);
  const [clusterId, foundingGroups, level, snapshots, missing] = begun as unknown as BeginReply;
  const groups = snapshots.map(([id, snapshot, appliedIndex, wallMs, text]) => {
    const meta = Buffer.from(text, "latin1");
    return { id, snapshot, appliedIndex, wallMs, meta, machine: machineMeta(meta) };
  });
  const readings = new Set<Reading>(
    groups.map(({ id: group, snapshot, machine }) => {
      return { group, snapshot, block: 0, rowsLeft: machine.storedRows };
    }),
  );
  const progress: Progress = {
    ...{ clusterId, wallMs: Math.min(...groups.map(({ wallMs }) => wallMs)), rows: 0, bytes: 0 },
    totalRows: groups.reduce((sum, { machine }) => sum + machine.storedRows, 0),
    missing:
      missing === undefined
        ? null
        : { missingGroups: missing[0], missingSlots: new KeySlots(missing[1]) },
  };
  const write = async (bytes: Uint8Array): Promise<void> => {
    await output.write(bytes);
    progress.bytes += bytes.length;
    onProgress(progress);
  };
  try {
    const encoder = new BackupEncoder();
    const header = {
      ...{
        clusterId,
        foundingGroups,
        createdBy: VERSION,
        address: formatEndpoint(client.endpoint),
      },
      level: Math.max(level, ...groups.map(({ machine }) => machine.level)),
    };
    const head = encoder.begin(header, missing !== undefined);
    await write(Buffer.concat([head, ...groups.map((one) => encoder.group(one))]));
    // The groups take turns, so that no snapshot expires while another is being read.
    while (readings.size > 0) {
      for (const reading of readings) {
        const block = await readBlock(client, reading);
        if (block === null) readings.delete(reading);
        progress.rows += block?.rows ?? 0;
        if (block !== null) await write(encoder.rows(reading.group, block.bytes));
      }
    }
    await write(encoder.end());
    return progress;
  } finally {
    // The nodes close these snapshots by themselves after a while, so no reply is awaited.
    for (const { snapshot } of readings) {
      client.call("PAXOS.BACKUP", "CLOSE", snapshot).catch(() => undefined);
    }
  }
}

function beginFailure(text: string): BackupFailure {
  if (text === SYNTAX_ERROR.text) {
    return new BackupFailure("--partial needs a node that runs Paxlock 0.6.0 or later", false);
  }
  const message = text.includes("unknown command")
    ? "the server cannot take backups: it is not Paxlock 0.5.0 or later"
    : text;
  return new BackupFailure(message, TRANSIENT_ERROR.test(text));
}

function machineMeta(bytes: Uint8Array): { readonly level: number; readonly storedRows: number } {
  const meta = decodeGroupMeta(bytes);
  if (meta !== null) return meta.machine;
  throw new BackupFailure(
    "the cluster runs a newer release; use that release to back it up",
    false,
  );
}

/** Returns null after the last block. */
async function readBlock(
  client: Pick<NodeClient, "call">,
  reading: Reading,
): Promise<{ readonly rows: number; readonly bytes: Uint8Array } | null> {
  const { group, snapshot, block } = reading;
  const reply: ClientReply = await client.call("PAXOS.BACKUP", "READ", snapshot, String(block));
  if (isErrorReply(reply)) {
    const message = `reading group ${group} failed: ${reply.text}`;
    throw new BackupFailure(message, !/^(NOPERM|NOAUTH) /.test(reply.text));
  }
  if (reply === null) {
    if (reading.rowsLeft === 0) return null;
    throw new BackupFailure(`the checkpoint of group ${group} is damaged on its leader`, false);
  }
  const [rows, text] = reply as unknown as readonly [number, string];
  reading.block += 1;
  reading.rowsLeft -= rows;
  return { rows, bytes: Buffer.from(text, "latin1") };
}
