/** Errors when opening a data directory. Each has a code and a one-line remedy, and leaves the directory unchanged. */
// runner: slow
import * as assert from "uvu/assert";
import fs, {
  chmodSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { DATA_FILE, META_ROW } from "../../src/storage/format.ts";
import { openStorage, type StorageOpenError } from "../../src/storage/folder-storage.ts";
import { ownFolder } from "../../src/storage/folder-owner.ts";
import { StateFile } from "../../src/storage/state-file.ts";
import { released } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { accepted, commit, logOf, META, refusal, withFolder, withStorage } from "./support.ts";

async function create(directory: string): Promise<void> {
  await withStorage(directory, async ({ storage }) => {
    await commit(storage, { log: [accepted(0, 1)] });
  });
}

/**
 * Lists the files except log segments, whose preallocated number varies, and the spare owner record. The owner
 * record's number is masked, because each open increments it.
 */
function otherFiles(directory: string): string[] {
  return readdirSync(directory)
    .filter((name) => !name.startsWith("log-") && name !== "owner-next.json")
    .map((name) => name.replace(/\d{8}/, "N"))
    .sort();
}

/** Gives the folder another identity behind the storage's back. */
function changeMeta(directory: string, meta: Uint8Array): void {
  const state = StateFile.open(join(directory, DATA_FILE));
  state.append((transaction) => {
    transaction.value(META_ROW, meta);
  });
  state.close();
}

async function refuses(opening: Promise<unknown>, code: string): Promise<void> {
  const thrown = await opening.then(
    () => null,
    (reason: unknown) => reason,
  );
  assert.is((thrown as StorageOpenError | null)?.code, code);
}

suite(
  "storage/folder",
  (test, linuxTest) => {
    test("an existing directory keeps its identity, and ignores the one for a new directory", () =>
      withFolder(async (directory) => {
        await create(directory);

        const other = { ...META, clusterId: "ff", groups: 64, nodeId: 9 };
        await withStorage(
          directory,
          ({ meta }) => {
            assert.equal(meta, META);
          },
          { create: other, expect: { clusterId: META.clusterId, nodeId: 1, groups: 4 } },
        );
      }));

    test("a folder of another cluster, node or number of groups is refused", () =>
      withFolder(async (directory) => {
        await create(directory);

        const cluster = await refusal(directory, { expect: { clusterId: "ff" } });
        const node = await refusal(directory, { expect: { nodeId: 2 } });
        const groups = await refusal(directory, { expect: { groups: 8 } });

        assert.is(cluster.code, "other-cluster");
        assert.match(cluster.message, /belongs to cluster 00c0ffee00c0ffee, not ff; choose/);
        assert.match(cluster.message, "--cluster-id 00c0ffee00c0ffee");
        assert.is(node.code, "other-node");
        assert.is(groups.code, "other-groups");
        assert.match(groups.message, /was created with 4 groups, not 8; .*--groups 4/);
        assert.equal(otherFiles(directory), ["owner-N.json", DATA_FILE]);
      }));

    test("a folder with other files is refused and left as it is", () =>
      withFolder(async (directory) => {
        mkdirSync(directory);
        writeFileSync(join(directory, "letter.txt"), "dear");

        const { code, message } = await refusal(directory);

        assert.is(code, "not-ours");
        assert.match(message, /letter\.txt/);
        assert.equal(readdirSync(directory), ["letter.txt"]);
      }));

    test("a data file that is another program's is refused and left as it is", () =>
      withFolder(async (directory) => {
        for (const [name, code] of [
          ["data.mdb", "not-ours"],
          [DATA_FILE, "corrupt"],
        ] as const) {
          mkdirSync(directory);
          writeFileSync(join(directory, name), "x".repeat(10_000));

          assert.is((await refusal(directory)).code, code);
          assert.equal(otherFiles(directory), [name, "owner-N.json"].sort());
          assert.is(readFileSync(join(directory, name), "latin1"), "x".repeat(10_000));
          rmSync(directory, { recursive: true });
        }
      }));

    test("the error for a directory in a newer format names the format", () =>
      withFolder(async (directory) => {
        await create(directory);
        changeMeta(directory, Uint8Array.of(7, 1, 2, 3));

        const { code, message } = await refusal(directory);

        assert.is(code, "newer-format");
        assert.match(message, /has format 7, .* reads up to 5/);
      }));

    test("a directory in format 1 is rejected with advice", () =>
      withFolder(async (directory) => {
        await create(directory);
        changeMeta(directory, released("folder-v1/meta"));

        const { code, message } = await refusal(directory);

        assert.is(code, "older-format");
        assert.match(message, /has format 1, .* start with a new or empty directory/);
      }));

    test("log segments without a state file are reported as damage, not as unrelated files", () =>
      withFolder(async (directory) => {
        await create(directory);
        rmSync(join(directory, DATA_FILE));

        const { code, message } = await refusal(directory);

        assert.is(code, "corrupt");
        assert.match(message, /state\.plx: it is missing/);
      }));

    test("a data file that is cut within its first transaction is refused, and stays as it is", () =>
      withFolder(async (directory) => {
        await create(directory);
        const path = join(directory, DATA_FILE);
        for (const bytes of [100, 33, 32, 31, 1, 0]) {
          truncateSync(path, bytes);

          const { code, message } = await refusal(directory);

          assert.is(code, "corrupt", `${bytes} bytes`);
          assert.match(message, /state\.plx: .* restore/);
          assert.is(statSync(path).size, bytes);
          assert.equal(otherFiles(directory), ["owner-N.json", DATA_FILE]);
        }
      }));

    test("a path that is a file, or below a file, is refused", () =>
      withFolder(async (directory) => {
        writeFileSync(directory, "");

        for (const path of [directory, join(directory, "below")]) {
          const { code, message } = await refusal(path);
          assert.is(code, "unwritable");
          assert.match(message, /it is a file|ENOTDIR/);
        }
      }));

    test("a folder that is open is refused, and free again after close", () =>
      withFolder(async (directory) => {
        const first = await openStorage({ directory, create: META });
        await commit(first.storage, { log: [accepted(0, 1)] });
        const before = otherFiles(directory);

        const { code, message } = await refusal(directory);
        await commit(first.storage, { log: [accepted(0, 2)] });
        const after = otherFiles(directory);
        await first.storage.close();

        assert.is(code, "locked");
        assert.match(message, new RegExp(`in use by process ${process.pid}; stop`));
        assert.equal(after, before);
        await withStorage(directory, (opened) => {
          assert.is(logOf(opened, 0).length, 2);
        });
      }));

    linuxTest(
      "a data directory unpacked without its lock socket opens, even if its former owner's pid is in use",
      () =>
        withFolder(async (directory) => {
          await create(directory);
          const owner = { pid: process.ppid, socket: "owner-0123456789ab.sock" };
          writeFileSync(join(directory, "owner-00000009.json"), JSON.stringify(owner));

          await withStorage(directory, (opened) => {
            assert.is(logOf(opened, 0).length, 1);
          });
        }),
    );

    linuxTest("a folder that is open is refused though its socket was deleted", () =>
      withFolder((directory) =>
        withStorage(directory, async () => {
          for (const name of readdirSync(directory)) {
            if (name.endsWith(".sock")) rmSync(join(directory, name));
          }

          assert.is((await refusal(directory)).code, "locked");
        }),
      ),
    );

    test("exactly one of several concurrent opens of a data directory succeeds, even if the directory is new", () =>
      withFolder(async (directory) => {
        for (let round = 0; round < 3; round++) {
          const results = await Promise.allSettled(
            [1, 2, 3].map(() => openStorage({ directory, create: META })),
          );
          const winners = results.filter((result) => result.status === "fulfilled");
          assert.is(winners.length, 1);
          await winners[0]?.value.storage.close();
        }
      }));

    test("a folder with a path too long for a socket address can be opened and is guarded", () =>
      withFolder(async (short) => {
        const directory = join(short, "long-".repeat(30), "longer-".repeat(20));
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { log: [accepted(0, 1)] });
          assert.is((await refusal(directory)).code, "locked");
        });
        assert.equal(otherFiles(directory), ["owner-N.json", DATA_FILE]);
      }));

    test("a failed write of the owner record leaves no files behind", () =>
      withFolder(async (directory) => {
        await create(directory);
        const before = otherFiles(directory);
        const { linkSync } = fs;
        fs.linkSync = () => {
          throw Object.assign(new Error("no links here"), { code: "EPERM" });
        };
        syncBuiltinESMExports();
        try {
          assert.match((await refusal(directory)).message, /cannot be used \(no links here\)/);
        } finally {
          fs.linkSync = linkSync;
          syncBuiltinESMExports();
        }
        assert.equal(otherFiles(directory), before);
      }));

    test("a process with an outdated owner check cannot take the directory from a newer owner", () =>
      withFolder(async (directory) => {
        await create(directory);
        const number = (): number =>
          Number(/owner-(\d{8})/.exec(readdirSync(directory).join())?.[1]);
        const late = number();
        // Two later owners have come, so the record name that the late process will use is free again.
        await create(directory);
        await withStorage(directory, async () => {
          const { readdirSync: read } = fs;
          let calls = 0;
          Object.assign(fs, {
            readdirSync: (path: string) => {
              calls += 1;
              return calls <= 2 ? [`owner-${String(late).padStart(8, "0")}.json`] : read(path);
            },
          });
          syncBuiltinESMExports();
          try {
            await refuses(ownFolder(directory), "locked");
          } finally {
            Object.assign(fs, { readdirSync: read });
            syncBuiltinESMExports();
          }
          assert.is(number(), late + 2);
        });
      }));

    test("opening a data directory removes other users' permissions", () =>
      withFolder(async (directory) => {
        const readable = (): string[] =>
          [".", ...readdirSync(directory)].filter(
            (name) => (statSync(join(directory, name)).mode & 0o077) !== 0,
          );
        await withStorage(directory, ({ storage }) => commit(storage, { log: [accepted(0, 1)] }));
        assert.equal(readable(), []);
        chmodSync(directory, 0o755);
        for (const name of readdirSync(directory)) chmodSync(join(directory, name), 0o664);

        await withStorage(directory, () => {
          assert.equal(readable(), []);
        });
        assert.is(statSync(directory).mode & 0o777, 0o700);
      }));

    test("a start that was interrupted before it wrote anything leaves a folder that opens", () =>
      withFolder(async (directory) => {
        mkdirSync(directory);
        writeFileSync(join(directory, "data.mdb"), "");
        writeFileSync(join(directory, `${DATA_FILE}.new`), "PAX");
        writeFileSync(join(directory, "owner.json"), '{"pid":2147483646,"socket":null}\n');

        await create(directory);

        assert.equal(otherFiles(directory), ["owner-N.json", DATA_FILE]);
      }));
  },
  { timeoutMs: 120_000 },
);
