/**
 * `paxlock serve`: runs one node in this process.
 *
 * | event | result |
 * |---|---|
 * | a signal, SHUTDOWN, or the terminal closes | stops gracefully; exit code 0 |
 * | a second signal | exits immediately with 128 plus the signal number |
 * | the parent `paxlock local` exits | stops gracefully; exit code 0 |
 * | startup fails | prints one line on standard error; exit code 1 or 2 |
 * | an internal error | logs it and exits with 70, without cleanup; acknowledged data is already on disk |
 */
import type { Logger } from "pino";
import { BugError } from "../base/assert.ts";
import type { Configuration } from "../config/configuration.ts";
import type { LogSink } from "../node/log.ts";
import { slackenSmallHeap } from "../node/memory.ts";
import { createLog, isPretty, streamSink } from "../node/log.ts";
import type { RunningNode } from "../node/node.ts";
import { StartError } from "../node/start-error.ts";
import { EXIT, warn } from "./complain.ts";
import { loadProcessConfiguration } from "./own-options.ts";
import { readyText, tryLine } from "./ready.ts";
import { onHangup } from "./terminal.ts";

/** How long a reader of the log may take for the last lines. */
const LOG_DRAIN_MS = 1_000;

/** The signals that stop a node, and the exit code when one has to end it at once. */
const STOP_SIGNALS = { SIGTERM: 143, SIGINT: 130 } as const;
type StopSignal = keyof typeof STOP_SIGNALS;

/** How long a node without its parent may take to stop in order: nobody is left to end it. */
const ORPHAN_LIMIT_MS = 20_000;

/** Runs a node until it is stopped, then ends the process. */
export async function serve(argv: readonly string[]): Promise<void> {
  const configuration = loadProcessConfiguration(argv);
  const output = { format: configuration.logFormat, terminal: onTerminal() };
  const sink = streamSink(process.stdout);
  const log = createLog({ ...output, level: configuration.logLevel, sink });
  if (configuration.ignoredLines.length > 0) {
    const { configFile: file, ignoredLines: lines } = configuration;
    log.warn({ file, lines }, "ignoring redis.conf directives that do not apply to Paxlock");
  }
  process.on("uncaughtException", (thrown) => {
    endByBug(thrown, log);
  });
  try {
    const exitCode = await run(configuration, log, sink);
    await sink.drained(LOG_DRAIN_MS);
    process.exit(exitCode);
  } catch (thrown) {
    endByBug(thrown, log);
  }
}

async function run(configuration: Configuration, log: Logger, sink: LogSink): Promise<number> {
  const asked = stopSignal();
  slackenSmallHeap();
  let node: RunningNode;
  // Loaded only now, so that a wrong option is told at once.
  const { startNode } = await import("../node/node.ts");
  try {
    const starting = startNode(configuration, log);
    // Nothing has been acknowledged yet: a start that takes long, or for ever, is simply left.
    const signal = await Promise.race([asked, starting.then(() => null)]);
    if (signal !== null) {
      log.info({ signal }, "stopped before it was ready");
      return 0;
    }
    node = await starting;
  } catch (thrown) {
    if (!(thrown instanceof StartError)) throw thrown;
    warn(thrown.message);
    return thrown.exitCode;
  }
  announce(node, { configuration, log, sink });
  try {
    const signal = await Promise.race([asked, node.stopped]);
    if (signal !== undefined) {
      log.info({ signal }, "stopping");
      await node.stop();
    }
  } catch (thrown) {
    if (thrown instanceof BugError) throw thrown;
    if (thrown instanceof StartError) {
      log.fatal(thrown.message);
      warn(thrown.message);
      return thrown.exitCode;
    }
    log.fatal({ err: thrown }, "the node failed; acknowledged locks are safe on disk");
    warn(`the node failed: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
    return EXIT.failed;
  }
  log.info("stopped");
  return 0;
}

/**
 * Resolves with the first signal, or with "disconnect" when the parent has closed its channel or
 * died; from then on a signal ends the process at once.
 */
function stopSignal(): Promise<StopSignal | "SIGHUP" | "disconnect"> {
  return new Promise((resolve) => {
    let signals = 0;
    const orphaned = (): void => {
      signals += 1;
      setTimeout(() => process.exit(EXIT.failed), ORPHAN_LIMIT_MS).unref();
      resolve("disconnect");
    };
    if (process.connected) process.once("disconnect", orphaned);
    // Started with a channel that has ended already.
    else if (process.send !== undefined) orphaned();
    // A second one does not mean "at once".
    onHangup(() => {
      signals = Math.max(1, signals);
      resolve("SIGHUP");
    });
    for (const [name, exitCode] of Object.entries(STOP_SIGNALS) as [StopSignal, number][]) {
      process.on(name, () => {
        signals += 1;
        if (signals > 1) process.exit(exitCode);
        resolve(name);
      });
    }
  });
}

/** Says that the node is ready: as text for a person, as a log line for a program. */
function announce(
  node: RunningNode,
  context: { readonly configuration: Configuration; readonly log: Logger; readonly sink: LogSink },
): void {
  const { configuration, log, sink } = context;
  const password = configuration.password !== "";
  const { address, port, directory, version, groups } = node;
  const tls = configuration.port === 0 && configuration.tlsPort > 0;
  const ready = { address, port, directory, version, groups, password, tls };
  if (isPretty({ format: configuration.logFormat, terminal: onTerminal() })) {
    sink.write(readyText(ready));
  } else {
    log.info({ address, port, directory, version, groups, try: tryLine(ready) }, "ready");
  }
}

/**
 * Ends the process without another step: after a bug, no state in memory can be trusted, so nothing
 * may run while a slow reader takes the log. Both messages are out unless their pipes are full.
 */
function endByBug(thrown: unknown, log: Logger): never {
  try {
    log.fatal({ err: thrown }, "stopped by a bug; acknowledged locks are safe on disk");
    warn(`stopped by a bug: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
  } finally {
    process.exit(EXIT.bug);
  }
}

/** True when a person sees the output; Node leaves `isTTY` undefined where it is no terminal. */
function onTerminal(): boolean {
  return Boolean(process.stdout.isTTY);
}
