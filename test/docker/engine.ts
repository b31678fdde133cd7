/**
 * A private Docker engine for tests, which requires root. Debian's `dockerd` runs in its own PID, mount and
 * network namespaces, so its bridges, firewall rules, mounts and containers disappear however it exits. Its
 * data is in one directory, and its cgroups have one parent.
 *
 * The test environment cannot pull images, so {@link Engine.importStandIn} builds them from local programs.
 */
import {
  copyFileSync,
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { ManagedProcess } from "../support/managed-process.ts";
import { findProgram } from "../support/programs.ts";

const START_LIMIT_MS = 60_000;
const STOP_LIMIT_MS = 60_000;
/** The timeout of each Docker command. Without overlay mounts, the engine copies whole file systems. */
const COMMAND_LIMIT_MS = 180_000;
const CGROUPS = "/sys/fs/cgroup";

/** What a command has printed. */
export interface Output {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export class Engine {
  readonly #daemon: ManagedProcess;
  readonly #folder: string;
  readonly #controlGroup: string;
  /** Container pids, cached until the next Docker or Compose command, which may restart a container. */
  readonly #pids = new Map<string, string>();

  private constructor(daemon: ManagedProcess, folder: string, controlGroup: string) {
    this.#daemon = daemon;
    this.#folder = folder;
    this.#controlGroup = controlGroup;
  }

  /** Runs `body` with an engine whose data is below `folder`, which must have a short path. */
  static async with(folder: string, body: (engine: Engine) => Promise<void>): Promise<void> {
    const engine = Engine.#start(folder);
    try {
      await engine.#untilReady();
      await body(engine);
    } finally {
      await engine.#stop();
    }
  }

  static #start(folder: string): Engine {
    const controlGroup = `paxlock-test-${process.pid}`;
    const daemon = [
      "dockerd",
      ...["--data-root", join(folder, "data"), "--exec-root", join(folder, "exec")],
      ...["--pidfile", join(folder, "pid"), "--host", `unix://${join(folder, "socket")}`],
      ...["--cgroup-parent", `/${controlGroup}`],
    ];
    const namespaces = [
      "--net",
      "--mount",
      "--pid",
      "--fork",
      "--mount-proc",
      "--kill-child=SIGKILL",
    ];
    const inside = ["sh", "-c", 'ip link set lo up && exec "$@"', "sh", ...daemon];
    const path = `/usr/sbin:/sbin:${process.env["PATH"] ?? ""}`;
    const child = new ManagedProcess({
      command: "unshare",
      args: [...namespaces, ...inside],
      env: { ...process.env, PATH: path },
    });
    return new Engine(child, folder, controlGroup);
  }

  /** Runs `docker <args>`. A non-zero exit code is an error unless `mayFail` is set. */
  async docker(
    args: readonly string[],
    { mayFail = false, limitMs = COMMAND_LIMIT_MS } = {},
  ): Promise<Output> {
    this.#pids.clear();
    return this.#run(client(), args, { mayFail, limitMs });
  }

  /** Runs `docker-compose <args>` in a folder. */
  async compose(folder: string, args: readonly string[]): Promise<Output> {
    this.#pids.clear();
    const file = ["--file", join(folder, "docker/compose.yaml"), "--project-name", "paxlock"];
    return this.#run("docker-compose", [...file, ...args], { limitMs: COMMAND_LIMIT_MS });
  }

  /** Runs a host program in a container's network namespace. */
  async inNetworkOf(container: string, command: readonly string[]): Promise<Output> {
    const pid =
      this.#pids.get(container) ??
      (await this.docker(["inspect", "-f", "{{.State.Pid}}", container])).stdout.trim();
    this.#pids.set(container, pid);
    // The pid is relative to the engine's PID namespace, so enter that namespace first.
    const engine = ["nsenter", "--target", String(this.#enginePid()), "--pid", "--mount"];
    const network = ["nsenter", "--target", pid, "--net"];
    return this.#run(engine[0] ?? "", [...engine.slice(1), ...network, ...command]);
  }

  /** Builds an image from host programs and their dependencies. `changes` are Dockerfile instructions. */
  async importStandIn(
    name: string,
    {
      programs,
      changes = [],
    }: { readonly programs: readonly string[]; readonly changes?: readonly string[] },
  ): Promise<void> {
    const root = join(this.#folder, "root");
    for (const folder of ["etc", "proc", "sys", "dev"])
      mkdirSync(join(root, folder), { recursive: true });
    mkdirSync(join(root, "tmp"), { mode: 0o777 });
    writeFileSync(join(root, "etc/passwd"), "root:x:0:0::/:/bin/sh\n");
    for (const program of programs) {
      await this.#copyProgram(program, join(root, "bin", basename(program)));
    }
    const archive = join(this.#folder, "root.tar");
    await this.#run("tar", ["-C", root, "-cf", archive, "."]);
    const changed = changes.flatMap((line) => ["--change", line]);
    await this.docker(["import", ...changed, archive, name]);
    for (const path of [root, archive]) rmSync(path, { recursive: true });
  }

  async #copyProgram(program: string, target: string): Promise<void> {
    mkdirSync(dirname(target), { recursive: true });
    copyFileSync(program, target);
    const { stdout } = await this.#run("ldd", [program]);
    const root = join(this.#folder, "root");
    for (const [library] of stdout.matchAll(/\/\S+/g)) {
      if (existsSync(join(root, library))) continue;
      mkdirSync(join(root, dirname(library)), { recursive: true });
      cpSync(library, join(root, library), { dereference: true });
    }
  }

  async #untilReady(): Promise<void> {
    try {
      await this.#daemon.until(async () => {
        const { code } = await this.docker(["version"], { mayFail: true });
        return code === 0 ? true : null;
      }, START_LIMIT_MS);
    } catch (thrown) {
      const why = this.#daemon.stderr.trimEnd().split("\n").slice(-5).join("\n");
      throw new Error(`dockerd does not run on this machine (it needs root):\n${why}`, {
        cause: thrown,
      });
    }
  }

  /** Returns the engine's pid in the host's PID namespace. */
  #enginePid(): number {
    const { pid } = this.#daemon;
    const [child] = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim().split(" ");
    return Number(child);
  }

  async #stop(): Promise<void> {
    if (this.#daemon.exit === null) {
      const pid = this.#enginePid();
      if (pid > 1) process.kill(pid, "SIGTERM");
      await this.#daemon.waitForExit(STOP_LIMIT_MS);
    }
    for (const controller of ["", ...folders(CGROUPS)]) {
      removeFolders(join(CGROUPS, controller, this.#controlGroup));
    }
  }

  async #run(
    command: string,
    args: readonly string[],
    {
      mayFail = false,
      limitMs = COMMAND_LIMIT_MS,
    }: { readonly mayFail?: boolean; readonly limitMs?: number } = {},
  ): Promise<Output> {
    const child = new ManagedProcess({
      command,
      args,
      env: {
        ...process.env,
        // BuildKit skips unused stages.
        DOCKER_BUILDKIT: "1",
        DOCKER_HOST: `unix://${join(this.#folder, "socket")}`,
        DOCKER_CONFIG: join(this.#folder, "config"),
      },
    });
    const { code } = await child.waitForExit(limitMs);
    if (code !== 0 && !mayFail) throw new Error(child.describe());
    return { code, stdout: child.stdout, stderr: child.stderr };
  }
}

/** Debian's client, which has BuildKit built in; a newer one may lack its plug-in. */
function client(): string {
  const debian = "/usr/bin/docker";
  return existsSync(debian) ? debian : (findProgram("docker") ?? "docker");
}

function folders(path: string): string[] {
  return readdirSync(path, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => name);
}

/** Removes a cgroup tree, starting with the deepest directories. */
function removeFolders(path: string): void {
  if (!existsSync(path)) return;
  for (const name of folders(path)) removeFolders(join(path, name));
  rmdirSync(path);
}
