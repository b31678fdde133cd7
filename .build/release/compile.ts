/** Compiles the Go and Java programs that CI does not run, so that a rename cannot break them unnoticed. */
import { cpSync, mkdtempSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { buildJar } from "../../test/sdk/packages.ts";
import { javaProgram, output } from "../../test/sdk/projects.ts";
import { otherWaiters } from "../../test/agent/default-clients.ts";
import { both, goClusterRecipe, otherRecipes } from "../../test/without-agent/programs.ts";
import { withTemporaryDirectory } from "../../test/support/temporary-directory.ts";

const GO_MODULES = ["test/libraries/go", "bench/deployments/go"];
const JAVA_PROGRAMS = [
  "test/libraries/java/Main.java",
  "test/libraries/java/Fencing.java",
  "bench/fairness/JedisWorkers.java",
];

// Two test files need the jar, and two Maven processes must not fill the local repository at once.
await buildJar();

await withTemporaryDirectory(async (scratch) => {
  await both(both(otherRecipes, otherWaiters), goClusterRecipe)(scratch, {
    main: [1, 2, 3],
    sentinel: [4, 5, 6],
    cluster: [7, 8, 9],
  });
  for (const cwd of GO_MODULES)
    await output({ command: "go", args: ["build", "-o", scratch, "./..."], cwd });
  for (const path of JAVA_PROGRAMS) {
    const cwd = mkdtempSync(join(scratch, "java-"));
    cpSync(dirname(path), cwd, { recursive: true });
    await javaProgram(cwd, resolve("test/libraries/java/pom.xml"), basename(path));
  }
});
