/** The data directory of a local cluster is distinguished from that of a single node, and keeps its layout. */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { LocalFolderError, readLocalCluster } from "../../../src/cli/local/local-cluster.ts";
import {
  nodePaths,
  openLocalFolder,
  refuseCluster,
  rotateLog,
} from "../../../src/cli/local/local-folder.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

function refusal(body: () => void): string {
  try {
    body();
  } catch (thrown) {
    assert.instance(thrown, LocalFolderError);
    return (thrown as Error).message;
  }
  throw new Error("it was not refused");
}

suite("cli/local-folder", (test) => {
  test("a new directory records its node count and first port", async () => {
    await withTemporaryDirectory((scratch) => {
      const directory = join(scratch, "deep", "data");
      openLocalFolder(directory, { nodes: 3, port: 7_000 }, false);

      openLocalFolder(directory, { nodes: 3, port: 7_000 }, false);
      assert.equal(readLocalCluster(directory), { nodes: 3, port: 7_000 });
      for (const other of [
        { nodes: 5, port: 7_000 },
        { nodes: 3, port: 7_001 },
      ]) {
        assert.match(
          refusal(() => {
            openLocalFolder(directory, other, false);
          }),
          "holds a cluster of 3 nodes starting at port 7000; start it with --nodes 3 --port 7000, or",
        );
      }
      assert.match(
        refusal(() => {
          refuseCluster(directory);
        }),
        "start it with --nodes 3",
      );
    });
  });

  test("the directory of a single node is rejected for a cluster, and stays unchanged", async () => {
    await withTemporaryDirectory((directory) => {
      refuseCluster(directory);
      writeFileSync(join(directory, "data.mdb"), "x");

      assert.match(
        refusal(() => {
          openLocalFolder(directory, { nodes: 3, port: 7_000 }, false);
        }),
        "holds the data of a single node; start it with --nodes 1, or",
      );
      assert.equal(readdirSync(directory), ["data.mdb"]);
    });
  });

  test("a file in place of the directory and a damaged local.json are reported", async () => {
    await withTemporaryDirectory((directory) => {
      writeFileSync(join(directory, "file"), "");
      assert.match(
        refusal(() => {
          openLocalFolder(join(directory, "file"), { nodes: 3, port: 1 }, false);
        }),
        "is a file",
      );
      mkdirSync(join(directory, "data"));
      for (const text of ["", "{", "{}", '{"nodes":"3","port":1}']) {
        writeFileSync(join(directory, "data", "local.json"), text);
        assert.match(
          refusal(() => {
            openLocalFolder(join(directory, "data"), { nodes: 3, port: 1 }, false);
          }),
          "local.json is damaged",
        );
      }
    });
  });

  test("the previous run's log is kept with the suffix .old", async () => {
    await withTemporaryDirectory((directory) => {
      const { log } = nodePaths(directory, 2);
      rotateLog(log);
      writeFileSync(log, "first");
      rotateLog(log);

      assert.is(existsSync(log), false);
      assert.is(readFileSync(`${log}.old`, "utf8"), "first");
    });
  });
});
