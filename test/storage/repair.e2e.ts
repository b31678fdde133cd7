/** An open storage finds damage to its files and repairs it, so that the next start finds everything that was stored. */
import { readFileSync, rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { FolderStorage } from "../../src/storage/folder-storage.ts";
import { DATA_FILE } from "../../src/storage/format.ts";
import { endOfBytes, segmentName } from "../../src/storage/log-segment.ts";
import { withFile, writeAll } from "../../src/storage/rewrite.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import {
  accepted,
  checkpoint,
  commit,
  logOf,
  META,
  rowsOf,
  stored,
  stringRow,
  withFolder,
  withStorage,
} from "./support.ts";

const FAST = { verifyPauseMs: 1 };
const PEER = { incarnation: "peer-directory", boot: 7, session: "session", logEnd: 9, ip: "::2" };
const ROWS = [stringRow(2), stringRow(3)];
/** They fill two segments and part of a third. */
const RECORDS = Array.from({ length: 14 }, (_, at) => accepted(at % 2, 10 + at, 10_000));

type Damage = (path: string) => void;

function flip(place: number | string | ((bytes: Buffer) => number)): Damage {
  return (path) => {
    const bytes = readFileSync(path);
    const at =
      typeof place === "function"
        ? place(bytes)
        : typeof place === "string"
          ? bytes.indexOf(place)
          : place;
    withFile(path, "r+", (file) => writeAll(file, Uint8Array.of(bytes.readUInt8(at) ^ 1), at));
  };
}

const lastByte = flip((bytes) => bytes.length - 1);
const lastWrite = flip((bytes) => endOfBytes(bytes) - 12);

const DAMAGES: readonly (readonly [string, string, Damage])[] = [
  ["a live row", DATA_FILE, flip("owner-2")],
  ["a deleted row", DATA_FILE, flip("owner-1")],
  ["the node's identity", DATA_FILE, flip(META.incarnation)],
  ["a peer record", DATA_FILE, flip(PEER.incarnation)],
  ["the header", DATA_FILE, flip(3)],
  ["the last catalogue", DATA_FILE, lastWrite],
  ["the free space", DATA_FILE, lastByte],
  ["the length", DATA_FILE, (path) => truncateSync(path, 100)],
  ["the directory entry", DATA_FILE, rmSync],
  ["a promise", segmentName(1), flip(62)],
  ["the header", segmentName(2), flip(3)],
  ["the length", segmentName(2), (path) => truncateSync(path, 20_000)],
  ["the directory entry", segmentName(2), rmSync],
  ["the last commit", segmentName(3), lastWrite],
  ["the free space", segmentName(3), lastByte],
  ["the preallocated space", segmentName(4), lastByte],
];

async function fill(storage: FolderStorage, directory: string): Promise<void> {
  await commit(storage, { promises: [{ group: 3, ballot: 513 }] });
  for (const record of RECORDS) {
    await commit(storage, { log: [record] });
    const next = join(directory, segmentName(storage.statistics().segments + 1));
    await until(
      "the next segment is ready",
      () => statSync(next, { throwIfNoEntry: false }) ?? null,
    );
  }
  for (const group of [0, 1]) {
    await commit(storage, {
      state: [checkpoint(group, 1, [stringRow(1), ...ROWS]), checkpoint(group, 2, [], [1])],
    });
  }
  await stored((done) => storage.rememberPeer(2, PEER, done));
}

/** Makes the writes that a replica would make. */
async function help(storage: FolderStorage, rows = ROWS): Promise<void> {
  const { damage } = storage;
  if (damage === null) return;
  if (damage.needsCommit) await stored((done) => storage.commit({ log: [], promises: [] }, done));
  const rewritten = { damage: damage.id, rows: ROWS.length };
  await commit(storage, {
    state: damage.groups.map((group) => ({ ...checkpoint(group, 2, rows), rewritten })),
  });
}

async function untilRepaired(storage: FolderStorage): Promise<void> {
  await until("the damage is found", () => storage.statistics().damagedFiles > 0);
  await until("the damage is repaired", async () => {
    await help(storage);
    return storage.damage === null;
  });
}

