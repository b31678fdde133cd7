/**
 * Installs the package with npm as users do: from a git URL and from the output of `npm pack`. Dependencies
 * come from the registry or npm's cache. The git URL points to a new repository that contains a copy of this
 * one's files.
 */
// runner: release
// runner: slow
// runner: online
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { VERSION } from "../../src/config/version.ts";
import { runManual, runTypeScript, VITEST } from "../sdk/manual.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePortRange } from "../support/ports.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const SOURCES = [
  "package.json",
  "package-lock.json",
  "tsconfig.json",
  ".build",
  "README.md",
  "LICENSE",
  "src",
  "docs",
];
/**
 * To build a package from git, npm also installs its development dependencies. This takes a minute on an idle machine.
 */
const INSTALL_MS = 900_000;

/** The environment of this process, without the `PAXLOCK_` variables. */
const env = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !name.startsWith("PAXLOCK_")),
);

function run(cwd: string, program: string, ...args: readonly string[]): void {
  execFileSync(program, args, { cwd, env, stdio: "pipe" });
}

function copySources(folder: string): string {
  const copy = join(folder, "copy");
  for (const name of SOURCES) cpSync(join(root, name), join(copy, name), { recursive: true });
  return copy;
}

function install(project: string, ...packages: readonly string[]): string {
  mkdirSync(project);
  run(project, "npm", "install", "--prefer-offline", "--no-audit", "--no-fund", ...packages);
  return project;
}

/** Lists the files of the installed package with their checksums. Minified names depend on the paths of libraries. */
function digestsOf(project: string): string[] {
  const directory = join(project, "node_modules/paxlock");
  const digest = (name: string): string =>
    createHash("sha256")
      .update(readFileSync(join(directory, name)))
      .digest("hex");
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((name) => !name.startsWith("node_modules") && statSync(join(directory, name)).isFile())
    .map((name) => (name.includes("cli/dashboard/") ? name : `${name} ${digest(name)}`))
    .sort();
}

/** Starts the installed package in an empty folder, takes a lock, and runs `use` with its first port. */
async function serve(installed: string, use?: typeof runManual): Promise<void> {
  const cwd = `${installed}-data`;
  mkdirSync(cwd);
  const port = await freePortRange(3, 10_000);
  const httpPort = await freePortRange(3, 3);
  const paxlock = new ManagedProcess({
    command: join(installed, "node_modules/.bin/paxlock"),
    args: ["local", "--port", String(port), "--agent-port", "0", "--http-port", String(httpPort)],
    ...{ cwd, env },
  });
  await paxlock.until(() => (/^ready; /m.test(paxlock.stdout) ? true : null), 60_000);
  const one = await RespClient.connect({ port });
  const other = await RespClient.connect({ port: port + 1 });
  assert.is(await one.call("SET", "my-lock", "me", "NX", "PX", "600000"), "OK");
  assert.is(await other.call("GET", "my-lock"), "me");
  for (const path of ["", "dashboard.js", "dashboard.css"]) {
    const response = await fetch(`http://127.0.0.1:${httpPort}/${path}`);
    assert.ok(response.ok && (await response.text()) !== "", `/${path}`);
  }
  one.close();
  other.close();
  await use?.(installed, port);
  assert.is((await paxlock.end("SIGTERM")).code, 0, paxlock.describe());
}

suite(
  "cli/install",
  (test) => {
    test("npm installs the same files from a git address and from npm pack, and they start three nodes in an empty folder", async () => {
      await withTemporaryDirectory(async (folder) => {
        const copy = copySources(folder);
        const author = ["-c", "user.name=test", "-c", "user.email=test@localhost"];
        run(copy, "git", "init", "--quiet");
        run(copy, "git", "add", "--all");
        run(copy, "git", ...author, "commit", "--quiet", "--no-gpg-sign", "--message", "all");
        const fromGit = install(join(folder, "from-git"), `git+${pathToFileURL(copy).href}`);

        symlinkSync(join(root, "node_modules"), join(copy, "node_modules"), "dir");
        run(copy, "npm", "run", "prepare");
        assert.not.ok(existsSync(join(copy, "dist")), "npm ci in a checkout builds nothing");
        run(copy, "npm", "pack", "--pack-destination", folder);
        const tarball = join(folder, `paxlock-${VERSION}.tgz`);
        const fromTarball = install(join(folder, "from-tarball"), tarball, VITEST);

        assert.equal(digestsOf(fromGit), digestsOf(fromTarball));
        await serve(fromGit);
        await serve(fromTarball, runManual);
      });
    });

    test("the client-only package needs only ioredis, has complete types and takes a lock", async () => {
      await withTemporaryDirectory(async (folder) => {
        const [copy, project] = [copySources(folder), join(folder, "project")];
        symlinkSync(join(root, "node_modules"), join(copy, "node_modules"), "dir");
        run(copy, "npm", "run", "pack:client");
        const tarball = join(copy, `paxlock-client-${VERSION}.tgz`);
        install(project, tarball);

        const manifest = readFileSync(
          join(project, "node_modules/paxlock-client/package.json"),
          "utf8",
        );
        const { dependencies } = JSON.parse(manifest) as { dependencies: object };
        assert.equal(Object.keys(dependencies), ["ioredis"]);
        await withPaxlock({}, async ({ port }) => {
          const program = `import { createClient } from "paxlock-client";
            await using client = createClient({ addresses: ["127.0.0.1:${port}"] });
            await using lock = await client.acquire("key");
            // @ts-expect-error a token is a bigint
            const token: number = lock.token;
            console.log(String(token));`;
          writeFileSync(join(project, "user.mts"), program);
          assert.is(await runTypeScript(project, "user.mts"), "1\n");

          const readme = readFileSync(
            join(project, "node_modules/paxlock-client/README.md"),
            "utf8",
          );
          const example = /```js\n([^]*?)```/.exec(readme)?.[1] ?? "";
          writeFileSync(join(project, "readme.mts"), example.replace("6379", String(port)));
          assert.is(await runTypeScript(project, "readme.mts"), "fencing token 2\n");
        });
      });
    });
  },
  { timeoutMs: INSTALL_MS },
);
