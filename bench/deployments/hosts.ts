/** Three hosts with delayed packets. Unlike a proxy, they keep the effects of TCP, such as Nagle's algorithm. */
import { execFileSync, spawn, type ChildProcessWithoutNullStreams } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { present } from "../../src/base/assert.ts";
import type { SpawnOptions } from "../../test/support/managed-process.ts";
import { missingPrograms } from "../../test/support/programs.ts";

/** The addresses exist only on the hosts. */
export const HOST_ADDRESSES = ["10.77.0.1", "10.77.0.2", "10.77.0.3"];

const SOURCE = fileURLToPath(new URL("packet-carrier.c", import.meta.url));

export class Hosts {
  readonly #carrier: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  readonly #lines: AsyncIterator<string>;
  #errors = "";
  #namespaces: readonly string[] = [];

  private constructor(program: string, roundTripMs: number) {
    this.#carrier = spawn(program, [`${Math.round((1_000 * roundTripMs) / 2)}`]);
    this.#closed = once(this.#carrier, "close");
    this.#lines = createInterface(this.#carrier.stdout)[Symbol.asyncIterator]();
    this.#carrier.stderr.on("data", (chunk) => (this.#errors += String(chunk)));
    // The missing reply reports a carrier that has exited.
    this.#carrier.stdin.on("error", () => undefined);
  }

  /** Returns the reason if this process cannot create the hosts, which needs root. The carrier is built in `directory`. */
  static async create(directory: string, roundTripMs: number): Promise<Hosts | string> {
    const [missing] = missingPrograms(["nsenter"]);
    if (missing !== undefined) return missing;
    const program = join(directory, "packet-carrier");
    execFileSync("cc", ["-O2", "-pthread", "-o", program, SOURCE]);
    const hosts = new Hosts(program, roundTripMs);
    const line = await hosts.#nextLine();
    if (line === null) return hosts.#errors.trim();
    hosts.#namespaces = line.split(" ");
    return hosts;
  }

  /** Returns a command that runs `launch` on a host, numbered from 1. It keeps its process ID. */
  on(host: number, launch: SpawnOptions): SpawnOptions {
    const namespace = present(this.#namespaces[host - 1], "the host exists");
    const args = [`--net=${namespace}`, launch.command, ...launch.args];
    return { ...launch, command: "nsenter", args };
  }

  /** Makes a port of the host's loopback interface available on this machine's, for requests that are not measured. */
  async forward(host: number, port: number): Promise<void> {
    await this.#ask(`forward ${host} ${port}`);
  }

  async probeMs(): Promise<number> {
    return Number(await this.#ask("probe")) / 1_000;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#carrier.kill();
    await this.#closed;
  }

  async #ask(command: string): Promise<string> {
    this.#carrier.stdin.write(`${command}\n`);
    const line = await this.#nextLine();
    if (line === null) throw new Error(`the packet carrier failed: ${this.#errors}`);
    return line;
  }

  async #nextLine(): Promise<string | null> {
    const line = await this.#lines.next();
    if (!line.done) return line.value;
    await this.#closed;
    return null;
  }
}
