/** Storing a verdict (the reason why a node must never start again), and the data to which it applies. */
import {
  cpSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { pino } from "pino";
import * as assert from "uvu/assert";
import type { Configuration } from "../../src/config/configuration.ts";
import { checkNoVerdict, storeVerdict } from "../../src/node/verdict-file.ts";
import { segmentName } from "../../src/storage/log-segment.ts";
import { openStorage } from "../../src/storage/folder-storage.ts";
import type { VerdictKind } from "../../src/transport/verdict.ts";
import { commit, META, stored } from "../storage/support.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

async function writeData(directory: string, { nodeId = 2, hasMetPeer = true } = {}): Promise<void> {
  const create = { ...META, nodeId, incarnation: "da7a" };
  const { storage } = await openStorage({ directory, create, segmentBytes: 65_536 });
  await commit(storage, { promises: [{ group: 0, ballot: 513 }] });
  const peer = { incarnation: "ff", boot: 1, session: "s" };
  if (hasMetPeer) await stored((done) => storage.rememberPeer(1, peer, done));
  await storage.close();
}

/** Stores a verdict for node 2, and returns the check of its next start. */
function bar(directory: string, kind: VerdictKind = "emptied", id = "0e"): () => void {
  const configuration = { directory, nodeId: 2, autoJoin: "" } as Configuration;
  storeVerdict(configuration, { kind, peer: 1, reason: "" }, id, pino({ enabled: false }));
  return () => checkNoVerdict(configuration);
}

suite("cluster/verdict-file", (test) => {
  test("[D1] only a verdict for an emptied directory with another ID is deleted", async () => {
    await withTemporaryDirectory(async (directory) => {
      await writeData(directory);
      const names = readdirSync(directory);
      for (const kind of ["removed", "rolled-back", "replaced", "duplicate"] as const)
        assert.throws(bar(directory, kind), /cannot start/, kind);
      assert.throws(bar(directory, "emptied", "da7a"), /cannot start/);
      bar(directory)();
      assert.equal(readdirSync(directory), names);
    });
  });

  test("[D1] the data of another node, or data that has met no peer, ends no verdict", async () => {
    for (const data of [{ nodeId: 3 }, { hasMetPeer: false }]) {
      await withTemporaryDirectory(async (directory) => {
        await writeData(directory, data);
        assert.throws(bar(directory), /cannot start/);
      });
    }
  });

  test("[D1] a verdict stays if a file is missing or incomplete, or the data has a verdict of its own", async () => {
    const faults: Record<string, (path: string) => void> = {
      "state.plx": rmSync,
      [segmentName(1)]: (path) => truncateSync(path, 32),
      "verdict.txt": (path) => truncateSync(path, statSync(path).size - 2),
      "duplicate.txt": (path) => writeFileSync(path, ""),
    };
    await withTemporaryDirectory(async (root) => {
      await writeData(join(root, "data"));
      for (const [name, fault] of Object.entries(faults)) {
        const directory = join(root, name);
        cpSync(join(root, "data"), directory, { recursive: true });
        const start = bar(directory);
        fault(join(directory, name));
        assert.throws(start, /cannot start/, name);
      }
    });
  });

  test("[D1] a removed node cannot restart, even if writing verdict.txt fails", async () => {
    await withTemporaryDirectory((directory) => {
      const configuration = { directory, nodeId: 2, autoJoin: "" } as Configuration;
      // As on a full disk, the name exists but the write fails.
      mkdirSync(join(directory, "verdict.txt"));

      storeVerdict(
        configuration,
        { kind: "removed", peer: 1, reason: "" },
        "0e",
        pino({ enabled: false }),
      );

      assert.throws(() => checkNoVerdict(configuration), /cannot start/);
    });
  });

  test("[D1] a verdict that an earlier release stored prevents a start until it is deleted", async () => {
    await withTemporaryDirectory((directory) => {
      const start = (): void => checkNoVerdict({ directory, autoJoin: "" } as Configuration);
      for (const name of ["emptied.txt", "duplicate.txt"]) {
        writeFileSync(join(directory, name), "node 2 has lost its data\n");
        assert.throws(start, /cannot start. node 2 has lost its data/, name);
        rmSync(join(directory, name));
      }

      // Release 0.14.0 adds a link to its verdict, which remains after the operator deletes that file.
      writeFileSync(join(directory, "verdict.txt"), "");
      symlinkSync("verdict.txt", join(directory, "emptied.txt"));
      assert.throws(start, /cannot start/);
      rmSync(join(directory, "verdict.txt"));
      start();
    });
  });
});
