/**
 * Runs the blocks of one page in an empty directory, as a reader would. `paxlock` is this checkout's
 * command, `npm install` links this checkout's packages, and the pages' ports are mapped to free ones.
 */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { SIMULATOR_NODE } from "../sim/simulator-node.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { freePortRange, untilFree } from "../support/ports.ts";
import { findProgram } from "../support/programs.ts";
import { difference, type Step } from "./transcript.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
/** Building is part of the first start. */
const START_LIMIT_MS = 120_000;
const COMMAND_LIMIT_MS = 60_000;
const STOP_LIMIT_MS = 60_000;
/** The first client port in the documentation. Peer ports are 10000 higher. */
const DEFAULT_PORT = 6379;
const PORTS = 6;
/** The agent's port of `npm start`. */
const AGENT_PORT = /\b6300\b/g;
/** Mapped to the last client port, so a page that uses it runs a single node. */
const HTTP_PORT = /\b8080\b/g;
/** The examples that run in the checkout are simulations, so they take `node` from this directory. */
const SIMULATOR_BIN = dirname(SIMULATOR_NODE);
const PEER_DISTANCE = 10_000;
/** The line that redis-cli adds to an answer that took half a second or longer. */
const SLOW_ANSWER = /^\(\d+\.\d\ds\)$/;

/** The directory in `node_modules` for each argument that a page may give to `npm install`. */
const PACKAGES = new Map([
  ["ioredis", "ioredis"],
  ["pg", "pg"],
  ["redlock@5.0.0-beta.2", "redlock5"],
]);

/** A process that the page has started. Once it is ready, `pid` is that of Paxlock, not of npm. */
interface Running {
  readonly process: ManagedProcess;
  readonly pid: number;
}

/** Match the output line with the process id, for a single node and for a local cluster. */
const PID_LINES = [/^\{.*"pid":(\d+),.*"msg":"ready".*\}$/m, /^Paxlock \S+ runs .*, pid (\d+)$/m];
/** Match the output line that reports readiness, for a single node and for a local cluster. */
const READY_LINES = [/^\{.*"msg":"ready".*\}$/m, /^ready; try: /m];

export class Stage {
  readonly folder: string;
  readonly port: number;
  readonly agentPort: number;
  readonly #programs: string;
  /** Environment variables for every command, including those that the page has exported. */
  readonly variables: Record<string, string> = {};
  #running: Running | null = null;
  /** Nodes that the page's commands have started in the background. */
  readonly #beside: ManagedProcess[] = [];

  private constructor(folder: string, port: number, agentPort: number) {
    this.agentPort = agentPort;
    this.folder = join(folder, "reader");
    this.port = port;
    this.#programs = join(folder, "programs");
  }

