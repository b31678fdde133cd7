/** A Debian machine that boots systemd in a container. It has Redis enabled, and no network other than its loopback. */
import { execFile } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  rmSync,
} from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { findProgram } from "../support/programs.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";

const IMAGE = fileURLToPath(new URL("../../.tmp/systemd-image", import.meta.url));
const PACKAGES = "systemd,dbus,systemd-container,redis-server,python3-redis";
const ENV = { PATH: "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" };
const LIMIT_MS = 240_000;

/** Runs in its own mount namespace, so the overlay ends with it. The image supplies systemd-nspawn and its libraries. */
const BOOT = `for group in $CGROUPS; do echo $$ >"$group/cgroup.procs"; done
mkdir -p upper work root
mount -t overlay overlay -o "lowerdir=$IMAGE,upperdir=upper,workdir=work" root
echo "127.0.0.1 localhost" >root/etc/hosts
mount -t tmpfs tmpfs /run
lib=$(echo "$IMAGE"/usr/lib/*-linux-gnu)
exec "$lib"/ld-linux-* --library-path "$lib:$lib/systemd" "$IMAGE/usr/bin/systemd-nspawn" --boot --directory root \\
  --register=no --keep-unit --link-journal=no --resolv-conf=off --console=read-only "$@"`;

export class SystemdHost {
  readonly #directory: string;
  readonly #options: readonly string[];
  readonly #cgroups: readonly string[];
  #container: ManagedProcess | null = null;
  #init = "";

  /** `options` are those of systemd-nspawn. */
  constructor(directory: string, options: readonly string[]) {
    this.#directory = directory;
    this.#options = options;
    const name = `paxlock-test-${process.pid}-${basename(directory)}`;
    this.#cgroups = ownCgroups().map((parent) => join(parent, name));
  }

  get networkNamespace(): string {
    return `/proc/${this.#init}/ns/net`;
  }

  /** Resolves when all enabled units have started or failed. */
  async boot(): Promise<void> {
    for (const group of this.#cgroups) mkdirSync(group);
    const container = new ManagedProcess({
      command: "unshare",
      args: ["--mount", "sh", "-ec", BOOT, "sh", ...this.#options],
      cwd: this.#directory,
      env: { ...ENV, IMAGE, CGROUPS: this.#cgroups.join(" ") },
    });
    this.#container = container;
    await untilWith({ everyMs: 100, limitMs: LIMIT_MS })(
      () => container.describe(),
      () => container.exit !== null || /Reached target.*basic\.target/.test(container.stdout),
    );
    assert.is(container.exit, null, container.describe());
    this.#init = readFileSync(
      `/proc/${container.pid}/task/${container.pid}/children`,
      "utf8",
    ).trim();
    await this.attempt("systemctl is-system-running --wait");
  }

  async powerOff(): Promise<void> {
    this.#init = "";
    this.#container?.signal("SIGTERM");
    await this.#container?.waitForExit(LIMIT_MS);
    for (const group of this.#cgroups.filter(existsSync)) removeCgroup(group);
  }

  /** Runs a script as root, and returns the shell once it has ended. */
  async attempt(script: string): Promise<ManagedProcess> {
    assert.match(this.#init, /^\d+$/, "the host is running");
    const namespaces = ["-t", this.#init, "-m", "-u", "-i", "-n", "-p", "-r", "-w"];
    const args = [...namespaces, "sh", "-ec", `cd /root\n${script}`];
    const shell = new ManagedProcess({ command: "nsenter", args, env: ENV });
    await shell.waitForExit(LIMIT_MS);
    return shell;
  }

  /** Like {@link attempt}, but every command must succeed. Returns the output. */
  async run(script: string): Promise<string> {
    const shell = await this.attempt(script);
    assert.is(shell.exit?.code, 0, shell.describe());
    return shell.stdout.trim();
  }
}

interface Machines {
  readonly count: number;
  /** Maps read-only paths of the hosts to those of this machine. Node.js is `/opt/node`, which is not on their `PATH`. */
  readonly mounts: Readonly<Record<string, string>>;
  /** A directory that all hosts can write as `/shared`. */
  readonly shared?: string;
}

/** The hosts share the loopback network of the first one. */
export async function withSystemdHosts(
  { count, mounts, shared }: Machines,
  body: (hosts: readonly SystemdHost[]) => Promise<void>,
): Promise<void> {
  if (!existsSync(IMAGE)) await createImage();
  const binds = Object.entries({ ...mounts, "/opt/node": paxlockCommand([]).command }).map(
    ([inside, outside]) => `--bind-ro=${outside}:${inside}`,
  );
  if (shared !== undefined) binds.push(`--bind=${shared}:/shared`);
  await withTemporaryDirectory(async (parent) => {
    const hosts: SystemdHost[] = [];
    try {
      while (hosts.length < count) {
        const directory = join(parent, `host-${hosts.length + 1}`);
        mkdirSync(directory);
        const network = hosts[0]?.networkNamespace;
        const host = new SystemdHost(directory, [
          ...binds,
          network === undefined ? "--private-network" : `--network-namespace-path=${network}`,
        ]);
        hosts.push(host);
        await host.boot();
      }
      await body(hosts).catch(async (thrown: unknown) => {
        for (const host of hosts)
          console.log(await host.run("journalctl --lines 60 --no-pager").catch(String));
        throw thrown;
      });
    } finally {
      await Promise.all(hosts.map((host) => host.powerOff()));
    }
  });
}

export async function withSystemdHost(
  mounts: Machines["mounts"],
  body: (host: SystemdHost) => Promise<void>,
): Promise<void> {
  await withSystemdHosts({ count: 1, mounts }, ([host]) => body(present(host, "one host runs")));
}

async function createImage(): Promise<void> {
  const partial = `${IMAGE}.${process.pid}`;
  rmSync(partial, { recursive: true, force: true });
  mkdirSync(partial, { recursive: true });
  const debootstrap = present(findProgram("debootstrap"), "the suite needs debootstrap");
  const args = ["--variant=minbase", `--include=${PACKAGES}`, "bookworm", partial];
  await promisify(execFile)("unshare", ["--mount", debootstrap, ...args], {
    env: { ...process.env, ...ENV },
  });
  // Another suite may have finished its image first.
  if (existsSync(IMAGE)) rmSync(partial, { recursive: true });
  else renameSync(partial, IMAGE);
}

/** Returns this process's control group in each hierarchy that systemd uses. */
function ownCgroups(): string[] {
  const own = readFileSync("/proc/self/cgroup", "utf8");
  const [unified, named] = [/^0::(.*)/m, /:name=systemd:(.*)/].map((line) => line.exec(own)?.[1]);
  return [`${unified}`, `unified${unified}`, `systemd${named}`]
    .map((path) => join("/sys/fs/cgroup", path))
    .filter((path) => existsSync(join(path, "cgroup.procs")));
}

function removeCgroup(path: string): void {
  for (const entry of readdirSync(path, { withFileTypes: true }))
    if (entry.isDirectory()) removeCgroup(join(path, entry.name));
  rmdirSync(path);
}
