/**
 * Runs one node of a `paxlock local` cluster, or its agent, as a child process.
 *
 * - The node has its own process group, so Ctrl-C reaches only the parent, which then stops the nodes
 *   gracefully.
 * - The node stops when its IPC channel to the parent closes, so it never outlives the parent (see
 *   `serve.ts`).
 * - The node's output goes to a log file. Standard error is also kept in memory, for reporting startup
 *   failures.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { appendFileSync, closeSync, openSync } from "node:fs";
import type { NodeStatus } from "../../admin/status.ts";
import { rotateLog } from "./local-folder.ts";
import { NodeClient, NodeUnreachable } from "../connection/node-client.ts";
import { askStatus } from "../connection/node-status.ts";

/** The timeout of one status request. */
const ASK_TIMEOUT_MS = 2_000;
const COMPLAINT_BYTES_MAX = 4_096;

export interface LocalNodeOptions {
  readonly id: number;
  readonly host: string;
  readonly port: number;
  readonly password: string;
  readonly logFile: string;
  /** Program and arguments. */
  readonly command: readonly [string, ...string[]];
  /** By default, the environment of this process. */
  readonly env?: NodeJS.ProcessEnv;
}

/** A node is `starting` until its first reply, and `silent` if it is running but has stopped replying. */
export type LocalNodeState = "starting" | "up" | "silent" | "ended";

export class LocalNode {
  readonly options: LocalNodeOptions;
  #child: ChildProcess | null = null;
  #state: LocalNodeState = "ended";
  #ending = "";
  #exitCode: number | null = null;
  #complaint = "";
  #client: NodeClient | null = null;
  #status: NodeStatus | null = null;
  #onEnd: () => void = () => undefined;

  constructor(options: LocalNodeOptions) {
    this.options = options;
  }

  get state(): LocalNodeState {
    return this.#state;
  }

  get pid(): number | null {
    return this.#state === "ended" ? null : (this.#child?.pid ?? null);
  }

  /** How the process exited, such as `exit code 1` or `SIGKILL`. Empty while it is running. */
  get ending(): string {
    return this.#ending;
  }

  /** Null while the process is running, and if a signal killed it. */
  get exitCode(): number | null {
    return this.#exitCode;
  }

  /** The node's last line on standard error, without the program name. Empty if there is none. */
  get complaint(): string {
    const line = this.#complaint.trimEnd().split("\n").at(-1) ?? "";
    return line.replace(/^paxlock: /, "");
  }

  /** The status that the node reported last; null while it does not answer. */
  get status(): NodeStatus | null {
    return this.#status;
  }

  /** Starts the process; `onEnd` is called when it has ended. */
  start(onEnd: () => void): void {
    const { logFile, command, env } = this.options;
    const [program, ...args] = command;
    rotateLog(logFile);
    const log = openSync(logFile, "a", 0o600);
    const child = spawn(program, args, {
      env,
      detached: true,
      stdio: ["ignore", log, "pipe", "ipc"],
    });
    closeSync(log);
    this.#child = child;
    this.#state = "starting";
    this.#ending = "";
    this.#exitCode = null;
    this.#complaint = "";
    this.#onEnd = onEnd;
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      this.#complaint = (this.#complaint + text).slice(-COMPLAINT_BYTES_MAX);
      appendFileSync(logFile, text);
    });
    child.on("error", (error) => {
      this.#complaint += error.message;
      if (child.pid === undefined) this.#ended("could not be started", 1);
    });
    child.once("close", (code, signal) => {
      this.#ended(signal ?? `exit code ${code}`, code);
    });
  }

  /** Refreshes the node's status. Never rejects. */
  async ask(): Promise<void> {
    if (this.#state === "ended") return;
    const child = this.#child;
    const status = await this.#askStatus();
    // The node may have exited and restarted during the request.
    if (this.#child !== child || this.pid === null) return;
    this.#status = status;
    if (status !== null) this.#state = "up";
    else if (this.#state === "up") this.#state = "silent";
  }

  /** Sends a signal to the process if it runs. */
  signal(signal: NodeJS.Signals): void {
    if (this.#state !== "ended") this.#child?.kill(signal);
  }

  async #askStatus(): Promise<NodeStatus | null> {
    try {
      if (this.#client?.isOpen !== true) {
        this.#client = await NodeClient.open(this.options, ASK_TIMEOUT_MS);
      }
      const status = await askStatus(this.#client, null);
      return typeof status === "string" ? null : status;
    } catch (thrown) {
      if (thrown instanceof NodeUnreachable) return null;
      throw thrown;
    }
  }

  #ended(ending: string, code: number | null): void {
    if (this.#state === "ended") return;
    this.#state = "ended";
    this.#ending = ending;
    this.#exitCode = code;
    this.#status = null;
    this.#client?.close();
    this.#client = null;
    this.#onEnd();
  }
}
