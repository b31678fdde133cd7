/**
 * The real `paxlock` command as a child process, on a free port and in a folder of its own.
 *
 * Under the runner the built `dist` is used, as users get it; a test file run by hand takes `src`
 * through tsx, so that it never sees a stale build.
 */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import { hasData } from "../../src/node/auto-join.ts";
import { ManagedProcess, type Exit } from "./managed-process.ts";
import { freePort } from "./ports.ts";
import { RespClient } from "./resp-client.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

export interface PaxlockOptions {
  /** More options of `paxlock serve`, such as `["--groups", "2"]`. */
  readonly args?: readonly string[];
  /** Options that a restart omits. */
  readonly firstArgs?: readonly string[];
  /** The data directory. The default is a temporary directory. */
  readonly directory?: string;
  /** Added to the test's environment variables. The test's own `PAXLOCK_*` variables are not inherited. */
  readonly env?: Readonly<Record<string, string>>;
  /** A port the caller has chosen. @default a free one */
  readonly port?: number;
  /** Makes the node TLS-only. Clients must present a certificate, and test clients use this same one. */
  readonly tls?: TlsFiles | undefined;
  /** The checkout of another release, which the node runs. */
  readonly root?: URL | undefined;
}

export interface PaxlockResult extends Exit {
  readonly stdout: string;
  readonly stderr: string;
}

/** One line of the structured log. */
export type LogLine = Readonly<Record<string, unknown>> & { readonly msg?: string };

/** Runs `body` with a node that accepts connections, then requires a clean shutdown. */
export async function withPaxlock<T>(
  options: PaxlockOptions,
  body: (paxlock: Paxlock) => T | Promise<T>,
): Promise<T> {
  return withTemporaryDirectory(async (scratch) => {
    const paxlock = await Paxlock.start(options, scratch);
    try {
      const result = await body(paxlock);
      await paxlock.stop();
      return result;
    } finally {
      await paxlock.destroy();
    }
  });
}

/** Runs `paxlock <args>` to its end, for help, versions and starts that must fail. */
export async function runPaxlock(
  args: readonly string[],
  {
    env = {},
    cwd,
    limitMs = 30_000,
  }: { env?: Readonly<Record<string, string>>; cwd?: string; limitMs?: number } = {},
): Promise<PaxlockResult> {
  const command = new ManagedProcess(paxlockCommand(args, env, cwd));
  const exit = await command.waitForExit(limitMs);
  return { ...exit, stdout: command.stdout, stderr: command.stderr };
}

const ROOT = new URL("../../", import.meta.url);

export class Paxlock {
  readonly port: number;
  readonly directory: string;
  readonly #options: PaxlockOptions;
  readonly #cwd: string;
  readonly #clients: RespClient[] = [];
  #root: URL;
  /** Options for the current process only. */
  #addedArgs: readonly string[];
  #process: ManagedProcess;
  #stdoutBefore = "";
  #stderrBefore = "";

  private constructor(options: PaxlockOptions, cwd: string, port: number) {
    this.#options = options;
    this.#cwd = cwd;
    this.#addedArgs = options.firstArgs ?? [];
    this.#root = options.root ?? ROOT;
    this.port = port;
    this.directory = options.directory ?? join(cwd, "data");
    this.#process = this.#spawn();
  }

  /** `cwd` is a folder that the caller removes. */
  static async start(options: PaxlockOptions, cwd: string): Promise<Paxlock> {
    for (let attempt = 1; ; attempt += 1) {
      const paxlock = new Paxlock(options, cwd, options.port ?? (await freePort()));
      try {
        await paxlock.#untilReady();
        return paxlock;
      } catch (error) {
        await paxlock.destroy();
        const taken = /EADDRINUSE|in use|taken/i.test(paxlock.stdout + paxlock.stderr);
        if (options.port !== undefined || !taken || attempt === 3) throw error;
      }
    }
  }

  get pid(): number {
    return this.#process.pid;
  }

  /** All output of this and earlier runs of the node. */
  get stdout(): string {
    return this.#stdoutBefore + this.#process.stdout;
  }

  get stderr(): string {
    return this.#stderrBefore + this.#process.stderr;
  }

