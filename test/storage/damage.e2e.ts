/**
 * A node that starts on a damaged data directory must serve every acknowledged key, or exit with a one-line
 * error and a non-zero code. It must never hang, crash, or become ready with acknowledged data missing.
 *
 * The recovery code is tested in this process on hundreds of damaged copies, each compared with the original
 * contents. A real node is started on some of them.
 *
 * `DAMAGE_ROUNDS` sets the number of cases per kind of damage, `DAMAGE_STARTS` the number of node starts, and
 * `DAMAGE_SEED` the seed.
 */
// runner: slow
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { StateWrite } from "../../src/base/ports.ts";
import { Prng } from "../../src/base/prng.ts";
import { openFolder } from "../../src/storage/folder.ts";
import { segmentName, segmentNumber } from "../../src/storage/log-segment.ts";
import { StorageOpenError } from "../../src/storage/open-error.ts";
import { scan } from "../../src/storage/recovery.ts";
import { decodeStateRow } from "../../src/wire/state-codec.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { type Paxlock, paxlockCommand, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { DAMAGES, isUsed } from "./damages.ts";
import {
  accepted,
  checkpoint,
  commit,
  copyFolder,
  META,
  stored,
  stringRow,
  withStorage,
} from "./support.ts";

const ROUNDS = Number(process.env["DAMAGE_ROUNDS"] ?? 40);
const STARTS = Number(process.env["DAMAGE_STARTS"] ?? 30);
const SEED = process.env["DAMAGE_SEED"] ?? "1";
const LIMIT_MS = 30_000;
const REFUSED = / is (damaged|not a Paxlock data directory).* restore .* backup/;

/** The contents of a data directory, keyed by location. */
type Contents = ReadonlyMap<string, string>;

/** The number of commits after the last checkpoint in the crashed copy. */
const TAIL = 30;

/**
 * How many commits each kind of damage may remove from the end of a log with no recorded length. Such damage
 * cannot be distinguished from a write that a crash interrupted.
 */
const LOOKS_CUT_OFF: Readonly<Record<string, number>> = {
  "a zeroed sector": 1,
  "a zeroed page": Math.ceil(4_096 / 1_500),
  "a sector in another's place": 1,
  "a page in another's place": Math.ceil(4_096 / 1_500),
  "swapped sectors": 1,
  "swapped pages": Math.ceil(4_096 / 1_500),
  "a file that is cut": TAIL,
  "a file that is zeros from somewhere on": TAIL,
};

/** By group and applied log index: the rows of each checkpoint that {@link make} makes. */
const checkpointed = new Map<string, ReadonlyMap<string, string>>();

/** Records the expected rows after a group's next checkpoint. */
function remember({ group, appliedIndex, rows }: StateWrite, before: Map<string, string>): void {
  for (const { row, bytes } of rows) {
    if (bytes === null) before.delete(`row ${group} ${row}`);
    else before.set(`row ${group} ${row}`, text(bytes));
  }
  checkpointed.set(`${group} ${appliedIndex}`, new Map(before));
}

/**
 * Returns true if each group has one of its checkpoints and the complete log after it. A crash that truncates
 * the state file leaves such a directory.
 */
function isEarlierState(whole: Contents, found: Contents): boolean {
  for (const [place, value] of whole) {
    if (/^(log|promise)/.test(place) && found.get(place) !== value) return false;
  }
  for (let group = 0; group < META.groups; group++) {
    const rows = [...found].filter(([place]) => place.startsWith(`row ${group} `));
    const index = found.get(`checkpoint ${group}`) ?? "";
    const expected = checkpointed.get(`${group} ${index}`) ?? new Map<string, string>();
    if (rows.length !== expected.size) return false;
    if (rows.some(([place, value]) => expected.get(place) !== value)) return false;
  }
  return true;
}

/**
 * Waits until a directory has only the segments in use and a preallocated one. Segments are deleted and preallocated in
 * the background, and closing the storage cancels that work.
 */
async function untilSegmentsSettle(directory: string, inUse: number): Promise<void> {
  await until("old segments are deleted and the next one is preallocated", () => {
    const segments = readdirSync(directory).flatMap((name) => segmentNumber(name) ?? []);
    const newest = join(directory, segmentName(Math.max(...segments)));
    return segments.length === inUse + 1 && !isUsed(newest);
  });
}

/**
 * Creates a data directory with checkpoints, rows in all kinds of pages, truncated and live records, peers and
 * several segments. `crashed` receives a copy as after a crash, and `closed` a copy as after a clean shutdown.
 */
