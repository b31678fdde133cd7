/**
 * Runs real nodes on data directories of earlier releases (see `old-folders.e2e.ts`). Locks keep their holders
 * and waiters, and tokens keep increasing.
 */
// runner: slow
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import * as assert from "uvu/assert";
import type { MapReply } from "../../src/base/reply.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import {
  decodeFolderMeta,
  decodePeer,
  encodeFolderMeta,
  encodePeer,
} from "../../src/storage/format.ts";
import { readLmdb } from "../../src/storage/lmdb-reader.ts";
import { taken } from "../support/moves.ts";
import { withUnstartedCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { assertSuccessors } from "./checks.ts";
import { answers } from "./feature-load.ts";
import { untilLevel } from "./levels.ts";
import { reportLocks } from "./lock-report.ts";
import { recordings } from "./recordings.ts";
import type { GroupState } from "./replay.ts";

const FOLDERS = fileURLToPath(new URL("folders/", import.meta.url));

/** Shorter leases could expire before the test checks them. */
const LEASE_MS_MIN = 300_000;
/** Locks that end with a connection that does not come back, or that pass to a waiter meanwhile. */
const TRANSIENT = /bound$|^churn:/;

interface Lock {
  readonly key: string;
  readonly holders: readonly {
    readonly owner: string;
    readonly token: string;
    readonly "remaining-ms": number;
  }[];
}

/** Lists each lock's holders and tokens, sorted by key. */
function holders(locks: readonly Lock[]): string[] {
  const lasting = locks.flatMap(({ key, holders: all }) =>
    (TRANSIENT.test(key) ? [] : all)
      .filter(({ "remaining-ms": leaseMs }) => leaseMs === -1 || leaseMs > LEASE_MS_MIN)
      .map(({ owner, token }) => `${key} ${owner} ${token}`),
  );
  return lasting.sort();
}

/** Returns the holders that the old release found in the data directory. */
function expectedHolders(name: string): string[] {
  const recorded = gunzipSync(readFileSync(join(FOLDERS, "expected.json.gz"))).toString("utf8");
  return holdersIn((JSON.parse(recorded) as Record<string, readonly GroupState[]>)[name] ?? []);
}

function holdersIn(states: readonly GroupState[]): string[] {
  const groups = JSON.parse(JSON.stringify(states), (_, value: MapReply | null) =>
    value?.kind === "map" ? Object.fromEntries(value.entries) : value,
  ) as readonly { readonly locks: readonly [number, readonly Lock[]] }[];
  return holders(groups.flatMap(({ locks }) => locks[1]));
}

async function foundHolders(client: RespClient): Promise<string[]> {
  await client.hello3();
  const found: Lock[] = [];
  let cursor = "0";
  do {
    const reply = await taken(client, "LOCK.LIST", "CURSOR", cursor, "COUNT", 1_000);
    const text = JSON.stringify(reply, (_, value: unknown) =>
      value instanceof Map ? Object.fromEntries(value) : value,
    );
    const [next, locks] = JSON.parse(text) as [string, Lock[]];
    found.push(...locks);
    cursor = next;
  } while (cursor !== "0");
  return holders(found);
}

function unpack(name: string, scratch: string, directory: string): void {
  execFileSync("tar", ["-xzf", join(FOLDERS, `${name}.tar.gz`), "-C", scratch]);
  renameSync(join(scratch, name), directory);
}

/**
 * Rewrites a data directory's node id and members, so that copies of one directory form a cluster on free local
 * ports. The incarnation is kept because the log refers to it, so peers know every node by the same
 * incarnation.
 */
function becomeNode(directory: string, nodeId: number, initialMembers: string): void {
  const path = join(directory, "data.mdb");
  const file = readFileSync(path);
  const values = new Map<string, Buffer>();
  readLmdb(path, (table, key, value) => {
    if (table === "folder") values.set(key.toString("latin1"), value);
  });
  const identity = decodeFolderMeta(values.get("meta") ?? Buffer.alloc(0));
  assert.ok(identity?.kind === "meta");
  const { meta } = identity;
  for (const [key, value] of values) {
    const peer = key.startsWith("peer") ? decodePeer(value) : null;
    if (peer === null && key !== "meta") continue;
    const changed =
      peer === null
        ? encodeFolderMeta({ ...meta, nodeId, initialMembers })
        : encodePeer({ ...peer, incarnation: meta.incarnation });
    // Older versions of the page may also contain the value.
    for (let at = file.indexOf(value); at >= 0; at = file.indexOf(value, at + 1)) {
      file.set(changed, at);
    }
  }
  writeFileSync(path, file);
}

function tokenIn(reply: string): bigint {
  return BigInt(reply.slice(reply.lastIndexOf(" ") + 1));
}

suite(
  "upgrade/serve",
  (test) => {
    for (const name of ["alone-stopped", "alone-killed", "level-1-killed"])
      test(`a node on ${name} goes on with its locks and tokens`, async () => {
        await withTemporaryDirectory(async (scratch) => {
          const directory = join(scratch, "data");
          unpack(name, scratch, directory);
          await withPaxlock({ directory }, async (paxlock) => {
            const client = await paxlock.client();
            const held = expectedHolders(name);
            assert.equal(await foundHolders(client), held);

            const plain = await paxlock.client();
            const lasting = (await reportLocks(plain)).filter(
              ({ key, waiters }) =>
                waiters.length === 0 && held.some((line) => line.startsWith(`${key} `)),
            );
            assert.ok(lasting.length > 0);
            await assertSuccessors(plain, lasting);
          });
        });
      });

    for (const { name, groups, queries, replies } of recordings().filter(
      (each) => each.queries.length > 0,
    )) {
      test(`a node on ${name} has the locks and replies of the build that wrote the directory`, async () => {
        await withTemporaryDirectory(async (scratch) => {
          const directory = join(scratch, "data");
          unpack(name, scratch, directory);
          const redlock = await freePort();
          const args = ["--redlock-port", String(redlock)];
          await withPaxlock({ directory, args }, async (node) => {
            assert.equal(await answers({ client: node.port, redlock }, queries), replies);
            // The recording lacks the locks that a move had in transit.
            const found = await foundHolders(await node.client());
            assert.equal(
              holdersIn(groups).filter((line) => !found.includes(line)),
              [],
            );
            const queued = (await reportLocks(await node.client())).filter(({ waiters }) =>
              waiters.includes("ticket"),
            );
            assert.equal(
              queued.map(({ key }) => key),
              ["logged:lock", "stored:lock"],
            );
          });
        });
      });

      const backup = join(FOLDERS, `${name}.backup`);
      if (!existsSync(backup)) continue;
      test(`a restore of the backup of ${name} has its data, and higher tokens`, async () => {
        const args = ["--bootstrap", "restore", "--cluster-id", "restored"];
        await withPaxlock({ args }, async ({ port }) => {
          const options = ["--hold", "1s", "--force", "--force-hold", "--port", String(port)];
          const { code, stderr } = await runPaxlock(["restore", backup, ...options]);
          assert.is(code, 0, stderr);
          for (const [index, query] of queries.entries()) {
            // A restore drops Redlock locks.
            if (query.port === "redlock") continue;
            const [found = ""] = await answers({ client: port, redlock: 0 }, [query]);
            if (query.words[0] !== "LOCK.TOKEN") assert.is(found, replies[index]);
            else assert.ok(tokenIn(found) > tokenIn(replies[index] ?? ""), found);
          }
        });
      });
    }

    test("a cluster keeps the locks of an older release, and reaches the newest level once all of its nodes run", async () => {
      await withUnstartedCluster(
        { args: ["--cluster-id", "upgrade"] },
        async (cluster, scratch) => {
          for (const id of [1, 2, 3]) {
            unpack("member-killed", scratch, cluster.directory(id));
            becomeNode(cluster.directory(id), id, cluster.peers());
          }
          await cluster.start([1, 2]);
          const client = await cluster.node(1).client();
          assert.equal(await foundHolders(client), expectedHolders("member-killed"));

          await cluster.start([3]);

          await untilLevel(cluster, FEATURE_LEVEL);
          assert.equal(await foundHolders(client), expectedHolders("member-killed"));
        },
      );
    });
  },
  { timeoutMs: 120_000 },
);
