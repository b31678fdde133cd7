/**
 * Records two data directories of a released commit: of a single node, and of one member of three.
 *
 *     node --import tsx test/upgrade/record-directories.ts COMMIT FEATURE-LEVEL [NAME]
 *
 * The load runs twice with a pause, so that each feature is both in a checkpoint and in the log after it. The nodes
 * are then killed with SIGKILL while clients take and release locks. The release also takes a backup of
 * the single node. NAME replaces `level-N` in the file names, for a second release of one level.
 */
import { execFileSync } from "node:child_process";
import { cpSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import { beginMove } from "../support/moves.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import type { Paxlock } from "../support/paxlock-process.ts";
import { paxlockCommand, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import type { Ports, Query } from "./feature-load.ts";
import { answers, churn, FeatureLoad } from "./feature-load.ts";
import type { Recording } from "./recordings.ts";
import { FOLDERS } from "./recordings.ts";
import { releasedBuild } from "./released-build.ts";
import type { replay } from "./replay.ts";

/** Long enough for an idle node to write a checkpoint. */
const PAUSE_MS = 7_000;
const ARGS = ["--groups", "2"];

const [commit = "", levelText = "", prefix = `level-${levelText}`] = process.argv.slice(2);
const level = Number(levelText);
if (commit === "" || !(level >= 8))
  throw new Error("usage: record-directories.ts COMMIT FEATURE-LEVEL [NAME]");
const root = await releasedBuild(commit);
// A released build has no `tsx`, so its nodes cannot run from the sources.
process.env["PAXLOCK_TEST_BUILT"] = "1";

async function loadAndKill(ports: Ports, nodes: readonly Paxlock[]): Promise<readonly Query[]> {
  const load = new FeatureLoad(ports);
  await load.run("stored", level);
  await sleep(PAUSE_MS);
  const workers = ["a", "b", "c"].map(async (owner) => churn(await load.connect(), owner));
  await load.run("logged", level);
  await beginMove(await load.connect(), "SLOTS", "0-8191", "TO", 2);
  await sleep(5);
  await Promise.all(nodes.map(async (node) => node.kill()));
  load.close();
  await Promise.all(workers);
  return load.queries;
}

async function replayOfCommit(directory: string): ReturnType<typeof replay> {
  const file = new URL("test/upgrade/replay.ts", root);
  return ((await import(file.href)) as { replay: typeof replay }).replay(directory);
}

function saveBackup(name: string, port: number): void {
  const words = ["backup", join(FOLDERS, `${name}.backup`), "--port", String(port)];
  const { command, args, env } = paxlockCommand(words, {}, undefined, root);
  execFileSync(command, args, { env });
}

async function save(name: string, directory: string, queries: readonly Query[]): Promise<void> {
  await withTemporaryDirectory(async (scratch) => {
    const [killed, copy] = [join(scratch, name), join(scratch, "copy")];
    renameSync(directory, killed);
    // The owner's files name a process and a socket of this machine.
    for (const file of readdirSync(killed))
      if (file.startsWith("owner")) rmSync(join(killed, file));
    const anonymous = ["--owner=0", "--group=0", "--numeric-owner"];
    execFileSync("tar", [
      ...anonymous,
      "-czf",
      join(FOLDERS, `${name}.tar.gz`),
      "-C",
      scratch,
      name,
    ]);
    cpSync(killed, copy, { recursive: true });
    const groups = await replayOfCommit(copy);
    const redlock = await freePort();
    const restart = { root, directory: killed, args: ["--redlock-port", String(redlock)] };
    const replies =
      queries.length === 0
        ? []
        : await withPaxlock(restart, async ({ port }) => {
            saveBackup(name, port);
            return answers({ client: port, redlock }, queries);
          });
    const recording: Recording = { name, commit, groups, queries, replies };
    writeFileSync(join(FOLDERS, `${name}.found.json.gz`), gzipSync(JSON.stringify(recording)));
    console.log(
      name,
      groups.map(({ checkpoint, slot }) => `checkpoint ${checkpoint} of ${slot}`),
      replies,
    );
  });
}

await withTemporaryDirectory(async (scratch) => {
  const [directory, redlock] = [join(scratch, "data"), await freePort()];
  const args = [...ARGS, "--redlock-port", String(redlock)];
  const queries = await withPaxlock({ root, directory, args }, async (node) =>
    loadAndKill({ client: node.port, redlock }, [node]),
  );
  await save(`${prefix}-alone`, directory, queries);
});

await withPaxlockCluster({ root, args: ARGS, doors: ["redlock"] }, async (cluster) => {
  const ports = { client: cluster.clientPort(3), redlock: cluster.doorPort(3, "redlock") };
  await loadAndKill(
    ports,
    cluster.ids.map((id) => cluster.node(id)),
  );
  await save(`${prefix}-member`, cluster.directory(1), []);
});