async function make(
  incarnation: string,
  { crashed, closed }: { readonly crashed: string; readonly closed: string },
): Promise<void> {
  const create = { ...META, incarnation, clusterId: incarnation };
  await withStorage(
    closed,
    async ({ storage }) => {
      const held = Array.from({ length: META.groups }, () => new Map<string, string>());
      const save = async (write: StateWrite): Promise<void> => {
        await commit(storage, { state: [write] });
        remember(write, held[write.group] ?? new Map<string, string>());
      };
      for (let index = 1; index <= 120; index++) {
        const group = index % META.groups;
        const rows = Array.from({ length: 12 }, (_, row) => stringRow(index * 12 + row));
        const removed = index > 40 ? [(index - 40) * 12 + 1, (index - 40) * 12 + 7] : [];
        await commit(storage, {
          log: [accepted(group, index, 1_500), accepted((group + 1) % META.groups, index, 40)],
          promises: [{ group, ballot: index * 256 + 1 }],
        });
        if (index % 3 > 0) continue;
        await save({
          ...checkpoint(group, index, rows, removed),
          cutThrough: Math.max(0, index - 60),
        });
      }
      await save(checkpoint(3, 121, [stringRow(9_999, "x".repeat(9_000))]));
      for (let index = 121; index <= 120 + TAIL; index++) {
        await commit(storage, { log: [accepted(index % 2, index, 1_500)] });
      }
      // The state file is written in order, so this also waits until it records the newest segment.
      await stored((done) => {
        storage.rememberPeer(2, { incarnation: "00ff00ff00ff00ff", boot: 7, session: "0a" }, done);
      });
      await untilSegmentsSettle(closed, storage.statistics().segments);
      copyFolder(closed, crashed);
    },
    { create },
  );
}

/** Reads a data directory's contents as node startup does. Rejects if the directory cannot be opened. */
async function contentsOf(directory: string): Promise<Contents> {
  const folder = await openFolder({ directory, create: META });
  try {
    const { recovery, boot, peers, promises } = scan(folder);
    const contents = new Map<string, string>([["boot", String(boot)]]);
    for (const [node, start] of peers) contents.set(`peer ${node}`, JSON.stringify(start));
    for (let group = 0; group < recovery.groups; group++) {
      const checkpointed = recovery.checkpoint(group);
      contents.set(`promise ${group}`, String(promises[group]));
      contents.set(`checkpoint ${group}`, String(checkpointed?.appliedIndex));
      contents.set(`meta ${group}`, text(checkpointed?.meta ?? new Uint8Array()));
      recovery.rows(group, (row, bytes) => {
        // Check that each row is stored under its own id, as `node/recovery.ts` does.
        if (decodeStateRow(bytes)?.row !== row) throw recovery.damage(`row ${row}`, "misplaced");
        contents.set(`row ${group} ${row}`, text(bytes));
      });
      recovery.log(group, ({ index, ballot, value }) => {
        contents.set(`log ${group} ${index}`, `${ballot} ${text(value)}`);
      });
    }
    return contents;
  } finally {
    folder.close();
  }
}

function text(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("latin1");
}

/** Returns the locations at which a damaged directory differs from the intact one, in the intact one's order. */
function difference(whole: Contents, found: Contents): string[] {
  const added = [...found.keys()].filter((place) => !whole.has(place));
  return [...whole.keys()].filter((place) => found.get(place) !== whole.get(place)).concat(added);
}

/** Returns the data directory's contents, or the error from opening it. */
async function outcome(directory: string): Promise<StorageOpenError | Contents> {
  try {
    return await contentsOf(directory);
  } catch (thrown) {
    if (thrown instanceof StorageOpenError) return thrown;
    throw thrown;
  }
}

/** Returns whether these locations are the last commits, at most `count`, of the crashed copy. */
function isTail(places: readonly string[], count: number): boolean {
  const indexes = Array.from({ length: places.length }, (_, back) => 120 + TAIL - back);
  const expected = indexes.map((index) => `log ${index % 2} ${index}`);
  return places.length <= count && expected.every((place) => places.includes(place));
}

/** Fills a node with keys, some of them large, and kills it. Returns the keys and their values. */
async function fill(directory: string): Promise<ReadonlyMap<string, string>> {
  const held = new Map<string, string>();
  await withPaxlock({ directory }, async (paxlock: Paxlock) => {
    for (const part of ["early", "late"]) {
      const client = await paxlock.client();
      for (let number = 0; number < 300; number++) {
        const value = number % 100 === 99 ? "v".repeat(20_000) : `me-${number}`;
        assert.is(await client.call("SET", `${part}:${number}`, value), "OK");
        held.set(`${part}:${number}`, value);
      }
      // A shutdown writes checkpoints. The later keys exist only in the log.
      if (part === "early") await paxlock.restart();
    }
    await paxlock.kill("SIGKILL");
  });
  return held;
}