function assertComplete(directory: string): Promise<void> {
  return withStorage(directory, (opened) => {
    assert.equal([opened.meta, opened.boot, opened.recovery.promise(3)], [META, 2, 513]);
    assert.equal(opened.storage.peerStarts().get(2), PEER);
    for (const id of [0, 1]) {
      assert.equal([...rowsOf(opened, id).keys()], [2, 3]);
      assert.equal(
        logOf(opened, id).sort((a, b) => a.index - b.index),
        RECORDS.filter(({ group }) => group === id),
      );
    }
  });
}

/** Runs `body` with a filled storage and its log lines, and then checks what a restart finds. */
function withFilled(
  body: (storage: FolderStorage, directory: string, lines: string[]) => Promise<void>,
): Promise<void> {
  const lines: string[] = [];
  return withFolder(async (directory) => {
    await withStorage(
      directory,
      async ({ storage }) => {
        await fill(storage, directory);
        await body(storage, directory, lines);
      },
      { ...FAST, onReport: (level, message) => lines.push(`${level} ${message}`) },
    );
    await assertComplete(directory);
  });
}

suite(
  "storage/repair",
  (test) => {
    for (const [part, name, damage] of DAMAGES) {
      test(`damage to ${part} of ${name} is reported and repaired`, () =>
        withFilled(async (storage, directory, lines) => {
          damage(join(directory, name));
          await untilRepaired(storage);
          assert.match(lines.join("\n"), `error ${name} is damaged`);
          assert.is(lines.at(-1), `info the damage in ${name} is repaired`);
        }));
    }

    test("a rewrite that lacks a row does not replace the state file", () =>
      withFilled(async (storage, directory, lines) => {
        flip("owner-2")(join(directory, DATA_FILE));
        const { id } = await until("the damage is found", () => storage.damage);
        await help(storage, ROWS.slice(1));
        await until("the repair starts again", () => storage.damage?.id !== id);
        assert.match(lines.join("\n"), "1 of the 2 rows of group 0");
        await untilRepaired(storage);
      }));

    test("commits, new segments and compactions during a verification are not taken for damage", () =>
      withFilled(async (storage, _, lines) => {
        for (let index = 1; index <= 400; index += 1) {
          const state = [checkpoint(2, index, [stringRow(1, "x".repeat(40_000))])];
          await commit(storage, {
            log: [accepted(2, index, ((index * 7919) % 90_000) >> (index % 8))],
            state,
          });
          await sleep(index % 4);
        }
        assert.equal(lines, []);
      }));

    test("a leader reports its damaged state file, repairs it under load, and restarts with all locks", () =>
      withPaxlockCluster({ nodes: 1 }, async (cluster, scratch) => {
        const node = cluster.node(1);
        const client = await node.client();
        const keys = Array.from({ length: 400 }, (_, at) => `lock:${at}`);
        // The rewrite takes over a second at this size, so the test cannot miss the report.
        const valueOf = (key: string): string => `owner of ${key}`.padEnd(50_000);
        for (const key of keys) await client.call("SET", key, valueOf(key));
        await client.call("LOCK.ACQUIRE", "shared", "reader", "900000", "SHARED");
        await client.call("SCRIPT", "LOAD", "return 1");
        await node.restart();
        const writer = await node.client();
        // The first backup makes a checkpoint, which starts the state thread.
        await writer.call("DEL", keys.pop() ?? "");
        const backup = (name: string): ReturnType<typeof runPaxlock> =>
          runPaxlock(["backup", join(scratch, name), "--port", `${node.port}`], {
            limitMs: 90_000,
          });
        assert.is((await backup("before")).code, 0);

        flip("owner of lock:0")(join(node.directory, DATA_FILE));
        const second = backup("after");
        await until("the status reports the damage", async () =>
          /repaired its data directory/.test(
            String(await writer.call("PAXOS.STATUS", "BEFORE-STOP").then(JSON.stringify, String)),
          ),
        );
        await until("the damage is repaired", async () => {
          if (keys.length > 300) await writer.call("DEL", keys.pop() ?? "");
          return node.stdout.includes("is repaired");
        });
        assert.is((await second).code, 0);
        await node.kill();
        await node.restart();
        const reader = await node.client();
        assert.equal(
          [await reader.call("DBSIZE"), await reader.call("GET", "lock:0")],
          [keys.length + 1, valueOf("lock:0")],
        );
      }));
  },
  { timeoutMs: 120_000 },
);
