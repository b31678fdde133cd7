/** The nightly workflow has one job for each release stage. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { parse } from "yaml";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

interface Job {
  readonly steps: readonly { readonly id?: string; readonly if?: string; readonly run?: string }[];
}

const root = fileURLToPath(new URL("../../", import.meta.url));

suite("tidy/nightly", (test) => {
  test("the workflow gets its matrix from the release script, and names only existing stages", () =>
    withTemporaryDirectory((directory) => {
      const workflow = readFileSync(join(root, ".github/workflows/nightly.yml"), "utf8");
      const { jobs } = parse(workflow) as { jobs: Record<"list" | "stage", Job> };
      const script = jobs.list.steps.find(({ id }) => id === "list")?.run ?? "";
      const output = join(directory, "output");
      const env = { ...process.env, GITHUB_OUTPUT: output };
      execFileSync("bash", ["-ec", script], { cwd: root, env });
      const stages = JSON.parse(readFileSync(output, "utf8").replace(/^stages=/, "")) as string[];

      const libraries = readdirSync(join(root, "test/libraries")).flatMap((name) =>
        name.endsWith(".clients.ts") ? `libraries-${name.replace(".clients.ts", "")}` : [],
      );
      const named = jobs.stage.steps.flatMap((step) => step.if?.match(/(?<=== ')[^']+/g) ?? []);
      const missing = ["new-seeds", ...libraries, ...named].filter((one) => !stages.includes(one));
      assert.equal(missing, []);
    }));
});