  /** The log of the present run, one object per complete line of JSON. */
  get log(): LogLine[] {
    return logLines(this.#process.stdout);
  }

  /** The exit status, or null while the node runs. */
  get exit(): Exit | null {
    return this.#process.exit;
  }

  /** Opens a connection, which is closed automatically when the node is destroyed. */
  async client(): Promise<RespClient> {
    const client = await RespClient.connect({ port: this.port, tls: this.#options.tls });
    this.#clients.push(client);
    return client;
  }

  /** Sends a signal without waiting, such as SIGSTOP. */
  signal(signal: NodeJS.Signals): void {
    this.#process.signal(signal);
  }

  /** See {@link ManagedProcess.freeze}. */
  async freeze(): Promise<void> {
    await this.#process.freeze();
  }

  /** Sends a signal and waits for the process to exit. */
  async kill(signal: NodeJS.Signals = "SIGKILL"): Promise<Exit> {
    return this.#process.end(signal);
  }

  /**
   * Restarts the node with the same directory and port, stopping it gracefully first if it is running. `root`
   * switches the node to the checkout of another release from now on.
   */
  async restart(root: URL = this.#root, addedArgs: readonly string[] = []): Promise<void> {
    await this.stop();
    this.#addedArgs = addedArgs;
    this.#root = root;
    this.#stdoutBefore += this.#process.stdout;
    this.#stderrBefore += this.#process.stderr;
    this.#process = this.#spawn(this.#process.stdout);
    await this.#untilReady();
  }

  /** Stops the node gracefully if it is running. Throws unless the exit code is 0. */
  async stop(): Promise<void> {
    if (this.#process.exit !== null) return;
    const { code } = await this.#process.end("SIGTERM");
    if (code !== 0) throw new Error(`SIGTERM must end with code 0\n${this.#process.describe()}`);
  }

  /** Closes the clients, and kills the process if it is still running. */
  async destroy(): Promise<void> {
    for (const client of this.#clients) client.close();
    if (this.#process.exit === null) await this.#process.end("SIGKILL");
  }

  /** `lastRun` is the log of the node's previous process. */
  #spawn(lastRun = ""): ManagedProcess {
    const { args = [], env = {}, tls } = this.#options;
    const port = String(this.port);
    const ports = tls === undefined ? ["--port", port] : ["--port", "0", ...tlsOptions(port, tls)];
    const own = [...ports, "--dir", this.directory];
    // Skip the bootstrap wait, because test clusters are known to be new. Older releases do not support that.
    if (this.#root === ROOT && args.includes("--peers") && !args.includes("--bootstrap-wait")) {
      own.push("--bootstrap-wait", "0");
    }
    // As in production, a node that has taken part in a cluster restarts without permission to bootstrap.
    const isNew = lastRun.includes("before bootstrapping") && !/"leader":[1-9]/.test(lastRun);
    const later = hasData(this.directory) && !isNew ? { PAXLOCK_BOOTSTRAP: "no" } : {};
    const command = paxlockCommand(
      ["serve", ...own, ...args, ...this.#addedArgs],
      { ...later, ...env },
      this.#cwd,
      this.#root,
    );
    return new ManagedProcess(command);
  }

  async #untilReady(): Promise<void> {
    await this.#process.until(
      () => this.log.find(({ msg, port }) => msg?.includes("ready") && port === this.port) ?? null,
    );
  }
}

/** Options for a port with TLS. */
export function tlsOptions(port: number | string, { cert, key, ca }: TlsFiles): string[] {
  return [
    ...["--tls-port", String(port), "--tls-cert-file", cert, "--tls-key-file", key],
    ...["--tls-ca-cert-file", ca],
  ];
}

/**
 * Returns the spawn options for `paxlock <args>`, for tests that handle the standard streams themselves. A node may
 * bootstrap, unless `args` or `env` say otherwise. To test the default, use {@link withoutBootstrap}.
 */
export function paxlockCommand(
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  cwd?: string,
  root: URL = ROOT,
): ConstructorParameters<typeof ManagedProcess>[0] {
  const entry = process.env["PAXLOCK_TEST_BUILT"]
    ? [fileURLToPath(new URL("dist/cli/main.js", root))]
    : ["--import", import.meta.resolve("tsx"), fileURLToPath(new URL("src/cli/main.ts", root))];
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("PAXLOCK_"));
  const first = args[0] === "serve" ? { PAXLOCK_BOOTSTRAP: "yes" } : {};
  return {
    command: process.env["SERVER_NODE"] ?? process.execPath,
    args: [...entry, ...args],
    env: { ...Object.fromEntries(inherited), ...codeCache(args), ...first, ...env },
    ...(cwd !== undefined && { cwd }),
  };
}

/** Returns the spawn options for `paxlock <args>` as a user types it. */
export function withoutBootstrap(
  args: readonly string[],
  cwd: string,
): ReturnType<typeof paxlockCommand> {
  const command = paxlockCommand(args, {}, cwd);
  const { PAXLOCK_BOOTSTRAP: _, ...env } = command.env ?? {};
  return { ...command, env };
}

/** From Node 22 on, the cache saves a third of a start. Servers have their own, because they change V8's flags. */
function codeCache([command]: readonly string[]): NodeJS.ProcessEnv {
  const directory = process.env["PAXLOCK_TEST_CODE_CACHE"];
  if (directory === undefined) return {};
  const isServer = command === "serve" || command === "local";
  return { NODE_COMPILE_CACHE: join(directory, isServer ? "server" : "tools") };
}

function logLines(stdout: string): LogLine[] {
  const complete = stdout.slice(0, stdout.lastIndexOf("\n") + 1);
  return complete.split("\n").flatMap((line) => {
    try {
      const parsed: unknown = JSON.parse(line);
      return typeof parsed === "object" && parsed !== null ? [parsed as LogLine] : [];
    } catch {
      // Skip lines that are not JSON, such as the banner.
      return [];
    }
  });
}
