/** Installs the Debian package and the archive on a minimal Debian system without Node.js or a network. */
// runner: release
// runner: slow
// runner: online
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { VERSION } from "../../src/config/version.ts";
import { printed } from "../sdk/printed.ts";
import { output } from "../sdk/projects.ts";
import { ManagedProcess, type SpawnOptions } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { withDebianHost, type DebianHost } from "./debian-host.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const NEXT_VERSION = "99.0.0";
const INSTALL = printed("deployment.md", /(?<=^sudo )dpkg .*/gm).join("");

const packages = mkdtempSync(join(tmpdir(), "paxlock-packages-"));
process.once("exit", () => rmSync(packages, { recursive: true }));

function packCommand(runtime: string): SpawnOptions {
  const args = ["--import", "tsx", ".build/linux/main.ts", "--runtime", runtime, "--out", packages];
  return { command: process.execPath, args, cwd: root };
}

let packing: Promise<string> | undefined;

async function withHost(body: (host: DebianHost) => Promise<void>): Promise<void> {
  await (packing ??= output(packCommand(paxlockCommand([]).command)));
  await withDebianHost(packages, async (host) => {
    assert.is(await host.run("command -v node || command -v npm || true"), "");
    assert.match(await host.run("sha256sum -c SHA256SUMS"), /^(paxlock.*: OK\n){3}$/);
    await body(host);
  });
}

/** Starts a node on port 7000, and a tenant's agent on the default port. Returns the function that stops both. */
async function startServices(host: DebianHost): Promise<() => Promise<void>> {
  const node = host.start(
    "echo $$ >pids; exec paxlock serve --bootstrap yes --port 7000 --http-port 8080 --dir data",
  );
  await node.until(() => node.stdout.includes('"msg":"ready"'));
  await host.run(`echo secret >password
    paxlock call --port 7000 TENANT SET app LOCKS 100
    paxlock call --port 7000 ACL SETUSER app on '>secret' '~*' '&*' +@all tenant=app`);
  const agent = host.start(
    "echo $$ >>pids; exec paxlock agent --address 127.0.0.1:7000 --user app --requirepass-file password",
  );
  await host.run("paxlock agent --ready --wait 60s");
  return async () => {
    await host.run("kill $(cat pids)");
    for (const each of [agent, node])
      assert.is((await each.waitForExit(60_000)).code, 0, each.describe());
  };
}

/** Takes a lock with Lua, writes a backup and loads the dashboard. */
async function useServices(host: DebianHost): Promise<void> {
  const lock = `paxlock call EVAL "return redis.call('SET', KEYS[1], 'me', 'NX', 'PX', 3600000) or 'taken'" 1 lua`;
  assert.is(await host.run(`${lock}; ${lock}`), "OK\ntaken\n");
  await host.run("paxlock backup --address 127.0.0.1:7000 backup; paxlock backup --verify backup");
  for (const name of ["index.html", "dashboard.js", "dashboard.css"]) {
    const url = `http://127.0.0.1:8080/${name.replace("index.html", "")}`;
    const content = await output(host.client("curl", "--fail", url));
    assert.ok(content === readFileSync(join(root, "dist/cli/dashboard", name), "utf8"), name);
  }
}

/** Keeps one connection busy, and keeps starting `paxlock`, while `work` runs. Nothing may fail or run twice. */
async function underLoad(host: DebianHost, work: () => Promise<unknown>): Promise<void> {
  const counter = new ManagedProcess(
    host.client("redis-cli", "-r", "-1", "-i", "0.002", "INCR", "count"),
  );
  const jobs = host.start("until [ -e stop ]; do paxlock exec job -- echo locked; done");
  const progress = async (): Promise<void> => {
    for (const each of [counter, jobs]) {
      const { length } = each.stdout;
      await each.until(() => each.stdout.length > length);
    }
  };
  await progress();
  await work();
  await progress();
  await host.run("touch stop");
  await counter.end("SIGKILL");
  assert.is((await jobs.waitForExit(60_000)).code, 0, jobs.describe());
  for (const [index, reply] of counter.stdout.split("\n").slice(0, -1).entries())
    assert.is(reply, String(index + 1));
}

/** Writes `next.deb`, in which every file of the server has another path. */
const BUILD_NEXT = `dpkg-deb --raw-extract paxlock_*.deb next
tree=next/usr/lib/paxlock/package
mv $tree/dist/cli $tree/dist/moved
sed -i s,dist/cli,dist/moved, $tree/bin/paxlock
sed -i /ersion/s/${VERSION}/${NEXT_VERSION}/ next/DEBIAN/control $tree/package.json
dpkg-deb -Znone --build next`;

