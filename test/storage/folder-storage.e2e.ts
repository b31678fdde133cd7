/** Storage in real processes: kills, traced system calls, full disks, two processes on one directory, and long runs. */
// runner: slow
import * as assert from "uvu/assert";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import type { FolderStorage } from "../../src/storage/folder-storage.ts";
import { decodeStateRow } from "../../src/wire/state-codec.ts";
import { compile } from "../support/bundle.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import {
  accepted,
  checkpoint,
  commit,
  logOf,
  META,
  metaBytes,
  refusal,
  rowsOf,
  SEGMENT_BYTES,
  stringRow,
  withFolder,
  withStorage,
} from "./support.ts";

const ROUNDS = 25;
const COMMITS = 20_000;
const script = await compile(fileURLToPath(new URL("committing-process.ts", import.meta.url)));

function committing(directory: string, commits: number, bytes = 100): ManagedProcess {
  const args = [script, directory, String(commits), String(bytes)];
  return new ManagedProcess({ command: process.execPath, args });
}

/** The number in the last complete line of this kind, or 0. */
function last(kind: string, output: string): number {
  const lines = output.match(new RegExp(`^${kind} \\d+(?=\\n)`, "gm")) ?? [];
  return Number(lines.at(-1)?.split(" ")[1] ?? 0);
}

/** Asserts that the directory contains exactly the commits 1 to n and only complete checkpoints. Returns n. */
async function wholeCommits(directory: string): Promise<number> {
  return withStorage(directory, (opened) => {
    const { recovery } = opened;
    const groups = Array.from({ length: META.groups }, (_, group) => group);
    const newest = Math.max(...groups.map((group) => recovery.promise(group)));
    for (const group of groups) {
      const promise = recovery.promise(group);
      if (promise === 0) continue;
      assert.ok(newest - promise < META.groups, "no group lacks a commit");
      const log = logOf(opened, group);
      assert.equal(
        log,
        log.map(({ index, value }) => accepted(group, index, value.length)),
      );
      assert.is(log.at(-1)?.index, promise);
      log.forEach(({ index }, place) => {
        assert.is(
          index,
          promise - (log.length - 1 - place) * META.groups,
          "in order, without gaps",
        );
      });
      assert.ok(log.length >= Math.min(50, Math.ceil(promise / META.groups)));
      const checkpointed = recovery.checkpoint(group);
      if (checkpointed === null) continue;
      const { appliedIndex } = checkpointed;
      assert.ok(appliedIndex <= promise);
      assert.equal(Uint8Array.from(checkpointed.meta), metaBytes(appliedIndex));
      const rows = rowsOf(opened, group);
      assert.is([...rows.keys()].at(-1), appliedIndex);
      for (const [row, bytes] of rows) assert.equal(decodeStateRow(bytes), stringRow(row));
    }
    return newest;
  });
}

suite(
  "storage/folder-storage in processes",
  (test) => {
    test(`every acknowledged commit survives kill -9, whole and in order (${ROUNDS} rounds)`, () =>
      withFolder(async (directory) => {
        let acknowledged = 0;
        for (let round = 0; round < ROUNDS; round++) {
          const child = committing(directory, 0);
          await child.until(() => (last("done", child.stdout) > acknowledged ? true : null));
          await sleep((round * 7) % 60);
          await child.end("SIGKILL");
          const [begun, done] = [last("begin", child.stdout), last("done", child.stdout)];

          const found = await wholeCommits(directory);

          assert.ok(found >= done, `commit ${done} was acknowledged, the last one is ${found}`);
          assert.ok(found <= begun, `commit ${found} was never begun`);
          acknowledged = found;
        }
        assert.ok(acknowledged > ROUNDS);
      }));

    test("a folder that another process has open is refused, and is free once that one is killed", () =>
      withFolder(async (directory) => {
        const child = committing(directory, 0);
        await child.until(() => (last("done", child.stdout) > 0 ? true : null));

        const { code, message } = await refusal(directory);
        const second = committing(directory, 1);
        const exit = await second.waitForExit(20_000);
        const before = last("done", child.stdout);
        await child.until(() => (last("done", child.stdout) > before ? true : null));
        await child.end("SIGKILL");

        assert.is(code, "locked");
        assert.match(message, new RegExp(`in use by process ${child.pid};`));
        assert.is(exit.code, 1);
        assert.match(second.stdout, /refused locked/);
        assert.ok((await wholeCommits(directory)) > before);
      }));

    test(`the data folder stays bounded over ${COMMITS} commits of 1 KB`, () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          let early = 0;
          for (let index = 1; index <= COMMITS; index++) {
            const group = index % META.groups;
            const state =
              index >= 400 && index % 400 < META.groups ? [checkpoint(group, index - 8)] : [];
            await commit(storage, { log: [accepted(group, index, 1_000)], state });
            if (index === COMMITS / 4) early = bytesIn(directory);
          }
          const fileBytes = bytesIn(directory);
          const { segments } = storage.statistics();
          // Allow for a few segments that are preallocated or awaiting deletion.
          const bound = early + 8 * SEGMENT_BYTES;
          assert.ok(fileBytes <= bound, `${early} bytes grew to ${fileBytes}`);
          assert.ok(fileBytes < 8 * 1024 * 1024, `${fileBytes} bytes`);
          assert.ok(segments < 20, `${segments} segments`);
        });
        await withStorage(directory, (opened) => {
          const indexes = logOf(opened, 1).map(({ index }) => index);
          assert.is(indexes.at(-1), COMMITS - META.groups + 1);
          assert.ok(indexes.length < 300);
        });
      }));
  },
  { timeoutMs: 180_000 },
);

