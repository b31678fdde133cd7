/**
 * `newest.ts [PART…]`: tests the newest releases of the libraries and of our clients' drivers. It raises the pinned
 * versions in a copy of the checkout, and runs the ordinary tests there. A part is a language, or `drivers`.
 */
import { spawnSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { projectFiles } from "../tidy/project-files.ts";
import { describeRelease, PARTS, type Release } from "./registries.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const copy = join(root, ".tmp/newest");
/** The tests add a line for each run that they must leave out. */
const notes = join(copy, "notes.txt");

/** Keeps the downloads of earlier runs. */
function copyCheckout(): void {
  mkdirSync(copy, { recursive: true });
  for (const name of readdirSync(copy))
    if (name !== ".tmp") rmSync(join(copy, name), { recursive: true });
  for (const path of projectFiles(root)) cpSync(join(root, path), join(copy, path));
  mkdirSync(join(copy, "node_modules"));
  for (const name of readdirSync(join(root, "node_modules")))
    symlinkSync(join(root, "node_modules", name), join(copy, "node_modules", name));
}

function passes(part: string): boolean {
  const selection = part === "drivers" ? ["e2e", "sdk/conformance"] : ["clients", part];
  const args = ["--import", "tsx", "test/support/run.ts", ...selection];
  // Only the first part builds the copy.
  const PAXLOCK_TEST_BUILT = existsSync(join(copy, "dist")) ? "1" : "";
  const env = { ...process.env, NEWEST_RELEASES: notes, PAXLOCK_TEST_BUILT };
  return spawnSync(process.execPath, args, { cwd: copy, env, stdio: "inherit" }).status === 0;
}

const named = process.argv.slice(2);
const unknown = named.find((name) => !PARTS.has(name));
if (unknown !== undefined)
  throw new Error(`${unknown} is not a part; choose from ${[...PARTS.keys()].join(", ")}`);

copyCheckout();
const lines: string[] = [];
for (const [part, upgrade] of PARTS) {
  if (named.length > 0 && !named.includes(part)) continue;
  let releases: readonly Release[] = [];
  let hasPassed = false;
  writeFileSync(notes, "");
  try {
    releases = upgrade(copy);
    hasPassed = passes(part);
  } catch (thrown) {
    console.error(thrown);
  }
  if (!hasPassed) process.exitCode = 1;
  lines.push(`${part}: ${hasPassed ? "passed" : "FAILED"}`);
  const omissions = readFileSync(notes, "utf8").split("\n").slice(0, -1);
  lines.push(...[...releases.map(describeRelease), ...omissions].map((line) => `  ${line}`));
}
const result = `${lines.join("\n")}\n`;
writeFileSync(join(copy, "result.txt"), result);
process.stdout.write(result);