suite(
  "deployment/linux-packages",
  (test) => {
    test("a node and an agent keep working while the package is upgraded, and the previous package can return", async () => {
      await withHost(async (host) => {
        await host.run(`umask 077; ${INSTALL}`);
        await host.run(BUILD_NEXT);
        const stopOld = await startServices(host);
        // The copy before the current one is always kept, so only the second installation could remove their files.
        await underLoad(host, async () => host.run("dpkg -i next.deb; dpkg -i next.deb"));
        await useServices(host);
        await stopOld();

        const stopNext = await startServices(host);
        const state = "paxlock --version; paxlock call GET lua";
        assert.is(await host.run(state), `${NEXT_VERSION}\nme\n`);
        await host.run(INSTALL);
        await stopNext();

        const stop = await startServices(host);
        assert.is(await host.run(state), `${VERSION}\nme\n`);
        await stop();
        assert.is(await host.run("ls -d /usr/lib/paxlock/copy.* | wc -l"), "2\n");
        await host.run("dpkg --remove paxlock");
        assert.is(await host.run("find /usr /etc -name '*paxlock*'"), "");
      });
    });

    test("the unpacked archive works, and its bill of materials lists the locked dependencies", async () => {
      await withHost(async (host) => {
        await host.run(`mkdir '/opt/a b'; tar -xf paxlock-*.tar.gz -C '/opt/a b'
          ln -s /opt/*/paxlock-*/bin/paxlock /usr/local/bin
          grep -q Node.js /opt/*/paxlock-*/runtime/LICENSE`);
        await startServices(host);
        await useServices(host);
        assert.is(await host.run("env a.b=c paxlock exec job -- printenv a.b"), "c\n");

        const { components } = JSON.parse(await host.run("cat paxlock-*.cdx.json")) as {
          components: { name: string; version: string; cpe?: string }[];
        };
        const lockfile = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as {
          packages: Record<string, { version: string; dev?: boolean }>;
        };
        const missing = Object.entries(lockfile.packages)
          .filter(([path, { dev }]) => path !== "" && dev !== true)
          .filter(
            ([path, locked]) =>
              !components.some(
                ({ name, version }) => path.endsWith(`/${name}`) && version === locked.version,
              ),
          );
        assert.equal(missing, []);
        const runtime = (await host.run("/opt/*/paxlock-*/runtime/node -v")).slice(1).trim();
        assert.equal(
          components.flatMap(({ cpe }) => cpe?.replaceAll(":*", "") ?? []),
          [`cpe:2.3:a:nodejs:node.js:${runtime}`, "cpe:2.3:a:lua:lua:5.1.5"],
        );
        await host.run(
          `ls paxlock_${VERSION}+node${runtime}_*.deb paxlock-*node${runtime}-*.tar.gz`,
        );
      });
    });

    test("the installation warns only if another copy would hide or delete the package's command", async () => {
      await withHost(async (host) => {
        const warnings = async (setUp: string): Promise<string> =>
          host.run(`${setUp}; ${INSTALL} 2>&1 | grep warning || true`);
        assert.is(await warnings("ln -s /usr/bin/paxlock /usr/local/bin"), "");
        assert.match(
          await warnings("ln -sf /bin/true /usr/local/bin/paxlock"),
          "/usr/local/bin/paxlock hides this package",
        );
        assert.match(
          await warnings("rm /usr/local/bin/paxlock; mkdir -p /usr/lib/node_modules/paxlock"),
          /^[^\n]*install this package again[^\n]*\n$/,
        );
      });
    });

    test("lintian finds no error in the Debian package", async () => {
      await (packing ??= output(packCommand(paxlockCommand([]).command)));
      const args = ["-c", "lintian --allow-root --fail-on error *.deb"];
      await output({ command: "sh", args, cwd: packages });
    });

    test("the build refuses a runtime that needs another library", async () => {
      await withTemporaryDirectory(async (cwd) => {
        const args = ["--add-needed", "libz.so.1", "--output", "node", process.execPath];
        await output({ command: "patchelf", args, cwd });
        const build = new ManagedProcess(packCommand(join(cwd, "node")));
        assert.is((await build.waitForExit(60_000)).code, 1);
        assert.match(build.stderr, "is not self-contained: it needs libz.so.1");
      });
    });
  },
  {
    timeoutMs: 1_200_000,
    needs: ["root", "namespaces", "debootstrap", "patchelf", "lintian", "ip", "curl", "redis-cli"],
  },
);
