/** Builds the server and client tarballs, and tries them as a new user would. */
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { output } from "../../test/sdk/projects.ts";
import { printedFile } from "../../test/without-agent/programs.ts";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import { paxlockCommand } from "../../test/support/paxlock-process.ts";
import { freePortRange } from "../../test/support/ports.ts";
import { withTemporaryDirectory } from "../../test/support/temporary-directory.ts";
import { succeeds } from "./stages.ts";

/** Writes both tarballs and `SHA256SUMS` to `directory`, and returns the paths of the tarballs. */
export function buildTarballs(version: string, directory: string): string[] {
  const names = [`paxlock-${version}.tgz`, `paxlock-client-${version}.tgz`];
  if (!succeeds("npm pack --loglevel=warn && npm run pack:client --loglevel=warn"))
    throw new Error("npm pack failed");
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  const sums = names.map(
    (name) => `${createHash("sha256").update(readFileSync(name)).digest("hex")}  ${name}\n`,
  );
  writeFileSync(join(directory, "SHA256SUMS"), sums.join(""));
  for (const name of names) renameSync(name, join(directory, name));
  return names.map((name) => join(directory, name));
}

/** Installs the tarballs in an empty directory, runs the README's example, and takes a lock with the client. */
export async function tryTarballs(tarballs: readonly string[]): Promise<void> {
  const libraries = /^npm install (ioredis .*)$/m.exec(readFileSync("README.md", "utf8"))?.[1];
  if (libraries === undefined)
    throw new Error("the README does not install its example's libraries");
  await withTemporaryDirectory(async (cwd) => {
    const packages = [...tarballs.map((path) => resolve(path)), ...libraries.split(" ")];
    writeFileSync(join(cwd, "package.json"), "{}");
    await output({ command: "npm", args: ["install", "--no-audit", ...packages], cwd });

    const [port, first] = [await freePortRange(3, 10_000), await freePortRange(3, 3)];
    const programs = [
      printedFile("lock.mjs", "README.md").replace("6300", String(first)),
      `import { createClient } from "paxlock-client";
      const client = createClient({ addresses: ["127.0.0.1:${port}"] });
      await client.withLock("key", {}, async ({ token }) => console.log("fencing token", String(token)));
      await client.close();`,
    ];
    const cluster = new ManagedProcess({
      ...paxlockCommand([], {}, cwd),
      command: join(cwd, "node_modules/.bin/paxlock"),
      args: [
        "local",
        "--port",
        `${port}`,
        "--agent-port",
        `${first}`,
        "--http-port",
        `${first + 3}`,
      ],
    });
    try {
      await cluster.until(() => /^ready; /m.test(cluster.stdout), 60_000);
      for (const program of programs) {
        writeFileSync(join(cwd, "lock.mjs"), program);
        const printed = await output({ command: process.execPath, args: ["lock.mjs"], cwd });
        if (!/^fencing token \d+$/m.test(printed)) throw new Error(`no lock was taken: ${printed}`);
      }
    } finally {
      await cluster.end("SIGTERM");
    }
  });
}