suite(
  "storage on a full disk",
  (test) => {
    test("on a full disk, each checkpoint either succeeds or fails without a trace, and no data is lost", () =>
      withFolder(async (directory) => {
        mountSmallDisk(directory, "60m");
        const source = fileURLToPath(new URL("checkpointing-process.ts", import.meta.url));
        const checkpointing = await compile(source);
        try {
          let refusals = 0;
          for (const seed of ["1", "2"]) {
            const child = new ManagedProcess({
              command: process.execPath,
              args: [checkpointing, `${directory}-${seed}`, seed, "60"],
            });
            const exit = await child.waitForExit(60_000);

            assert.is(child.stderr, "", `seed ${seed}`);
            assert.is(exit.code, 0, `seed ${seed}`);
            assert.not.match(child.stdout, /^lost/m);
            const lines = child.stdout.split("\n");
            const refused = lines.filter((line) => line.startsWith("refused"));
            for (const line of refused) assert.match(line, /ENOSPC: no space left on device/);
            const [, done, doneFull] = /^done (\d+) (\d+)/m.exec(child.stdout) ?? [];
            assert.ok(Number(done) > 30 && Number(doneFull) > 5, child.stdout);
            refusals += refused.length;
            rmSync(`${directory}-${seed}`, { recursive: true });
            rmSync(`${directory}-${seed}-ballast`, { force: true });
          }
          assert.ok(refusals > 0, "the disk was full");
        } finally {
          spawnSync("umount", ["-l", dirname(directory)]);
        }
      }));

    test("a full disk fails the commit with the reason, and the same commit works once there is room", () =>
      withFolder(async (directory) => {
        mountSmallDisk(directory, "24m");
        try {
          const child = committing(directory, 0, 20_000);
          await child.until(() =>
            /^failed no space left on the device/m.test(child.stdout) ? true : null,
          );
          // Wait for repeated failures with no success in between. A segment that could not be preallocated
          // frees its space, which allows a few more commits.
          const full =
            /(?<=\n)(?:failed no space left on the device .*\n(?:(?:checkpoint|begin) .*\n)*){8}$/;
          await child.until(() => (full.test(child.stdout.slice(-10_000)) ? true : null), 60_000);
          const done = last("done", child.stdout);

          spawnSync("mount", ["-o", "remount,size=96m", dirname(directory)]);
          await child.until(() => (last("done", child.stdout) > done + 10 ? true : null));
          await child.end("SIGKILL");

          assert.ok((await wholeCommits(directory)) > done + 10);
        } finally {
          spawnSync("umount", ["-l", dirname(directory)]);
        }
      }));

    test("a stopped or killed node restarts repeatedly on a completely full disk", () =>
      withFolder(async (directory) => {
        mountSmallDisk(directory, "24m");
        try {
          let index = 1;
          /** Writes smaller and smaller checkpoints until none fits. */
          const checkpointUntilFull = async (storage: FolderStorage): Promise<void> => {
            for (let bytes = 1_000_000; bytes >= 1; bytes = Math.floor(bytes / 10)) {
              for (;;) {
                const row = stringRow(index + 1, "x".repeat(bytes));
                try {
                  await commit(storage, { state: [checkpoint(0, index + 1, [row])] });
                  index += 1;
                } catch (thrown) {
                  assert.match(String(thrown), /ENOSPC/);
                  break;
                }
              }
            }
          };
          await withStorage(directory, async ({ storage }) => {
            await commit(storage, { log: [accepted(1, 1)], state: [checkpoint(0, index)] });
            fillDisk(directory);
            await checkpointUntilFull(storage);
          });
          for (let round = 0; round < 5; round++) {
            fillDisk(directory);
            if (round % 2 === 1) {
              const child = committing(directory, 0);
              await child.until(() => (child.stdout.includes("opened\n") ? true : null));
              await child.end("SIGKILL");
              fillDisk(directory);
            }
            await withStorage(directory, async (opened) => {
              // The other process may have had room for some checkpoints of its own.
              assert.ok(rowsOf(opened, 0).size >= index - 1, `round ${round}`);
              await checkpointUntilFull(opened.storage);
            });
          }
        } finally {
          spawnSync("umount", ["-l", dirname(directory)]);
        }
      }));
  },
  { timeoutMs: 180_000, needs: ["mount", "umount", "root", "namespaces"] },
);

