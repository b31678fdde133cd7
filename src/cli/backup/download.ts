/** One attempt to stream a cluster's snapshots into a backup. At most one block is in memory. */
import { classify } from "../../admin/errors.ts";
import type { ClusterCopy } from "../../backup/copy.ts";
import { BackupEncoder } from "../../backup/file-format.ts";
import { formatEndpoint } from "../../base/address.ts";
import type { WallMillis } from "../../base/ids.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { BeginReply } from "../../commands/paxos/paxos-backup.ts";
import { VERSION } from "../../config/version.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { decodeGroupMeta } from "../../wire/state-codec.ts";
import { failureOf } from "../connection/cluster-client.ts";
import type { NodeClient } from "../connection/node-client.ts";
import { CommandFailed, Unavailable } from "../output/complain.ts";
import type { Output } from "./output.ts";

export type Missing = Pick<ClusterCopy, "missingGroups" | "missingSlots">;

export interface Progress {
  /** The backup has every write that was acknowledged before this time. */
  readonly wallMs: WallMillis;
  readonly clusterId: string;
  readonly totalRows: number;
  /** The groups and hash slots that a partial backup lacks. Null for a complete backup. */
  readonly missing: Missing | null;
  rows: number;
  bytes: number;
}

interface Reading {
  readonly group: number;
  readonly snapshot: string;
  block: number;
  rowsLeft: number;
}

/** Rejects with `Unavailable` if a new attempt may succeed, and otherwise with `CommandFailed`. */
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

function beginFailure(text: string): CommandFailed {
  if (classify({ text }).kind === "unknown-command")
    return new CommandFailed("the server is not a Paxlock node");
  return failureOf({ text });
}

function machineMeta(bytes: Uint8Array): { readonly level: number; readonly storedRows: number } {
  const meta = decodeGroupMeta(bytes);
  if (meta !== null) return meta.machine;
  throw new CommandFailed("the cluster runs a newer release; use that release to back it up");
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
    // Any error except a denied permission is retried, because a new attempt opens new snapshots.
    const isDenied = classify(reply).kind === "no-permission";
    throw isDenied ? new CommandFailed(message) : new Unavailable(message);
  }
  if (reply === null) {
    if (reading.rowsLeft === 0) return null;
    throw new CommandFailed(`the checkpoint of group ${group} is damaged on its leader`);
  }
  const [rows, text] = reply as unknown as readonly [number, string];
  reading.block += 1;
  reading.rowsLeft -= rows;
  return { rows, bytes: Buffer.from(text, "latin1") };
}
