/** The file in which `paxlock agent` keeps the nodes that it has learnt. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { NodesFile } from "../../src/cli/agent/nodes-file.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";

const KNOWN = { cluster: "one", configured: ["a:1"], nodes: ["b:1", "[::1]:2"] };

suite("agent: the file of nodes", (test) => {
  test("a damaged file is reported, ignored and replaced, and a failed write is reported", async () => {
    await withTemporaryDirectory(async (folder) => {
      const warnings: string[] = [];
      const fileAt = (name: string) =>
        new NodesFile(join(folder, name), (text) => warnings.push(text));
      const file = fileAt("nodes");
      assert.equal([file.read(), warnings], [null, []]);
      for (const text of ["", "null", "[]", JSON.stringify({ ...KNOWN, nodes: ["no port"] })]) {
        writeFileSync(join(folder, "nodes"), text);
        assert.equal([file.read(), warnings.splice(0).length], [null, 1], text);
      }

      fileAt("missing/nodes").write(KNOWN);
      assert.match(await until("the failure is reported", () => warnings[0] ?? null), "ENOENT");
      file.write(KNOWN);
      assert.equal(await until("the file is replaced", () => file.read()), KNOWN);
    });
  });
});