suite(
  "storage with traced system calls",
  (test) => {
    test("a commit is acknowledged only after one log write and one fsync", () =>
      withFolder(async (directory) => {
        const trace = join(dirname(directory), "trace");
        const calls = "trace=write,writev,pwrite64,pwritev,pwritev2,fdatasync,fsync";
        const child = new ManagedProcess({
          command: "strace",
          args: ["-f", "--seccomp-bpf", "-y", "-s", "24", "-e", calls, "-o", trace].concat([
            process.execPath,
            script,
            directory,
            "20",
          ]),
        });
        await child.waitForExit(60_000);

        const commits = tracedCommits(readFileSync(trace, "utf8"));

        assert.is(commits.length, 20);
        for (const events of commits) assert.is(events.join(" "), "log flush");
      }));
  },
  { timeoutMs: 180_000, needs: "strace" },
);

function bytesIn(directory: string): number {
  // Segments are created and deleted concurrently.
  const sizeOf = (name: string): number =>
    statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0;
  return readdirSync(directory).reduce((sum, name) => sum + sizeOf(name), 0);
}

/** Uses up all free space on the data directory's disk. */
function fillDisk(directory: string): void {
  const ballast = openSync(`${directory}-ballast`, "a");
  for (let step = 1024 * 1024; step >= 1;) {
    try {
      writeSync(ballast, new Uint8Array(step));
    } catch {
      step /= 2;
    }
  }
  closeSync(ballast);
}

/** Mounts a file system of the given size for the data directory. */
function mountSmallDisk(directory: string, size: string): void {
  const place = dirname(directory);
  mkdirSync(place, { recursive: true });
  const options = ["-t", "tmpfs", "-o", `size=${size}`, "tmpfs", place];
  const { status, stderr } = spawnSync("mount", options, { encoding: "utf8" });
  assert.is(status, 0, stderr);
}

/**
 * Returns each traced commit's operations on the active segment between `begin` and `done`: `log` for a write,
 * and `flush` for a completed fdatasync. The second segment is preallocated concurrently, under a temporary
 * name.
 */
function tracedCommits(trace: string): string[][] {
  const commits: string[][] = [];
  let events: string[] | null = null;
  /** The threads with an fdatasync of the segment in progress. strace reports its start and end separately. */
  const flushing = new Set<string>();
  for (const line of trace.split("\n")) {
    const thread = line.split(" ")[0] ?? "";
    if (/write\(1<.*"begin /.test(line)) events = [];
    if (/write\(1<.*"done /.test(line) && events !== null) {
      commits.push(events);
      events = null;
    }
    const ofSegment = /\(\d+<[^>]*log-0000000001\.plx>/.test(line);
    if (ofSegment && / (?:writev|pwrite64|pwritev2?)\(/.test(line)) events?.push("log");
    if (ofSegment && / fdatasync\(/.test(line)) {
      if (/= 0$/.test(line)) events?.push("flush");
      else flushing.add(thread);
    }
    if (/<\.\.\. fdatasync resumed>\)\s+= 0/.test(line) && flushing.delete(thread)) {
      events?.push("flush");
    }
  }
  return commits;
}
