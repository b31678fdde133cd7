/**
 * `npm run release [-- STAGE…]`: checks, tests and packs the current commit, or runs some stages. It publishes nothing.
 * `--list` prints the names of the stages as JSON, from which the nightly workflow makes its jobs.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { delimiter, resolve } from "node:path";
import { missingPrograms } from "../../test/support/programs.ts";
import { LAST_RELEASE } from "../../test/upgrade/released-build.ts";
import { releaseProblems } from "./checks.ts";
import { runStages, succeeds } from "./stages.ts";
import { buildTarballs, tryTarballs } from "./tarballs.ts";

const RUNNER = "node --import tsx test/support/run.ts";

const LANGUAGES = readdirSync("test/libraries").flatMap(
  (name) => /^(.+)\.clients\.ts$/.exec(name)?.[1] ?? [],
);

/**
 * Each stage must take less than 90 minutes on two cores. A fix to the product repeats all of them, so those that find
 * the most faults come first. `ci` installs the tools of the stages after it.
 */
const STAGES = new Map([
  ["new-seeds", "bash .build/release/new-seeds.sh"],
  ["fuzz", "bash .build/release/fuzz.sh"],
  ["ci", ".ci/run"],
  ["frozen-machine", "node --import tsx .build/frozen/generate.ts check"],
  ["processes-1", `${RUNNER} release --shard=1/2 .e2e.ts`],
  ["processes-2", `${RUNNER} release --shard=2/2 .e2e.ts`],
  ["planted-bugs", `${RUNNER} release .long.ts`],
  ["newer-nodes", "npm run build && bash .build/release/newer-nodes.sh"],
  ["kubernetes", "npm run build && node --import tsx test/kubernetes/kubelet.ts"],
  ...LANGUAGES.map((name) => [`libraries-${name}`, `${RUNNER} clients ${name}`] as const),
  ["newest-releases", "node --import tsx test/libraries/newest.ts"],
]);

/** The library tests need these programs, which `.ci/run` does not install. */
const TOOLCHAINS = ["cargo", "php"] as const;

/** The library tests rewrite the excluded files. */
const SOURCES = [".", ":!test/libraries/results.tsv", ":!docs/reference/libraries.md"];
const PRODUCT = [
  ".",
  ":!test",
  ":!bench",
  ":!docs",
  ":!*.md",
  ":!.ci",
  ":!.github",
  ":!.build/release",
];

function git(...args: readonly string[]): string[] {
  return execFileSync("git", args, { encoding: "utf8" }).split("\n").filter(Boolean);
}

const changed = (paths: readonly string[]): string[] =>
  git("status", "--porcelain", "--", ...paths).map((line) => line.slice(3));

function digestOf(paths: readonly string[]): string {
  const files = [...git("ls-files", "--stage", "--", ...paths), ...changed(paths)];
  return createHash("sha256").update(files.join("\n")).digest("hex").slice(0, 16);
}

function versionIn(path: string): string {
  return (JSON.parse(readFileSync(path, "utf8")) as { version: string }).version;
}

async function release(selected: readonly string[]): Promise<void> {
  const unknown = selected.find((name) => !STAGES.has(name));
  if (unknown !== undefined)
    throw new Error(`${unknown} is not a stage; choose from ${[...STAGES.keys()].join(", ")}`);
  const version = versionIn("package.json");
  const tags = git("tag", "--list", "v[0-9]*").map((tag) => tag.slice(1));
  // Single stages also run between releases, and each of them reports the programs that it lacks.
  const isWhole = selected.length === 0;
  const problems = releaseProblems({
    version,
    lockfileVersion: versionIn("package-lock.json"),
    changelog: readFileSync("docs/changelog.md", "utf8"),
    released: isWhole ? [...tags, LAST_RELEASE.version] : [],
    uncommitted: changed(SOURCES),
    isShallow: git("rev-parse", "--is-shallow-repository")[0] === "true",
    missingPrograms: isWhole ? missingPrograms(TOOLCHAINS) : [],
  });
  if (problems.length > 0) throw new Error(problems.join("\n"));

  // The later stages need the programs that .ci/run installs if the system lacks them.
  for (const path of [".tmp/bin", ".tmp/go/bin"]) process.env["PATH"] += delimiter + resolve(path);
  // All stages use its Node for servers and simulations, which would otherwise take twice as long.
  const newestNode = resolve(`.tmp/node-26/node_modules/node-linux-${process.arch}/bin/node`);
  if (!existsSync(newestNode) && !succeeds("bash .ci/install-node.sh"))
    throw new Error("Node.js 26 could not be installed");
  Object.assign(process.env, { SERVER_NODE: newestNode, SIMULATOR_NODE: newestNode });
  const runs = runStages(
    new Map([...STAGES].filter(([name]) => isWhole || selected.includes(name))),
    `.tmp/release/stages-${version}.json`,
    () => ({ product: digestOf(PRODUCT), checkout: digestOf(SOURCES) }),
  );
  console.table(runs, ["stage", "passed", "seconds", "product"]);
  if (!isWhole) return;

  if (!succeeds("npm run --silent docs")) throw new Error("npm run docs failed");
  const results = changed(["."]);
  if (results.length > 0)
    throw new Error(
      `the library results have changed; commit ${results.join(" and ")}, and run npm run release again`,
    );

  // Tests and pages may have changed since the first stage, and the packages include the manual.
  if (!succeeds("npm test")) throw new Error("npm test failed");

  const directory = `.tmp/release/${version}`;
  const tarballs = buildTarballs(version, directory);
  await tryTarballs(tarballs);
  if (!succeeds(`npm run pack:linux -- --runtime "$SERVER_NODE" --out ${directory}`))
    throw new Error("npm run pack:linux failed");
  console.log(
    [
      `Paxlock ${version} is ready in ${directory}. To publish it:`,
      `git tag -a v${version} -m "Paxlock ${version}" ${git("rev-parse", "HEAD").join()}`,
      `git push origin v${version}`,
      ...tarballs.map((path) => `npm publish ./${path}`),
    ].join("\n  "),
  );
}

try {
  if (process.argv[2] === "--list") console.log(JSON.stringify([...STAGES.keys()]));
  else await release(process.argv.slice(2));
} catch (thrown) {
  console.error(`release: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
  process.exitCode = 1;
}
