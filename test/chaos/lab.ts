/**
 * The lab: a small data centre built from network namespaces. Each node has its own address, a disk of any
 * size and an adjustable wall clock, and links can be cut in one direction.
 *
 * The test process runs in its own network and mount namespaces ({@link runInLab}), with a bridge that
 * connects the namespaces of the nodes. A lab therefore never affects the host's network, the host's mounts
 * or another lab. The kernel removes everything when the lab's last process exits for any reason. An
 * unprivileged user gets the required permissions from a user namespace.
 */
import { execFile, spawn } from "node:child_process";
import { mkdirSync } from "node:fs";
import { promisify } from "node:util";
import type { SpawnOptions } from "../support/managed-process.ts";
import { findProgram, type Program } from "../support/programs.ts";

const run = promisify(execFile);

/** The environment variable that marks a process inside the lab. */
const INSIDE = "PAXLOCK_TEST_LAB";

/** Programs that the lab is built with. */
export const LAB_PROGRAMS: readonly Program[] = [
  "ip",
  "iptables",
  "cc",
  "mount",
  "umount",
  "nsenter",
  "setpriv",
  "unshare",
];

/** Whether this process lives in a lab. */
export function inLab(): boolean {
  return process.env[INSIDE] !== undefined;
}

/** Runs this program again inside a new lab; its exit code becomes this process's. */
export async function runInLab(program: readonly string[]): Promise<void> {
  const asRoot = process.getuid?.() === 0 ? [] : ["--user", "--map-root-user"];
  const node = [process.execPath, ...process.execArgv, ...program];
  const dying = [path("setpriv"), "--pdeathsig", "KILL"];
  const args = [...asRoot, "--net", "--mount", ...dying, ...node];
  const child = spawn(path("unshare"), args, {
    stdio: "inherit",
    env: { ...process.env, [INSIDE]: "1" },
  });
  process.once("exit", () => child.kill("SIGKILL"));
  process.exitCode = await new Promise<number>((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (code) => {
      resolve(code ?? 1);
    });
  });
}

/** What is done to packets on their way from one node to another. */
export type Cut =
  /** Nothing arrives. */
  | "all"
  /**
   * Only bare TCP acknowledgements arrive. The opposite direction of each connection keeps working, so
   * messages flow one way.
   */
  | "messages";

/** The largest packet without a payload: an ACK has 52 bytes and a SYN has 60. */
const BARE_PACKET_BYTES_MAX = 60;

export class Lab {
  readonly #mounts: string[] = [];
  readonly #plugged = new Set<number>();

  private constructor() {
    // Use `create` instead.
  }

  /** Builds the bridge. */
  static async create(): Promise<Lab> {
    if (!inLab()) throw new Error("a lab is built by runInLab");
    const lab = new Lab();
    // Namespace names and lock files go to /run, so hide the host's /run in this mount namespace.
    await call("mount", "-t", "tmpfs", "-o", "mode=755", "lab", "/run");
    lab.#mounts.push("/run");
    mkdirSync("/run/netns");
    await call("ip", "link", "set", "lo", "up");
    await call("ip", "link", "add", "bridge", "type", "bridge");
    await call("ip", "address", "add", `${address(254)}/24`, "dev", "bridge");
    await call("ip", "link", "set", "bridge", "up");
    return lab;
  }

  /** Creates and connects the namespace of node `id` (1 or higher), at {@link address}. */
  async plug(id: number): Promise<void> {
    const space = namespace(id);
    await call("ip", "netns", "add", space);
    const pair = ["type", "veth", "peer", "name", "eth0", "netns", space];
    await call("ip", "link", "add", `cable${id}`, ...pair);
    await call("ip", "link", "set", `cable${id}`, "master", "bridge", "up");
    await call("ip", "-n", space, "address", "add", `${address(id)}/24`, "dev", "eth0");
    await call("ip", "-n", space, "link", "set", "eth0", "up");
    await call("ip", "-n", space, "link", "set", "lo", "up");
    this.#plugged.add(id);
  }

