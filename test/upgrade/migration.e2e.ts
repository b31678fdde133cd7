/** LMDB data directories either migrate completely, however the first start is interrupted, or are rejected. */
import { execFileSync } from "node:child_process";
import fs, { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { StorageOpenError, type OpenedStorage } from "../../src/storage/folder-storage.ts";
import { openFolder } from "../../src/storage/folder.ts";
import { DATA_FILE, LMDB_FILE } from "../../src/storage/format.ts";
import { scan } from "../../src/storage/recovery.ts";
import { logOf, META, refusal, rowsOf, withFolder, withStorage } from "../storage/support.ts";
import { suite } from "../support/suite.ts";
import { fill } from "./fill.ts";

const FOLDERS = fileURLToPath(new URL("folders/", import.meta.url));

/** An LMDB file with the single entry `key` = `value` in its unnamed database, gzipped and base64-encoded. */
const ANOTHER_PROGRAMS =
  "H4sIAAAAAAACA+3XMQrCQBAF0MkKYiEkZ/ESnsMilbYRPJDXEE+R0itYeACFkCiJIKIWBt4rZtlh2GKaz0YMzZp6Op4Pqddvb0U38dq1FW/q5rMAAP7HN/n/SPVhvmf91+9n159fFku7B4Dfyj75/xfyHwAAAMYkPf3LU6So8zq3GwAAABinaVMnsS53++1qU5VxAwkDN64AMAAA";

function unpack(name: string, scratch: string): string {
  execFileSync("tar", ["-xzf", join(FOLDERS, `${name}.tar.gz`), "-C", scratch]);
  return join(scratch, name);
}

/** Returns the contents of a data directory as text. */
function contentsOf(opened: OpenedStorage): string {
  const { recovery, storage } = opened;
  const groups = Array.from({ length: META.groups }, (_, group) => {
    const { appliedIndex = 0, meta = [] } = recovery.checkpoint(group) ?? {};
    const rows = [...rowsOf(opened, group)].map(([row, bytes]) => [
      row,
      Buffer.from(bytes).toString("latin1"),
    ]);
    const log = logOf(opened, group).map((record) => ({ ...record, value: [...record.value] }));
    return { appliedIndex, meta: [...meta], rows, log, promise: recovery.promise(group) };
  });
  return JSON.stringify([groups, [...storage.peerStarts()]]);
}

/** Returns the contents of a new data directory that is filled like the old ones. */
async function expected(directory: string): Promise<string> {
  await withStorage(directory, fill);
  return withStorage(directory, contentsOf);
}

/** While `body` runs, copies the directory before each call that modifies or renames a file. */
async function copyBeforeEach(directory: string, body: () => Promise<unknown>): Promise<string[]> {
  const copies: string[] = [];
  const names = ["writeSync", "fsyncSync", "fdatasyncSync", "renameSync", "rmSync"] as const;
  const real = Object.fromEntries(names.map((name) => [name, fs[name]]));
  let copying = false;
  const observed = names.map((name) => {
    const call = fs[name] as (...args: unknown[]) => unknown;
    const observing = (...args: unknown[]): unknown => {
      if (!copying) {
        copying = true;
        const copy = `${directory}-${copies.length}`;
        const filter = (path: string): boolean => !path.includes("owner");
        cpSync(directory, copy, { recursive: true, filter });
        copies.push(copy);
        copying = false;
      }
      return call(...args);
    };
    return [name, observing];
  });
  Object.assign(fs, Object.fromEntries(observed));
  syncBuiltinESMExports();
  try {
    await body();
  } finally {
    Object.assign(fs, real);
    syncBuiltinESMExports();
  }
  return copies;
}

suite(
  "upgrade/migration",
  (test) => {
    test("a format 3 directory migrates to the same contents as a new one, whatever its page layout", () =>
      withFolder(async (directory) => {
        const scratch = join(directory, "..");
        const whole = await expected(directory);
        for (const name of ["format-3", "format-3-wide"]) {
          const old = unpack(name, scratch);

          for (let start = 1; start <= 2; start++) {
            assert.ok((await withStorage(old, contentsOf)) === whole, `${name}, start ${start}`);
          }
          const names = readdirSync(old).filter((file) => !/^(log|owner)-/.test(file));
          assert.equal(names, [DATA_FILE]);
        }
      }));

    test("a migration that is interrupted at any step loses no data", () =>
      withFolder(async (directory) => {
        const scratch = join(directory, "..");
        const whole = await expected(directory);
        const old = unpack("format-3", scratch);

        const copies = await copyBeforeEach(old, () => withStorage(old, () => undefined));

        assert.ok(copies.length > 10, `${copies.length} steps`);
        for (const [step, copy] of copies.entries()) {
          assert.ok((await withStorage(copy, contentsOf)) === whole, `step ${step}`);
          rmSync(copy, { recursive: true });
        }
      }));

    test("damage to an old data file is harmless, or is rejected without changing the file", () =>
      withFolder(async (directory) => {
        const scratch = join(directory, "..");
        const whole = await expected(directory);
        const old = unpack("format-3", scratch);
        const intact = readFileSync(join(old, LMDB_FILE));
        const prng = new Prng("upgrade/damage");
        let refused = 0;
        for (let round = 0; round < 60; round++) {
          const victim = `${old}-${round}`;
          cpSync(old, victim, { recursive: true });
          const bytes = Buffer.from(intact);
          const from = 4096 * prng.below(bytes.length >> 12);
          const other = 4096 * prng.below(bytes.length >> 12);
          if (round % 3 === 0) bytes.fill(prng.below(256), from, from + 4096);
          else if (round % 3 === 1) intact.copy(bytes, from, other, other + 4096);
          else bytes[from + prng.below(4096)] = prng.below(256);
          writeFileSync(join(victim, LMDB_FILE), bytes);
          try {
            assert.ok(
              (await withStorage(victim, contentsOf)) === whole,
              `round ${round}, byte ${from}`,
            );
          } catch (thrown) {
            if (!(thrown instanceof StorageOpenError)) throw thrown;
            refused += 1;
            assert.match(thrown.message, /damaged.* restore/);
            assert.ok(readFileSync(join(victim, LMDB_FILE)).equals(bytes));
          }
          rmSync(victim, { recursive: true });
        }
        assert.ok(refused > 5, `${refused} were refused`);
      }));

    test("inspecting an old directory does not migrate it", () =>
      withFolder(async (directory) => {
        const old = unpack("format-3", join(directory, ".."));
        const names = readdirSync(old);
        const before = readFileSync(join(old, LMDB_FILE));

        const folder = await openFolder({ directory: old, create: META });
        assert.is(scan(folder).recovery.checkpoint(0)?.appliedIndex, 60);
        folder.close();

        assert.equal(
          readdirSync(old).filter((name) => !/^owner-/.test(name)),
          names,
        );
        assert.ok(readFileSync(join(old, LMDB_FILE)).equals(before));
      }));

    test("another program's LMDB data is refused", () =>
      withFolder(async (directory) => {
        fs.mkdirSync(directory);
        const bytes = gunzipSync(Buffer.from(ANOTHER_PROGRAMS, "base64"));
        writeFileSync(join(directory, LMDB_FILE), bytes);

        const { code } = await refusal(directory);

        assert.is(code, "not-ours");
        assert.ok(readFileSync(join(directory, LMDB_FILE)).equals(bytes));
      }));
  },
  { timeoutMs: 120_000 },
);
