/** `paxlock assess`: reports the locks on a Redis server, from its MONITOR output. */
import { createReadStream } from "node:fs";
import { addAbortSignal } from "node:stream";
import { getSystemErrorMap } from "node:util";
import { formatEndpoint } from "../../base/address.ts";
import { formatDuration } from "../../base/format-duration.ts";
import { ASSESS_COMMAND } from "../commands/assess.ts";
import { SOURCE_OPTIONS } from "../commands/shared-options.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { sourceOf } from "../import/source-address.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";
import { Screen } from "../output/screen.ts";
import { ownDuration, splitOptions } from "../own-options.ts";
import { stopSignal } from "../unless-stopped.ts";
import { Assessment } from "./assessment.ts";
import type { Source } from "./next-steps.ts";
import { reportText } from "./report-text.ts";
import { reportOf } from "./report.ts";
import type { Outcome } from "./watch.ts";
import { watch } from "./watch.ts";

const DURATION = { name: "duration", min: 1_000, max: 24 * 3_600_000, otherwise: 60_000 };

const NO_SUBSCRIPTIONS =
  "A log does not show earlier subscriptions. A client that has one needs a second connection for its locks.";

/** A terminal rewrites one line. A log gets a new line each time, so it is updated less often. */
const PROGRESS_MS = { terminal: 250, log: 10_000 } as const;

export async function assess(argv: readonly string[]): Promise<void> {
  const { own, operands } = splitOptions(argv, ASSESS_COMMAND);
  const [source = ""] = operands;
  const address = source.includes("://") ? sourceOf(source, own).address : null;
  const unused = address === null ? [...own.keys()].find((name) => name !== "json") : undefined;
  if (unused !== undefined)
    throw new UsageError(`--${unused} needs a redis:// URL, and does not apply to a log`);
  const importSource = address === null ? undefined : importSourceOf(address, own);
  const durationMs = ownDuration(own, DURATION);

  const assessment = new Assessment();
  const signal = stopSignal();
  const screen = new Screen(process.stderr);
  const startMs = performance.now();
  const progress = setInterval(
    () =>
      screen.show(
        `${formatDuration(performance.now() - startMs, "coarse")}: ${assessment.log.commands} commands\n`,
      ),
    PROGRESS_MS[screen.inPlace ? "terminal" : "log"],
  );
  const onStart = (name: string): void => {
    screen.show("");
    process.stderr.write(
      `Watching ${name} for ${formatDuration(durationMs, "coarse")}. Press Ctrl-C to stop earlier.\n`,
    );
  };
  let outcome: Outcome;
  try {
    outcome = await (address === null
      ? readLog(source, assessment, signal)
      : watch(address, assessment, { durationMs, signal, onStart }));
  } finally {
    clearInterval(progress);
    screen.show("");
  }

  assessment.log.end();
  const { watchedMs, caveats, failure } = outcome;
  const early = failure === null ? [] : ["The watch ended early."];
  const report = reportOf(assessment, watchedMs, [...early, ...caveats], importSource);
  process.stdout.write(own.has("json") ? `${JSON.stringify(report)}\n` : reportText(report));
  if (failure !== null) throw failure;
}

function importSourceOf(address: NodeAddress, own: ReadonlyMap<string, string>): Source {
  const { user, userMayBePassword, password, tls } = address;
  const login =
    user === undefined || userMayBePassword === true ? "" : `${encodeURIComponent(user)}@`;
  const needsPassword = password !== "" || userMayBePassword === true;
  const options = SOURCE_OPTIONS.flatMap(({ name }) => {
    const value =
      own.get(name) ?? (name === "source-password-file" && needsPassword ? "FILE" : null);
    return value === null ? [] : [`--${name}`, value];
  });
  return {
    url: `${tls === undefined ? "redis" : "rediss"}://${login}${formatEndpoint(address)}`,
    options,
  };
}

/** No error quotes the path or a line: the path may be a mistyped URL with a password, and a line has values. */
async function readLog(path: string, { log }: Assessment, signal: AbortSignal): Promise<Outcome> {
  const input = addAbortSignal(signal, path === "-" ? process.stdin : createReadStream(path));
  try {
    for await (const chunk of input) log.write(chunk as Buffer);
  } catch (thrown) {
    const [, reason] = getSystemErrorMap().get((thrown as NodeJS.ErrnoException).errno ?? 0) ?? [];
    if (reason !== undefined)
      throw new CommandFailed(
        `the log cannot be read: ${reason}; for a server, give redis://host:port`,
      );
    if (!signal.aborted) throw thrown;
  }
  if (log.commands === 0) {
    throw new CommandFailed(
      log.unreadableLines === 0 && !log.hasUnfinishedLine
        ? "the log has no command; record it again while your application is running"
        : "the log has no complete line of redis-cli MONITOR; if the file is compressed or in UTF-16, convert it to plain UTF-8",
    );
  }
  const caveats = signal.aborted
    ? ["The log was not read to its end."]
    : log.hasUnfinishedLine
      ? ["The last line was skipped, because it has no line break and may be incomplete."]
      : [];
  return { watchedMs: null, caveats: [...caveats, NO_SUBSCRIPTIONS], failure: null };
}
