/** Feeds an assessment from a running Redis server. */
import type { Millis } from "../../base/ids.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { Redis, textOf } from "../import/redis.ts";
import { CommandFailed, EXIT } from "../output/complain.ts";
import { unlessStopped } from "../unless-stopped.ts";
import type { Assessment } from "./assessment.ts";
import { LAG_MS_MAX, LagMeter } from "./lag.ts";
import { printable } from "./report.ts";

export interface Outcome {
  /** Null for a saved log. */
  readonly watchedMs: Millis | null;
  readonly caveats: readonly string[];
  /** The reason why the watch has ended early. */
  readonly failure: CommandFailed | null;
}

interface WatchOptions {
  readonly durationMs: Millis;
  readonly signal: AbortSignal;
  /** Called when Redis has accepted MONITOR. */
  readonly onStart: (name: string) => void;
}

const MINUS = 0x2d;
const ERROR_BYTES_MAX = 200;

export async function watch(
  address: NodeAddress,
  assessment: Assessment,
  options: WatchOptions,
): Promise<Outcome> {
  const redis = await Redis.open(address);
  try {
    const caveats = await unlessStopped(inspect(redis, assessment), options.signal);
    if (caveats === null) throw new CommandFailed("interrupted", EXIT.interrupted);
    return { caveats, ...(await follow(redis, assessment, options)) };
  } finally {
    redis.close();
  }
}

/** Checks the server's role and reads its clients' names and subscriptions, as far as the user may. Returns the caveats. */
async function inspect(redis: Redis, { connections }: Assessment): Promise<string[]> {
  const info = textOf(await redis.call("INFO"));
  const has = (line: string): boolean => new RegExp(`^${line}`, "m").test(info);
  const rejection = (text: string): CommandFailed => new CommandFailed(`${redis.name} ${text}`);
  if (has("paxlock_version:")) throw rejection("is a Paxlock node; paxlock top shows its locks");
  if (has("(?:redis|server)_mode:sentinel"))
    throw rejection("is a Sentinel; give the address of the master, which SENTINEL MASTERS shows");
  if (has("role:slave"))
    throw rejection("is a replica; give the address of its master, which ROLE shows");
  const list = await redis.call("CLIENT", "LIST");
  for (const line of isErrorReply(list) ? [] : textOf(list).split("\n")) {
    const field = (name: string): string => new RegExp(` ${name}=(\\S*)`).exec(line)?.[1] ?? "";
    connections.setLabel(field("addr"), "name", field("name"));
    connections.setLabel(field("addr"), "driver", field("lib-name"));
    const subscriptions = Number(field("sub")) + Number(field("psub")) + Number(field("ssub"));
    connections.noteEarlierSubscriptions(field("addr"), subscriptions);
  }
  return [
    has("cluster_enabled:1") &&
      "This server is one node of a Redis Cluster. Assess each of the other masters too.",
    isErrorReply(list) &&
      "Redis denied CLIENT LIST, so the names and subscriptions of clients that connected earlier are missing.",
  ].filter((text) => text !== false);
}

/** Writes the output of MONITOR to the log. The connection is of no use afterwards. */
export async function follow(
  redis: Redis,
  { log }: Pick<Assessment, "log">,
  { durationMs, signal, onStart }: WatchOptions,
): Promise<Omit<Outcome, "caveats">> {
  const lag = new LagMeter();
  let startMs: Millis | null = null;
  const socket = redis.stream("MONITOR");
  const stopped = new AbortController();
  // Redis closes its side in turn, so the lines that it has sent are still read.
  const stop = (): void => {
    stopped.abort();
    socket.end();
    setTimeout(() => redis.close(), LAG_MS_MAX).unref();
  };
  const timer = setTimeout(stop, durationMs);
  signal.addEventListener("abort", stop);
  // Redis would buffer its output without limit for a suspended process.
  process.once("SIGTSTP", stop);
  let failure: CommandFailed | null = null;
  for await (const chunk of untilClosed(socket)) {
    if (startMs === null) {
      failure = chunk[0] === MINUS ? denial(redis, chunk) : null;
      if (failure !== null) break;
      startMs = performance.now();
      timer.refresh();
      onStart(redis.name);
    }
    const before = log.commands;
    log.write(chunk);
    if (log.commands === before || !lag.isBehind(log.wallMs, performance.now())) continue;
    failure = new CommandFailed(
      `stopped early, because this command fell over ${LAG_MS_MAX / 1_000} seconds behind, and Redis buffers the rest. ` +
        "To cover more time, save the output of redis-cli MONITOR and assess that file",
    );
    break;
  }
  clearTimeout(timer);
  process.off("SIGTSTP", stop);
  const unavailable = (text: string): CommandFailed =>
    new CommandFailed(`Redis ${redis.name} ${text}`, EXIT.unavailable);
  if (startMs === null) throw failure ?? unavailable("did not reply to MONITOR");
  if (!stopped.signal.aborted)
    failure ??= unavailable("closed the connection, so the watch ended early");
  return { watchedMs: performance.now() - startMs, failure };
}

async function* untilClosed(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  try {
    yield* chunks;
  } catch {
    // The caller knows whether it has closed the connection itself.
  }
}

function denial(redis: Redis, reply: Buffer): CommandFailed {
  const text = printable(
    reply.toString("latin1", 1, ERROR_BYTES_MAX).replace(/(?:, with args|\r).*/s, ""),
  );
  const advice = text.startsWith("NOAUTH")
    ? "put the password in the URL or in --source-password-file"
    : "use a login with the ACL rule +monitor, or assess a saved log";
  return new CommandFailed(`Redis ${redis.name} denied MONITOR (${text}); ${advice}`);
}
