/** `paxlock log dump` prints the stored data of a stopped node as text, and fails if the node is running. */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { DumpLine, RecordLine } from "../../src/cli/log-text.ts";
import { runPaxlock, withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

async function dump(paxlock: Paxlock, ...more: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runPaxlock([
    ...["log", "dump", "--dir", paxlock.directory],
    ...more,
  ]);
  assert.equal({ code, stderr }, { code: 0, stderr: "" });
  return stdout;
}

function lines(text: string): DumpLine[] {
  return text
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as DumpLine);
}

const [inGroup0, inGroup1] = ["{lock-0}", "{lock-2}"];

/**
 * Runs `use` with a killed node whose log still has six writes to group 1. A node checkpoints its groups if its periodic
 * check falls between two requests, and the dump omits the entries before a checkpoint, so such a node is replaced.
 */
async function withUncheckpointedLog(use: (paxlock: Paxlock) => Promise<void>): Promise<void> {
  const attempt = { isUsed: false };
  while (!attempt.isUsed) {
    await withPaxlock({ args: ["--groups", "2"] }, async (paxlock) => {
      const client = await paxlock.client();
      const set = async (tag: string, index: number): Promise<unknown> =>
        client.call("SET", tag + index, `\xff owner "${index}"`, "NX", "PX", 60_000);
      // Two rounds give each group several entries.
      for (const indexes of [
        [0, 1, 2],
        [3, 4, 5],
      ])
        await Promise.all(indexes.flatMap((at) => [set(inGroup0, at), set(inGroup1, at)]));
      await paxlock.kill();
      const checkpoint = /^group 1: .* (\d+) rows/m.exec(await dump(paxlock));
      if (Number(checkpoint?.[1] ?? 0) > 0) return;
      attempt.isUsed = true;
      await use(paxlock);
    });
  }
}

suite(
  "cli/log-dump",
  (test) => {
    test("the dump shows log indexes, ballots, times and operations, filtered by group and first index", async () => {
      await withUncheckpointedLog(async (paxlock) => {
        const text = await dump(paxlock);
        const all = lines(await dump(paxlock, "--json"));
        const records = all.filter((line): line is RecordLine => line.kind === "record");

        assert.match(text, /^node 1 of cluster [0-9a-f]{32}, 2 groups\ngroup 0: promised \d+\.1, /);
        for (let index = 0; index < 6; index += 1) {
          assert.match(
            text,
            `    set db 0, key "${inGroup1}${index}", value "\\xff owner \\"${index}\\"", when nx`,
          );
        }
        assert.match(
          text,
          /^ {2}index \d+ ballot 1\.1 \(\d+ bytes\): group time \d+ ms, wall 20\d\d-/m,
        );
        assert.is(all.filter(({ kind }) => kind === "group").length, 2);
        const last = Math.max(
          ...records.filter(({ group }) => group === 1).map(({ slot }) => slot),
        );
        const some = lines(await dump(paxlock, "--json", "--group", "1", "--from", String(last)));
        assert.equal(
          some.filter((line) => line.kind === "record").map(({ group, slot }) => [group, slot]),
          [[1, last]],
        );
        // The dump changed nothing: the node still has all its data.
        await paxlock.restart();
        assert.is(await (await paxlock.client()).call("GET", `${inGroup1}5`), '\xff owner "5"');

        await paxlock.stop();
        assert.match(
          await dump(paxlock, "--group", "1"),
          /group 1: promised \d+\.1, checkpoint at index \d+: group time \d+ ms, [3-8] rows, token counter \d{15}, members 1\n/,
        );
      });
    });

    test("a directory that is in use, missing or not a data directory is rejected", async () => {
      await withPaxlock({}, async (paxlock) => {
        const { code, stdout, stderr } = await runPaxlock([
          "log",
          "dump",
          "--dir",
          paxlock.directory,
        ]);

        assert.equal({ code, stdout }, { code: 1, stdout: "" });
        assert.match(stderr, `is in use by process ${paxlock.pid}`);
        assert.is(await (await paxlock.client()).call("PING"), "PONG");
      });
      await withTemporaryDirectory(async (cwd) => {
        writeFileSync(join(cwd, "thesis.txt"), "mine");
        for (const directory of [".", "nowhere"]) {
          const { code, stderr } = await runPaxlock(["log", "dump", "--dir", directory], { cwd });
          assert.is(code, 1);
          assert.match(stderr, /^paxlock: [^\n]* is not a Paxlock data directory[^\n]*\n$/);
        }
        assert.equal(readdirSync(cwd), ["thesis.txt"]);
      });
    });

    test("invalid arguments give a one-line error and exit code 2", async () => {
      const cases: [string[], string][] = [
        [["log"], 'missing subcommand: use paxlock log dump; see "paxlock help log"'],
        [["log", "cut"], 'missing subcommand: use paxlock log dump; see "paxlock help log"'],
        [["log", "dump", "--group", "x"], '--group: "x" is not a whole number from 0 to 1023'],
        [
          ["log", "dump", "--form", "1"],
          'unknown option --form (did you mean --from?); see "paxlock help log"',
        ],
      ];
      for (const [args, message] of cases) {
        const { code, stdout, stderr } = await runPaxlock(args);
        assert.equal(
          { code, stdout, stderr },
          { code: 2, stdout: "", stderr: `paxlock: ${message}\n` },
        );
      }
    });
  },
  { timeoutMs: 60_000 },
);