/** Starts a node on the directory. Returns null if it serves all keys, and otherwise its error line. */
async function start(directory: string, held: ReadonlyMap<string, string>): Promise<string | null> {
  const port = await freePort();
  const node = new ManagedProcess(
    paxlockCommand(["serve", "--port", String(port), "--dir", directory]),
  );
  try {
    for (let waitedMs = 0; node.exit === null; waitedMs += 20) {
      assert.ok(waitedMs < LIMIT_MS, "a start ends or serves in time");
      if (/"msg":"[^"]*ready/.test(node.stdout)) {
        await checkAll(port, held);
        return null;
      }
      await sleep(20);
    }
    assert.is(node.exit.signal, null, node.describe());
    assert.is(node.exit.code, 1, node.describe());
    const lines = node.stderr.split("\n").filter((line) => line !== "");
    assert.is(lines.length, 1, node.describe());
    return lines[0] ?? "";
  } finally {
    if (node.exit === null) await node.end("SIGKILL");
  }
}

async function checkAll(port: number, held: ReadonlyMap<string, string>): Promise<void> {
  const client = await RespClient.connect({ port });
  try {
    assert.is(await client.call("DBSIZE"), held.size);
    for (const [key, value] of held) assert.is(await client.call("GET", key), value, key);
    assert.is(await client.call("SET", "one more", "key"), "OK");
  } finally {
    client.close();
  }
}

suite(
  "storage/damage",
  (test) => {
    test(`every kind of file damage is detected or harmless (${ROUNDS} places each, seed ${SEED})`, () =>
      withTemporaryDirectory(async (scratch) => {
        const [closed, crashed, other] = ["closed", "crashed", "other"].map((name) =>
          join(scratch, name),
        ) as [string, string, string];
        await make("0123456789abcdef", { closed, crashed });
        await make("fedcba9876543210", { closed: other, crashed: join(scratch, "unused") });
        const directory = join(scratch, "victim");
        const wrong: string[] = [];
        for (const [source, extentIsRecorded] of [
          [closed, true],
          [crashed, false],
        ] as const) {
          const whole = await contentsOf(source);
          assert.ok(whole.size > 400, `${whole.size} values`);
          for (const [kind, damage] of Object.entries(DAMAGES)) {
            const prng = new Prng(`damage/${SEED}/${kind}`);
            let refused = 0;
            for (let round = 0; round < ROUNDS; round++) {
              copyFolder(source, directory);
              const place = damage({ directory, other, prng });

              const result = await outcome(directory);

              rmSync(directory, { recursive: true });
              if (result instanceof StorageOpenError) {
                refused += 1;
                assert.match(result.message, REFUSED, `${kind}: ${place}: ${result.message}`);
                continue;
              }
              const excused = extentIsRecorded ? 0 : (LOOKS_CUT_OFF[kind] ?? 0);
              const lost = difference(whole, result);
              if (isTail(lost, excused)) continue;
              if (LOOKS_CUT_OFF[kind] !== undefined && isEarlierState(whole, result)) continue;
              wrong.push(`${kind} of ${source}, ${place}: ${lost.slice(0, 5).join(", ")}`);
            }
            if (refused < ROUNDS / 8) wrong.push(`${kind}: ${refused} of ${ROUNDS} were refused`);
          }
        }
        assert.equal(wrong, []);
      }));

    test(`a node with a damaged directory serves all keys, or exits with a one-line error (${STARTS} starts, seed ${SEED})`, () =>
      withTemporaryDirectory(async (scratch) => {
        const [whole, other, directory] = ["whole", "other", "victim"].map((name) =>
          join(scratch, name),
        ) as [string, string, string];
        const held = await fill(whole);
        await fill(other);
        const prng = new Prng(`damage/${SEED}/starts`);
        let refused = 0;
        // This log has no recorded length, so skip damage that looks like a write interrupted by a crash.
        const kinds = Object.keys(DAMAGES).filter((kind) => LOOKS_CUT_OFF[kind] === undefined);
        for (let round = 0; round < STARTS; round++) {
          copyFolder(whole, directory);
          const kind = kinds[round % kinds.length] ?? "";
          const place = DAMAGES[kind]?.({ directory, other, prng });

          const line = await start(directory, held);

          rmSync(directory, { recursive: true });
          if (line === null) continue;
          refused += 1;
          assert.match(line, REFUSED, `${kind}: ${place ?? ""}: ${line}`);
        }
        assert.ok(refused > STARTS / 4, `${refused} of ${STARTS} starts were refused`);
      }));
  },
  { timeoutMs: 600_000 },
);
