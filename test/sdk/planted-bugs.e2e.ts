/** Plants a bug in a copy of each client, and requires the conformance test to catch it. */
// runner: release
// runner: online
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { bundle } from "../support/bundle.ts";
import type { SpawnOptions } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { CONTRACT } from "./contract-scenes.ts";
import { overlapping } from "./overlap.ts";
import { SDK } from "./packages.ts";
import { output, TOOLCHAINS } from "./projects.ts";
import { programsOf, withScenes, type Programs } from "./stage.ts";

/** Returns the command that runs a driver with a client that ignores `broken` events. */
type Plant = (directory: string, driver: SpawnOptions) => Promise<SpawnOptions>;

function without(text: string, part: string): string {
  assert.is(text.split(part).length, 2, `the client has ${part} once`);
  return text.replace(part, "");
}

/** Copies a client's source file to `directory`, without `part`. Returns the path of the copy. */
function plant(path: string, part: string, directory: string): string {
  const copy = join(directory, basename(path));
  writeFileSync(copy, without(readFileSync(join(SDK, path), "utf8"), part));
  return copy;
}

const PLANTS: Record<string, Plant> = {
  async python(directory, driver) {
    cpSync(join(SDK, "python/src"), directory, { recursive: true });
    plant("python/src/paxlock/_listener.py", '"broken", ', join(directory, "paxlock"));
    const PYTHONPATH = `${directory}:${driver.env?.["PYTHONPATH"]}`;
    return Promise.resolve({ ...driver, env: { ...driver.env, PYTHONPATH } });
  },

  async go(directory, driver) {
    const [overlay, command] = [join(directory, "overlay.json"), join(directory, "driver")];
    const Replace = { [join(SDK, "go/events.go")]: plant("go/events.go", '"broken", ', directory) };
    writeFileSync(overlay, JSON.stringify({ Replace }));
    const args = ["build", "-buildvcs=false", "-overlay", overlay, "-o", command];
    await output({ command: "go", args, cwd: fileURLToPath(new URL("go", import.meta.url)) });
    return { ...driver, command };
  },

  async java(directory, driver) {
    const source = plant("java/src/main/java/paxlock/Listener.java", "broken|", directory);
    const at = driver.args.indexOf("-cp") + 1;
    const classes = `${directory}:${driver.args[at]}`;
    await output({ command: "javac", args: ["-cp", classes, "-d", directory, source] });
    return { ...driver, args: driver.args.with(at, classes) };
  },

  async typescript(_, driver) {
    // Beside the unchanged driver, the bundle finds its packages.
    const outfile = `${driver.args[0]}.planted.js`;
    const edit = (text: string, path: string): string =>
      path.endsWith("/hold-watch.ts") ? without(text, '["broken", "broken"],') : text;
    await bundle({ entry: "test/sdk/typescript/driver.ts", outfile, edit });
    return { ...driver, args: [outfile] };
  },
};

suite(
  "sdk/planted-bugs",
  (test) => {
    const overlappingTest = overlapping<Programs>(test, async (use) =>
      use(await programsOf("libraries")),
    );
    for (const [language, build] of Object.entries(PLANTS)) {
      overlappingTest(`${language}: a client that ignores breaks is caught`, async (programs) =>
        withTemporaryDirectory(async (directory) => {
          const driver = programs[language];
          assert.ok(driver);
          await withScenes({ [language]: await build(directory, driver) }, async ([scene]) => {
            assert.ok(scene);
            const outcome = await CONTRACT.break.play(scene).then(() => "passed", String);
            assert.match(outcome, 'reports "notified"');
          });
        }),
      );
    }
  },
  { timeoutMs: 600_000, needs: TOOLCHAINS },
);
