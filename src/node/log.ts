/**
 * The node's logger, based on pino. It writes JSON lines or human-readable text.
 *
 * Logging must never block the server. Lines are buffered in memory, and are dropped and counted when the
 * buffer is full. If the output fails (a closed pipe or a full disk), logging stops and the node keeps
 * running. pino's own destination is not used, because after a failed write its `flushSync` retries forever,
 * even at exit.
 */
import { createRequire } from "node:module";
import type { Writable } from "node:stream";
import type { Logger } from "pino";
import { pino, stdTimeFunctions } from "pino";
import type * as PinoPretty from "pino-pretty";
import type { LogFormat, LogLevel } from "../config/configuration.ts";
import { fromBytes } from "../config/values.ts";
import type { LockLogLine } from "../server/locks/lock-log.ts";
import { isJournal, withPriority } from "./journal.ts";

export type { Logger };

/** Bytes of log that may wait for a slow reader before lines are dropped. */
const WAITING_BYTES_MAX = 16 * 1024 * 1024;

/** The destination of formatted log lines. Each line ends with a newline. */
export interface LogSink {
  /** True if the lines go to systemd's journal. */
  readonly isJournal?: boolean;
  /** Returns false if the lines were dropped because the buffer is full. */
  write(lines: string): boolean;
  /** Resolves when all lines are written, the output has failed, or `limitMs` has passed. */
  drained(limitMs: number): Promise<void>;
}

export interface LogOptions {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** True if the output is a terminal. This determines the `auto` format and the use of colours. */
  readonly terminal: boolean;
  readonly sink: Pick<LogSink, "write" | "isJournal">;
}

/** True if the log is human-readable text instead of JSON. */
export function isPretty({ format, terminal }: Pick<LogOptions, "format" | "terminal">): boolean {
  return format === "pretty" || (format === "auto" && terminal);
}

/** Loads the formatter on demand, because it adds 40 ms to startup. */
function prettyLines(colorize: boolean): (line: string) => string {
  const load = createRequire(import.meta.url);
  const { prettyFactory } = load("pino-pretty") as typeof PinoPretty;
  const translateTime = "SYS:HH:MM:ss.l";
  return prettyFactory({ colorize, ignore: "pid,hostname", translateTime, singleLine: true });
}

/** Creates the logger. It writes levels as words, and times in ISO 8601. */
export function createLog(options: LogOptions): Logger {
  const { level, terminal, sink } = options;
  const text = isPretty(options) ? prettyLines(terminal) : (line: string) => line;
  const marked = (line: string): string =>
    withPriority(/^\{"level":"(\w+)"/.exec(line)?.[1] ?? "", text(line));
  const format = sink.isJournal === true ? marked : text;
  let dropped = 0;
  const destination = {
    write(line: string): void {
      if (dropped > 0 && sink.write(format(dropNotice(dropped)))) dropped = 0;
      if (dropped > 0 || !sink.write(format(line))) dropped += 1;
    },
  };
  const settings = {
    level,
    timestamp: stdTimeFunctions.isoTime,
    formatters: { level: (label: string) => ({ level: label }) },
  };
  return pino(settings, destination);
}

/**
 * Creates a sink that writes to a stream, usually standard output. Files and terminals are written synchronously. Lines
 * that do not fit in a pipe are buffered in memory, without blocking.
 */
export function streamSink(stream: Writable & { readonly fd?: number }): LogSink {
  let broken = false;
  // Without a listener, a logging error would crash the node.
  stream.on("error", () => {
    broken = true;
  });
  return {
    isJournal: isJournal(stream),
    write(lines) {
      if (broken) return true;
      if (stream.writableLength >= WAITING_BYTES_MAX) return false;
      try {
        stream.write(lines);
      } catch {
        // Files are written synchronously, so a full disk throws here.
        broken = true;
      }
      return true;
    },
    async drained(limitMs) {
      const endMs = performance.now() + limitMs;
      while (!broken && stream.writableLength > 0 && performance.now() < endMs) {
        await new Promise((resolve) => setTimeout(resolve, 5));
      }
    },
  };
}

/** Logs a long lock wait or a long hold. */
export function logLock(log: Logger, line: LockLogLine): void {
  const { event, db, milliseconds, end, address } = line;
  const [key, owner, client] = [line.key, line.owner, line.client].map(
    (bytes) => fromBytes(bytes) ?? bytes,
  );
  const about = { db, key, owner, client, address };
  switch (event) {
    case "waits":
      log.warn(
        { ...about, waitedMs: milliseconds },
        "a client has been waiting for a lock for a long time",
      );
      return;
    case "holds":
      log.warn({ ...about, heldMs: milliseconds }, "a lock has been held for a long time");
      return;
    case "ended":
      log.info(
        { ...about, heldMs: milliseconds, end },
        "a lock that was held for a long time is no longer held",
      );
  }
}

/** Returns a log line, in pino's format, that reports the number of dropped lines. */
function dropNotice(lines: number): string {
  const time = new Date().toISOString();
  const msg = "log lines were dropped because the log output was not read fast enough";
  return `${JSON.stringify({ level: "warn", time, dropped: lines, msg })}\n`;
}
