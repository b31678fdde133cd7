/** `npm run release`: checks, tests and packs the current commit. It publishes nothing. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { delimiter, resolve } from "node:path";
import { missingPrograms } from "../../test/support/programs.ts";
import { RECORDED } from "../../test/support/runner/inputs.ts";
import { UPGRADED_RELEASES } from "../../test/upgrade/released-build.ts";
import { releaseProblems } from "./checks.ts";
import { run, runStages } from "./stages.ts";
import { buildTarballs, tryTarballs } from "./tarballs.ts";

const STAGES = { ci: ".ci/run", release: "npm run test:release", clients: "npm run test:clients" };

/** The last stage needs these programs, which `.ci/run` does not install. */
const TOOLCHAINS = ["cargo", "php"] as const;

const SOURCES = [".", ...RECORDED.map((path) => `:!${path}`)];

function git(...args: readonly string[]): string[] {
  return execFileSync("git", args, { encoding: "utf8" }).split("\n").filter(Boolean);
}

const changed = (paths: readonly string[]): string[] =>
  git("status", "--porcelain", "--", ...paths).map((line) => line.slice(3));

function sourceId(): string {
  const files = [...git("ls-files", "--stage", "--", ...SOURCES), ...changed(SOURCES)];
  return createHash("sha256").update(files.join("\n")).digest("hex").slice(0, 16);
}

function versionIn(path: string): string {
  return (JSON.parse(readFileSync(path, "utf8")) as { version: string }).version;
}

async function release(): Promise<void> {
  if (process.argv.length > 2)
    throw new Error("it takes no arguments; see .github/CONTRIBUTING.md");
  const version = versionIn("package.json");
  const tags = git("tag", "--list", "v[0-9]*").map((tag) => tag.slice(1));
  const problems = releaseProblems({
    version,
    lockfileVersion: versionIn("package-lock.json"),
    changelog: readFileSync("docs/changelog.md", "utf8"),
    released: [...tags, ...UPGRADED_RELEASES.map((earlier) => earlier.version)],
    uncommitted: changed(SOURCES),
    isShallow: git("rev-parse", "--is-shallow-repository")[0] === "true",
    missingPrograms: missingPrograms(TOOLCHAINS),
  });
  if (problems.length > 0) throw new Error(problems.join("\n"));

  // The later stages need the programs that .ci/run installs if the system lacks them.
  for (const path of [".tmp/bin", ".tmp/go/bin"]) process.env["PATH"] += delimiter + resolve(path);
  // They also use its Node for servers and simulations. The planted bugs would otherwise take twice as long.
  const newestNode = resolve(`.tmp/node-26/node_modules/node-linux-${process.arch}/bin/node`);
  Object.assign(process.env, { SERVER_NODE: newestNode, SIMULATOR_NODE: newestNode });
  const repeated = runStages(STAGES, `.tmp/release/results-${version}`, sourceId);
  run("npm run --silent docs");
  const results = changed(["."]);
  if (results.length > 0)
    throw new Error(
      `the library results have changed; commit ${results.join(" and ")}, and run npm run release again`,
    );

  const directory = `.tmp/release/${version}`;
  const tarballs = buildTarballs(version, directory);
  await tryTarballs(tarballs);
  console.log(
    repeated.length === 0
      ? "No test file needed a second run."
      : ["These needed a second run:", ...repeated].join("\n  "),
  );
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
  await release();
} catch (thrown) {
  console.error(`release: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
  process.exitCode = 1;
}
