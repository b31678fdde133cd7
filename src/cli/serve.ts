/**
 * `paxlock serve`: runs one node in this process.
 *
 * | event | result |
 * |---|---|
 * | a signal, SHUTDOWN, or the terminal closes | stops gracefully; exit code 0 |
 * | a second signal | exits immediately with 128 plus the signal number |
 * | the parent `paxlock local` exits | stops gracefully; exit code 0 |
 * | startup fails | prints one line on standard error; exit code 1 or 2 |
 * | a peer bars the node from serving, now or in an earlier run | prints one line on standard error; exit code 78 |
 * | an internal error | logs it and exits with 70, without cleanup; acknowledged data is already on disk |
 */
import type { Logger } from "pino";
import { BugError } from "../base/assert.ts";
import type { Configuration } from "../config/configuration.ts";
import { needsLauncher } from "../config/history-targets.ts";
import { ApplyError } from "../machine/apply-error.ts";
import type { AutoJoin } from "../node/auto-join.ts";
import { withBootstrapSignal } from "../node/bootstrap-signal.ts";
import type { LogSink } from "../node/log.ts";
import { tuneGarbageCollector } from "../node/memory.ts";
import { createLog, isPretty, streamSink } from "../node/log.ts";
import type { RunningNode } from "../node/node.ts";
import { StartError } from "../node/start-error.ts";
import { isLocalChild } from "./local/local-child.ts";
import { EXIT, UsageError, warn } from "./output/complain.ts";
import { loadProcessConfiguration } from "./own-options.ts";
import { readyText, tryLine } from "./ready.ts";
import { onHangup } from "./output/terminal.ts";

/** How long to wait at exit for the last log lines to be read. */
const LOG_DRAIN_MS = 1_000;

/** The signals that stop a node, each with the exit code that is used if a second signal forces an immediate exit. */
const STOP_SIGNALS = { SIGTERM: 143, SIGINT: 130 } as const;
type StopSignal = keyof typeof STOP_SIGNALS;

/** The limit on a graceful stop after the parent process has exited, because no supervisor is left to kill the node. */
const ORPHAN_LIMIT_MS = 20_000;

/** Throws a `UsageError` if the options are invalid, or are not for a node. */
export function loadNodeConfiguration(argv: readonly string[]): Configuration {
  const configuration = loadProcessConfiguration(argv);
  const { client, configFile, history } = configuration;
  if (client.address !== "" || client.user !== "") {
    throw new UsageError(
      `${configFile} sets address or user, so it configures a client; give the node its own file with --config`,
    );
  }
  if (client.unixSocket !== undefined || client.allowsRemote === true) {
    const name = client.unixSocket === undefined ? "allow-remote" : "unixsocket";
    throw new UsageError(
      `${configFile} sets ${name}, which a node does not support and cannot safely ignore; remove it, or give it to paxlock agent`,
    );
  }
  if (client.metricsAddress !== undefined)
    throw new UsageError(`${configFile} sets metrics-address, which is for agents; use http-port`);
  if (client.clusterIdentity !== undefined)
    throw new UsageError(
      `${configFile} sets cluster-identity, which is for agents; use cluster-id`,
    );
  if (client.application !== undefined)
    throw new UsageError(`${configFile} sets application, which is for agents`);
  const [relay] = client.relay?.keys() ?? [];
  if (relay !== undefined) throw new UsageError(`${configFile} sets ${relay}, which is for agents`);
  if (history.some(needsLauncher)) {
    throw new UsageError(
      "--history embedded works only with paxlock local (for one node, add --nodes 1); otherwise give a postgres:// URL",
    );
  }
  return withBootstrapSignal(configuration);
}

interface ServeOptions {
  /** See {@link Configuration.isTrial}. */
  readonly isTrial?: boolean;
  readonly beforeExit?: () => Promise<void>;
}

/** Runs a node until it is stopped, then ends the process. */
export async function serve(
  argv: readonly string[],
  { isTrial = isLocalChild(), beforeExit }: ServeOptions = {},
): Promise<void> {
  const configuration = { ...loadNodeConfiguration(argv), ...(isTrial && { isTrial }) };
  const output = { format: configuration.logFormat, terminal: onTerminal() };
  const sink = streamSink(process.stdout);
  const log = createLog({ ...output, level: configuration.logLevel, sink });
  if (configuration.ignoredLines.length > 0) {
    const { configFile: file, ignoredLines: lines } = configuration;
    log.warn({ file, lines }, "ignoring redis.conf directives that do not apply to Paxlock");
  }
  for (const warning of configuration.warnings) log.warn(warning);
  await warnAboutPostgresUrls(configuration, log);
  const autoJoin = await openAutoJoin(configuration, argv, log);
  process.on("uncaughtException", (thrown) => {
    endByBug(thrown, log);
  });
  try {
    const exitCode = await run(configuration, log, sink, autoJoin);
    await beforeExit?.();
    await sink.drained(LOG_DRAIN_MS);
    process.exit(exitCode);
  } catch (thrown) {
    endByBug(thrown, log);
  }
}

async function openAutoJoin(
  configuration: Configuration,
  argv: readonly string[],
  log: Logger,
): Promise<AutoJoin | null> {
  if (configuration.autoJoin === "") return null;
  const { clusterConnector } = await import("./connection/auto-join.ts");
  const { AutoJoin: Joiner } = await import("../node/auto-join.ts");
  return new Joiner(configuration, clusterConnector(configuration.autoJoin, argv), log);
}

async function run(
  configuration: Configuration,
  log: Logger,
  sink: LogSink,
  autoJoin: AutoJoin | null,
): Promise<number> {
  const asked = stopSignal();
  let node: RunningNode;
  // Imported late, so that an invalid option is reported without delay.
  const { startNode } = await import("../node/node.ts");
  tuneGarbageCollector();
  try {
    const starting = startNode(configuration, log, process.stdout, autoJoin);
    // Nothing has been acknowledged yet, so a signal can simply abandon a slow or stuck startup.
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
 * Resolves with the first signal, or with "disconnect" when the parent closes the IPC channel or exits. Any later
 * SIGTERM or SIGINT ends the process immediately.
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
    // The process was started with an IPC channel, but the parent has already closed it.
    else if (process.send !== undefined) orphaned();
    // A repeated SIGHUP does not force an immediate exit.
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

/** Reports that the node is ready: as a banner if logs are formatted for people, or else as a log line. */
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
 * Exits immediately, without waiting for the log reader, because no state in memory can be trusted after a bug. Both
 * messages are written synchronously unless their pipes are full.
 */
function endByBug(thrown: unknown, log: Logger): never {
  try {
    log.fatal({ err: thrown }, "stopped by a bug; acknowledged locks are safe on disk");
    warn(`stopped by a bug: ${thrown instanceof Error ? thrown.message : String(thrown)}`);
    if (thrown instanceof ApplyError) {
      warn(
        "if this repeats at every start, keep the data directory and run paxlock backup --verify on it",
      );
    }
  } finally {
    process.exit(EXIT.bug);
  }
}

/** Node leaves `isTTY` undefined if the output is not a terminal. */
function onTerminal(): boolean {
  return Boolean(process.stdout.isTTY);
}

async function warnAboutPostgresUrls(
  { history, historyReplica }: Configuration,
  log: Logger,
): Promise<void> {
  for (const target of [...history, historyReplica]) {
    if (target?.kind !== "postgres") continue;
    const { urlWarnings } = await import("../history/postgres/check.ts");
    for (const warning of urlWarnings(target.location)) log.warn({ sink: target.name }, warning);
  }
}
