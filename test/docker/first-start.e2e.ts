/** Runs the manual's two `docker run` commands as processes, with a directory in place of the volume. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { BOOTSTRAP_SIGNAL } from "../../src/storage/format.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { withoutBootstrap } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { read } from "./manifest.ts";

const TEXT = { type: "string" } as const;
const FLAG = { type: "boolean" } as const;
const DOCKER_OPTIONS = {
  ...{ name: TEXT, restart: TEXT, entrypoint: TEXT, "stop-timeout": TEXT, v: TEXT, p: TEXT },
  ...{ e: { ...TEXT, multiple: true as const }, d: FLAG, rm: FLAG },
} as const;

const [prepare, serve] = [
  ...read("../docs/deployment.md")
    .replaceAll("\\\n", "")
    .matchAll(/^docker run (.*)/gm),
].map(([, words = ""]) =>
  parseArgs({ args: words.split(/ +/), options: DOCKER_OPTIONS, allowPositionals: true }),
);

suite(
  "docker/first-start",
  (test) => {
    test("the manual's container keeps its locks, and does not start without its volume", async () => {
      const [first, second] = [present(prepare, "a command"), present(serve, "a second command")];
      const workingDirectory = /^WORKDIR (.*)\n(?![^]*^WORKDIR)/m.exec(read("Dockerfile"))?.[1];
      for (const { values } of [first, second]) assert.is(values.v, `paxlock:${workingDirectory}`);
      const variables = Object.fromEntries(
        (second.values.e ?? []).map((pair) => pair.split("=") as [string, string]),
      );

      await withTemporaryDirectory(async (root) => {
        const volume = join(root, "volume");
        const port = await freePort();
        const container = (): ManagedProcess => {
          const args = second.positionals.slice(1);
          const command = withoutBootstrap(args.length > 0 ? args : ["serve"], volume);
          const own = { PAXLOCK_DIR: volume, PAXLOCK_PORT: String(port) };
          return new ManagedProcess({ ...command, env: { ...command.env, ...own, ...variables } });
        };
        const acquire = async (): Promise<unknown> => {
          const node = container();
          try {
            await node.until(() => /"ready"/.exec(node.stdout));
            const client = await RespClient.connect({ port });
            await client.call("AUTH", variables["PAXLOCK_REQUIREPASS"] ?? "");
            const reply = await client.call("SET", "job", "me", "NX").finally(() => client.close());
            if (existsSync(join(volume, BOOTSTRAP_SIGNAL)))
              await node.until(() => /has formed/.exec(node.stdout));
            assert.not.match(node.stdout, "--bootstrap");
            return reply;
          } finally {
            await node.end("SIGKILL");
          }
        };

        mkdirSync(volume);
        execFileSync(first.values.entrypoint ?? "", first.positionals.slice(1), { cwd: volume });
        assert.is(await acquire(), "OK");
        assert.is(await acquire(), null);

        renameSync(volume, join(root, "unmounted"));
        mkdirSync(volume);
        const empty = container();
        assert.is((await empty.waitForExit(30_000)).code, 1);
        assert.match(empty.stderr, "holds no data");
      });
    });
  },
  { timeoutMs: 120_000 },
);
