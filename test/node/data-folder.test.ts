/** Which data directories accept a corrected `--peers` list. */
// runner: slow
import * as assert from "uvu/assert";
import type { Configuration } from "../../src/config/configuration.ts";
import { foundingMember, foundingMembers } from "../../src/node/cluster.ts";
import type { DataFolder } from "../../src/node/data-folder.ts";
import { openDataFolder } from "../../src/node/data-folder.ts";
import type { FolderStorage } from "../../src/storage/folder-storage.ts";
import { accepted, checkpoint, commit, stored, withFolder } from "../storage/support.ts";
import { suite } from "../support/suite.ts";

const WRONG = "1=a:1,2=typo:1,3=c:1";
const CORRECT = "1=a:1,2=b:1,3=c:1";

function options(directory: string, peers: string, join = false): Configuration {
  const listed = peers === "" ? [] : peers.split(",").map(foundingMember);
  const identity = { clusterId: "c", nodeId: 1, groups: 2, given: new Set<string>() };
  return { directory, ...identity, peers: listed, join } as unknown as Configuration;
}

/** Opens the directory, calls `use`, closes it, and returns its identity. */
async function start(
  configuration: Configuration,
  use: (folder: DataFolder) => unknown = () => undefined,
): Promise<DataFolder["meta"]> {
  const folder = await openDataFolder(configuration, {});
  try {
    await use(folder);
  } finally {
    await folder.storage.close();
  }
  return folder.meta;
}

const USES: Readonly<Record<string, (storage: FolderStorage) => Promise<void>>> = {
  "a promise in any group": (storage) => commit(storage, { promises: [{ group: 1, ballot: 257 }] }),
  "an accepted entry": (storage) => commit(storage, { log: [accepted(1, 1)] }),
  "a checkpoint": (storage) => commit(storage, { state: [checkpoint(1, 5)] }),
  "a record of a peer": (storage) =>
    stored((done) => storage.rememberPeer(3, { incarnation: "ff", boot: 1, session: "s" }, done)),
};

suite("node/data-folder", (test) => {
  test("[D7] an unused directory stores a corrected list, and keeps its ID", () =>
    withFolder(async (directory) => {
      const first = await start(options(directory, WRONG));
      const second = await start(options(directory, CORRECT), ({ storage }) =>
        commit(storage, { log: [accepted(0, 1)] }),
      );
      assert.equal(second, { ...first, initialMembers: CORRECT });
      assert.equal(await start(options(directory, WRONG)), second);
    }));

  for (const [name, use] of Object.entries(USES)) {
    test(`[D7] the list is final after ${name}`, () =>
      withFolder(async (directory) => {
        const first = await start(options(directory, WRONG), ({ storage }) => use(storage));
        assert.equal(await start(options(directory, CORRECT)), first);
      }));
  }

  test("[D7] an unused initial member may join instead, but a joining node never bootstraps", () =>
    withFolder(async (directory) => {
      await start(options(directory, WRONG));
      assert.is((await start(options(directory, CORRECT, true))).initialMembers, "");
      const bootstrapping = options(directory, CORRECT);
      await start(bootstrapping, (folder) => {
        assert.throws(() => foundingMembers(bootstrapping, folder), /not created to bootstrap/);
      });
    }));

  test("[D7] a list without the node itself is not stored", () =>
    withFolder(async (directory) => {
      const first = await start(options(directory, WRONG));
      assert.equal(await start(options(directory, "")), first);
      assert.equal(await start(options(directory, "2=b:1,3=c:1")), first);
    }));
});
