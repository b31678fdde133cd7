/** The JSON lines sink. */
import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { JsonLinesSink } from "../../src/history/json-lines.ts";
import { FileOutput } from "../../src/history/line-output.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { ALICE, append, batchOf, START_MS } from "./events.ts";

const linesOf = (path: string): string[] => readFileSync(path, "utf8").trimEnd().split("\n");

suite("history/json-lines", (test) => {
  test("each event and each gap is one line, and a repeated batch is not written", async () => {
    await withTemporaryDirectory(async (directory) => {
      const path = join(directory, "history.jsonl");
      const sink = new JsonLinesSink(new FileOutput(path));
      const batch = batchOf("s", 0, [{ sequence: 4, key: "a\nb", token: "7", leaseMs: 500 }]);
      assert.equal(await Promise.all([sink.store(batch), sink.store(batch)]), [4, 4]);

      const common = { time: new Date(START_MS).toISOString(), cluster: "c1", stream: "s" };
      const lock = { tenant: "", db: 0, key: "a\\x0ab", owner: "a", mode: "exclusive", version: 4 };
      const hold = { token: "7", leaseMs: 500, client: ALICE };
      assert.equal(
        linesOf(path).map((line) => JSON.parse(line) as unknown),
        [
          { ...common, kind: "gap", sequence: 3, missing: 3 },
          { ...common, kind: "granted", sequence: 4, ...lock, ...hold },
        ],
      );
    });
  });

  test("a pipe fails without a reader, and then receives a batch that exceeds its capacity once", async () => {
    await withTemporaryDirectory(async (directory) => {
      const path = join(directory, "pipe");
      execFileSync("mkfifo", [path]);
      const output = new FileOutput(path);
      const lines = `short\n${"x".repeat(9_000)}\n`.repeat(50);
      assert.match(String(await output.append(lines).catch(String)), "no process is reading");
      const reader = promisify(execFile)("cat", [path]);
      await until("the pipe has a reader", async () =>
        output.append(lines).then(
          () => true,
          () => null,
        ),
      );
      await output.close();

      assert.ok((await reader).stdout === lines);
    });
  });

  test("writing resumes after a failure, an incomplete line and a rotation", async () => {
    await withTemporaryDirectory(async (directory) => {
      const path = join(directory, "later", "history.jsonl");
      const sink = new JsonLinesSink(new FileOutput(path));
      assert.match(String(await append(sink, "s", [{}]).catch(String)), "ENOENT");
      mkdirSync(join(directory, "later"));
      writeFileSync(path, '{"time":');
      assert.is(await append(sink, "s", [{}]), 1);
      renameSync(path, `${path}.1`);
      assert.is(await append(sink, "s", [{}]), 2);

      assert.match(linesOf(`${path}.1`)[1] ?? "", /^\{.*"sequence":1,/);
      assert.match(linesOf(path).join(), /^\{.*"sequence":2,/);
    });
  });
});