  /** Creates the environment for one page in an empty directory, which the caller removes after {@link close}. */
  static async open(folder: string): Promise<Stage> {
    const stage = new Stage(
      folder,
      await freePortRange(PORTS, PEER_DISTANCE),
      await freePortRange(1, PEER_DISTANCE),
    );
    const client = findProgram("redis-cli");
    if (client === null) throw new Error("redis-cli is not installed; declare it in `needs`");
    mkdirSync(stage.#programs);
    mkdirSync(join(stage.folder, "node_modules"), { recursive: true });
    // With `--no-raw`, redis-cli formats its output as on a terminal.
    writeFileSync(
      join(stage.#programs, "redis-cli"),
      `#!/bin/sh\nexec "${client}" -p ${stage.port} --no-raw "$@"\n`,
      { mode: 0o755 },
    );
    const { command, args, env } = paxlockCommand([]);
    const cache = `export NODE_COMPILE_CACHE="${env?.["NODE_COMPILE_CACHE"] ?? ""}"`;
    // Set PAXLOCK_PORT only without `--config`, because it would override the port in the configuration file.
    const defaultPort = `case "$*" in *--config*) ;; *) export PAXLOCK_PORT=${stage.port} ;; esac`;
    const words = [command, ...args].map((word) => `"${word}"`).join(" ");
    writeFileSync(
      join(stage.#programs, "paxlock"),
      `#!/bin/sh\n${defaultPort}\n${cache}\nexec ${words} "$@"\n`,
      {
        mode: 0o755,
      },
    );
    const python = findProgram("python3-psycopg");
    if (python !== null) symlinkSync(python, join(stage.#programs, "python3"));
    symlinkSync(root, join(stage.folder, "node_modules", "paxlock"), "dir");
    return stage;
  }

  /** The standard output of the running node or cluster. */
  get log(): string {
    return this.#running?.process.stdout ?? "";
  }

  /** Writes a file that the document shows. */
  write(name: string, text: string): void {
    writeFileSync(join(this.folder, name), this.#ported(text));
  }

  /** Replaces the documented ports in `text` with the free ports that this test uses. */
  #ported(text: string): string {
    let ported = text;
    for (let step = 0; step < PORTS; step += 1) {
      for (const distance of [0, PEER_DISTANCE]) {
        const pattern = new RegExp(`\\b${DEFAULT_PORT + distance + step}\\b`, "g");
        ported = ported.replace(pattern, String(this.port + distance + step));
      }
    }
    ported = ported.replace(AGENT_PORT, String(this.agentPort));
    return ported.replace(HTTP_PORT, String(this.port + PORTS - 1));
  }

  /** Runs a block's commands in order. Each must exit with 0, except that a server command is left running. */
  async shell(commands: readonly string[], inCheckout: boolean): Promise<void> {
    for (const command of commands) {
      const start = /^npm start(?: -- (.*))?$/.exec(command);
      const beside = /^paxlock (serve .*) &$/.exec(command);
      const install = /^npm install (.*)$/.exec(command);
      const redis = /^redis-server (.*) &$/.exec(command);
      if (command === "npm ci && npm start") await this.startCheckout();
      else if (install !== null) this.#install(words(install[1]));
      else if (start !== null) await this.#start(words(this.#ported(start[1] ?? "")));
      else if (beside !== null) this.#startBeside(words(this.#ported(beside[1] ?? "")));
      else if (redis !== null) await this.#startRedis(words(this.#ported(redis[1] ?? "")));
      else if (inCheckout) await this.#run(`PATH="$SIMULATOR_BIN:$PATH"; ${command}`, root);
      else await this.#run(command, this.folder);
    }
  }

  /** Runs a transcript. Returns a description of the first step with unexpected output, or null. */
  async play(steps: readonly Step[], varies: readonly string[]): Promise<string | null> {
    for (const { prompt, command, expected } of steps) {
      const [, name, value] = /^export (\w+)=(.*)$/.exec(command) ?? [];
      if (name !== undefined) {
        this.variables[name] = (await this.#run(`printf %s ${value ?? ""}`, this.folder)).stdout;
        continue;
      }
      const line = prompt === "shell" ? command : `redis-cli <<'END'\n${command}\nEND`;
      const { stdout } = await this.#run(line, this.folder);
      const lines = (stdout === "" ? [] : stdout.replace(/\n$/, "").split("\n")).filter(
        (line) => !SLOW_ANSWER.test(line),
      );
      // Addresses in the actual output have this test's ports, not the documented ones.
      const ported = expected.map((one, index) => (one === lines[index] ? one : this.#ported(one)));
      const problem = difference(ported, lines, varies);
      if (problem !== null) return `${command}: ${problem}\n${stdout}`;
    }
    return null;
  }

  /**
   * Runs `npm start` in the checkout. The preceding `npm ci` is skipped, because it would delete this test's
   * own packages. `.ci/run` runs it in a clean checkout.
   */
  async startCheckout(): Promise<void> {
    await this.close();
    const npm = process.env["npm_execpath"];
    const [command, first] = npm === undefined ? ["npm", []] : [process.execPath, [npm]];
    const directory = join(this.folder, "paxlock-data");
    const options = ["--port", String(this.port), "--dir", directory];
    options.push("--agent-port", String(this.agentPort));
    await this.#started(
      new ManagedProcess({
        command,
        args: [...first, "start", "--", ...options],
        cwd: root,
        env: this.#environment(),
      }),
    );
  }

  /** Kills the process that `npm start` started. Its nodes then exit too. */
  async kill(): Promise<void> {
    if (this.#running === null) throw new Error("nothing runs");
    process.kill(this.#running.pid, "SIGKILL");
    await this.#running.process.waitForExit(COMMAND_LIMIT_MS);
    this.#running = null;
    // The orphaned nodes shut down gracefully, and release their ports one by one.
    for (const distance of [0, PEER_DISTANCE]) {
      for (let step = 0; step < PORTS; step += 1) {
        await untilFree(this.port + distance + step, STOP_LIMIT_MS);
      }
    }
  }

  /** Stops all processes gracefully, and asserts that they exit cleanly. */
  async close(): Promise<void> {
    for (const node of this.#beside.splice(0)) {
      const { code } = node.exit ?? (await node.end("SIGTERM", STOP_LIMIT_MS));
      const isRemoved = code === 78 && node.stderr.includes("has been removed from its cluster");
      if (code !== 0 && !isRemoved) throw new Error(node.describe());
    }
    await this.#stop();
  }

  /** Kills any remaining processes. */
  async destroy(): Promise<void> {
    for (const node of this.#beside) if (node.exit === null) await node.end("SIGKILL");
    const { process: left, pid } = this.#running ?? {};
    if (left === undefined || pid === undefined || left.exit !== null) return;
    process.kill(pid, "SIGKILL");
    await left.end("SIGKILL");
  }

  /** Starts a shell command without waiting for it. */
  spawn(line: string, cwd = this.folder): ManagedProcess {
    return new ManagedProcess({
      command: "/bin/sh",
      args: ["-e", "-c", this.#ported(line)],
      cwd,
      env: this.#environment(),
    });
  }

  #install(specs: readonly string[]): void {
    for (const spec of specs) {
      const installed = PACKAGES.get(spec);
      if (installed === undefined) throw new Error(`the examples are not tested with ${spec}`);
      const link = join(this.folder, "node_modules", spec.replace(/@.*/, ""));
      symlinkSync(join(root, "node_modules", installed), link, "dir");
    }
  }

  /** Runs the equivalent of `npm start -- <args>` in the reader's directory, so that relative paths resolve there. */
  async #start(args: readonly string[]): Promise<void> {
    await this.close();
    // The default port of the agent is not this test's own.
    const port = ["--port", String(this.port), "--agent-port", "0"];
    const command = paxlockCommand(["local", ...args, ...port], {}, this.folder);
    await this.#started(new ManagedProcess(command));
  }

  #startBeside(args: readonly string[]): void {
    this.#beside.push(new ManagedProcess(paxlockCommand(args, {}, this.folder)));
  }

  async #startRedis(args: readonly string[]): Promise<void> {
    const command = findProgram("redis-server");
    if (command === null) throw new Error("redis-server is not installed; declare it in `needs`");
    const redis = new ManagedProcess({ command, args, cwd: this.folder, env: this.#environment() });
    this.#beside.push(redis);
    await redis.until(() => redis.stdout.includes("Ready to accept connections") || null);
  }

  async #started(child: ManagedProcess): Promise<void> {
    this.#running = { process: child, pid: child.pid };
    const pid = await child.until(() => {
      if (!READY_LINES.some((line) => line.test(child.stdout))) return null;
      const found = PID_LINES.map((line) => line.exec(child.stdout)?.[1]).find(Boolean);
      return found === undefined ? null : Number(found);
    }, START_LIMIT_MS);
    this.#running = { process: child, pid };
  }

  /** The process must exit with 0, unless the page has itself stopped or killed every node of a trial cluster. */
  async #stop(): Promise<void> {
    if (this.#running === null) return;
    const { process: child, pid } = this.#running;
    if (child.exit === null) {
      try {
        process.kill(pid, "SIGTERM");
      } catch {
        // The process is already exiting.
      }
    }
    const { code } = await child.waitForExit(COMMAND_LIMIT_MS);
    this.#running = null;
    const hasNoNodesLeft = child.stderr.includes("all nodes have exited");
    const hasFailedNode = / down: (?!SIGKILL)/.test(child.stdout);
    if (code !== (hasNoNodesLeft && !hasFailedNode ? 1 : 0)) throw new Error(child.describe());
  }

  async #run(line: string, cwd: string): Promise<ManagedProcess> {
    const child = this.spawn(line, cwd);
    const { code } = await child.waitForExit(COMMAND_LIMIT_MS);
    if (code !== 0) throw new Error(child.describe());
    return child;
  }

  /** Returns this process's environment, without the variables that are meant only for the test. */
  #environment(): NodeJS.ProcessEnv {
    const inherited = Object.entries(process.env).filter(([name]) => {
      return !name.startsWith("PAXLOCK_") && name !== "ONLY";
    });
    const path = `${this.#programs}${delimiter}${process.env["PATH"] ?? ""}`;
    return { ...Object.fromEntries(inherited), ...this.variables, PATH: path, SIMULATOR_BIN };
  }
}

function words(text = ""): string[] {
  const unquoted = (word: string): string => word.replace(/^'(.*)'$/, "$1");
  return text.split(" ").filter(Boolean).map(unquoted);
}