  /** Removes a node's namespace, if it exists. Processes still running in it lose their network. */
  async unplug(id: number): Promise<void> {
    if (!this.#plugged.has(id)) return;
    // If only the namespace were deleted, the kernel would remove the link asynchronously.
    await call("ip", "link", "delete", `cable${id}`);
    await call("ip", "netns", "delete", namespace(id));
    this.#plugged.delete(id);
  }

  /** Wraps a command so that it runs in a node's namespace and dies with this process. */
  inside(id: number, { command, args, env, cwd }: SpawnOptions): SpawnOptions {
    const wrapped = [`--net=/run/netns/${namespace(id)}`, path("setpriv"), "--pdeathsig", "KILL"];
    // The dynamic loader's variables are for the node, not for the programs that start it.
    const own = Object.entries(env ?? {}).filter(([name]) => name.startsWith("LD_"));
    const loader = own.map(([name, value]) => `${name}=${value ?? ""}`);
    const rest = Object.entries(env ?? {}).filter(([name]) => !name.startsWith("LD_"));
    return {
      command: path("nsenter"),
      args: [...wrapped, "--", "/usr/bin/env", ...loader, command, ...args],
      env: Object.fromEntries(rest),
      ...(cwd !== undefined && { cwd }),
    };
  }

  /** Blocks traffic from one node to another. The opposite direction needs a separate cut. */
  async cut(from: number, to: number, cut: Cut): Promise<void> {
    await inNamespace(to, "iptables", "-w", "-A", "INPUT", ...rule(from, cut));
  }

  /** Undoes one {@link cut}. Returns the number of packets that it dropped. */
  async mend(from: number, to: number, cut: Cut): Promise<number> {
    const listed = await inNamespace(to, "iptables", "-w", "-nvxL", "INPUT");
    await inNamespace(to, "iptables", "-w", "-D", "INPUT", ...rule(from, cut));
    const line = listed.split("\n").find((text) => text.includes(address(from))) ?? "";
    return Number(/^\s*(\d+)/.exec(line)?.[1] ?? 0);
  }

  /** Mounts a disk of a given size on an empty folder. */
  async mountDisk(directory: string, bytes: number): Promise<void> {
    await call("mount", "-t", "tmpfs", "-o", `size=${bytes}`, "disk", directory);
    this.#mounts.push(directory);
  }

  async unmountDisk(directory: string): Promise<void> {
    const index = this.#mounts.indexOf(directory);
    if (index < 0) return;
    this.#mounts.splice(index, 1);
    await call("umount", "--lazy", directory);
  }

  /** Tears the lab down, so that this process can create another. */
  async destroy(): Promise<void> {
    for (const id of [...this.#plugged]) await this.unplug(id);
    for (const directory of this.#mounts.splice(0).reverse()) {
      await call("umount", "--lazy", directory);
    }
    await call("ip", "link", "delete", "bridge");
  }
}

/** The address of node `id` in the lab; 254 is the test process itself. */
export function address(id: number): string {
  return `10.77.0.${id}`;
}

function namespace(id: number): string {
  return `node${id}`;
}

function rule(from: number, cut: Cut): string[] {
  const long = ["-m", "length", "--length", `${BARE_PACKET_BYTES_MAX + 1}:65535`];
  return ["-s", address(from), ...(cut === "messages" ? long : []), "-j", "DROP"];
}

function path(program: Program): string {
  const found = findProgram(program);
  if (found === null) throw new Error(`${program} is not installed`);
  return found;
}

async function call(program: Program, ...args: readonly string[]): Promise<string> {
  const { stdout } = await run(path(program), args, { encoding: "utf8" });
  return stdout;
}

async function inNamespace(id: number, program: Program, ...args: readonly string[]) {
  return call("nsenter", `--net=/run/netns/${namespace(id)}`, path(program), ...args);
}
