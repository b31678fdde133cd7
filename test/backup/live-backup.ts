/** Runs the download of `paxlock backup` against an in-process cluster, and reads the result. */
import type { ClusterCopy } from "../../src/backup/copy.ts";
import { BackupReader } from "../../src/backup/file-reader.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { download } from "../../src/cli/backup/download.ts";
import { isItemRow } from "../../src/machine/keyspace/item.ts";
import type { ClientReply } from "../../src/resp/reply-parser.ts";
import { frozenMachines } from "../../src/node/load-frozen.ts";
import { HASHES } from "../../src/server/hashes.ts";
import type { ClusterWorld } from "../replica/cluster-world.ts";

/** Returns the bytes of a backup. `beforeStep` is called before each request, with its subcommand. */
export async function backupBytes(
  world: ClusterWorld,
  node: NodeId,
  beforeStep: (step: string) => void = () => undefined,
  scope: { readonly allowsPartial?: boolean } = {},
): Promise<Buffer> {
  const written: Uint8Array[] = [];
  const client = {
    endpoint: { host: "node", port: node },
    call: (...args: readonly string[]) => {
      beforeStep(args[1] ?? "");
      return Promise.resolve(
        world.answered(world.node(node).admin(...args), 20_000) as ClientReply,
      );
    },
  };
  const write = (bytes: Uint8Array): Promise<void> => Promise.resolve(void written.push(bytes));
  await download(client, { write }, () => undefined, scope);
  return Buffer.concat(written);
}

export function decodeBackup(bytes: Uint8Array): ClusterCopy {
  const reader = new BackupReader(frozenMachines, HASHES);
  reader.push(bytes);
  return reader.finish();
}

/** Returns the keys of all parts, sorted. A key that is in two parts appears twice. */
export function keysOf(copy: ClusterCopy): string[] {
  return copy.parts
    .flatMap((part) => [...part.rows()].filter(isItemRow).map(({ key }) => key))
    .sort();
}
