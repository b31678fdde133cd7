/** The connection to the Paxlock cluster that receives the keys. It retries through failovers and rate limits. */
import { classify } from "../../admin/errors.ts";
import { formatEndpoint } from "../../base/address.ts";
import { IMPORT_CLIENT_NAME } from "../../base/identity/client-identity.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { ClusterClient } from "../connection/cluster-client.ts";
import {
  errorCode,
  type NodeClient,
  NodeUnreachable,
  type NodeAddress,
} from "../connection/node-client.ts";
import { repeat, timeSinceProgress } from "../connection/retry.ts";
import { CommandFailed, EXIT, Unavailable } from "../output/complain.ts";
import { PROBE_KEY, PROBE_SCRIPT, MARKER_PREFIX, markerKey, markerOf } from "./markers.ts";
import { textOf } from "./redis.ts";
import { copyOf, type SourceKey } from "./source-keys.ts";
import { ImportStopped } from "./stopped.ts";

/** How long to retry without any progress. A tenant can be throttled for 30 seconds. */
const STALL_LIMIT_MS = 40_000;
const RETRY_DELAY_MS = 100;

/**
 * Creates a key and its marker atomically. Returns 1 if the key has been copied, and 0 if it exists already.
 *
 * KEYS are the key and its marker. ARGV are the marker that the caller read earlier, the new marker, the TTL or an
 * empty string, the command, the number of its arguments, those arguments, and pairs of a hash field and its TTL. A
 * marker that has changed was written by an earlier attempt of this call or by a concurrent import, so the script is
 * idempotent.
 */
const COPY_SCRIPT = `
local key, marker, ttl, command, last = KEYS[1], KEYS[2], ARGV[3], ARGV[4], 5 + ARGV[5]
local current = redis.call('smembers', marker)[1]
if current and current ~= ARGV[1] then return 1 end
if redis.call('exists', key) == 1 then return 0 end
local ok, result = pcall(function()
  if command == 'set' then
    local expiry = ttl == '' and {} or {'px', ttl}
    if not redis.call('set', key, ARGV[6], 'nx', unpack(expiry)) then return 0 end
  else
    for first = 6, last, 1000 do
      redis.call(command, key, unpack(ARGV, first, math.min(first + 999, last)))
    end
    for at = last + 1, #ARGV, 2 do
      redis.call('hpexpire', key, ARGV[at + 1], 'fields', '1', ARGV[at])
    end
    if ttl ~= '' then redis.call('pexpire', key, ttl) end
  end
  if current then redis.call('del', marker) end
  redis.call('sadd', marker, ARGV[2])
  if ttl ~= '' then redis.call('pexpire', marker, ttl) end
  return 1
end)
if ok then return result end
redis.call('del', key, marker)
return redis.error_reply(type(result) == 'table' and result.err or result)
`;

export type Command = readonly string[];

/** Each copied hold records this name, so that the end of the import is not taken for the death of its holder. */
const SET_NAME = ["CLIENT", "SETNAME", IMPORT_CLIENT_NAME];

/** Builds the command that copies a key. `marker` is the key's current marker, or an empty string. */
export function copyCommand(key: string, source: SourceKey, marker: string): Command {
  const { ttl, command, args, fieldTtls } = copyOf(source);
  const keys = ["2", key, markerKey(key)];
  const value = [command, String(args.length), ...args, ...fieldTtls];
  return ["EVAL", COPY_SCRIPT, ...keys, marker, markerOf(source), ttl, ...value];
}

function isUnknownCommand(reply: ClientReply | undefined): boolean {
  return classify({ text: textOf(reply) }).kind === "unknown-command";
}

function isRateLimited(text: string): boolean {
  return classify({ text }).kind === "rate-limited";
}

export class Destination {
  readonly #cluster: ClusterClient;
  readonly #signal: AbortSignal;
  #client: NodeClient;
  #db = 0;

  private constructor(cluster: ClusterClient, client: NodeClient, signal: AbortSignal) {
    this.#cluster = cluster;
    this.#client = client;
    this.#signal = signal;
  }

  /** Connects without retries, so that a wrong address fails immediately. */
  static async open(address: NodeAddress, signal: AbortSignal): Promise<Destination> {
    const cluster = new ClusterClient(address);
    try {
      return new Destination(cluster, await cluster.connect(), signal);
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      throw new ImportStopped(`cannot connect to Paxlock: ${thrown.message}`, EXIT.unavailable);
    }
  }

  /** Ends the import unless the server is Paxlock and commits this user's scripts. Changes no key. */
  async requireWritable(): Promise<void> {
    const [help] = await this.run([["LOCK.HELP"]]);
    if (isUnknownCommand(help)) throw this.#notPaxlock();
    const [, reply = null] = await this.run([SET_NAME, ["EVAL", PROBE_SCRIPT, "1", PROBE_KEY]]);
    if (!isErrorReply(reply)) return;
    const name = formatEndpoint(this.#client.endpoint);
    const hint =
      errorCode(reply.text) === "NOPERM"
        ? `; the user needs EVAL, and access to the imported keys and to ${MARKER_PREFIX}*`
        : "";
    throw new ImportStopped(`Paxlock ${name} rejected a test write: ${reply.text}${hint}`);
  }

  async select(db: number): Promise<void> {
    if (db === this.#db) return;
    const [reply = null] = await this.run([["SELECT", String(db)]]);
    if (isErrorReply(reply)) {
      throw new ImportStopped(
        `cannot use database ${db} of Paxlock: ${reply.text}. Paxlock has databases 0 to 15, and a ` +
          `tenant has only database 0. To copy into database 0, end the URL with /${db} and add --db 0`,
      );
    }
    this.#db = db;
  }

  /** Sends idempotent commands in a pipeline, and returns their replies. */
  async run(commands: readonly Command[]): Promise<ClientReply[]> {
    const replies: ClientReply[] = [];
    const pending = new Map(commands.entries());
    if (pending.size === 0) return replies;
    const limit = timeSinceProgress(STALL_LIMIT_MS);
    const step = async (): Promise<ClientReply[]> => {
      const before = pending.size;
      const failure = await this.#attempt(pending, replies);
      if (failure === null) return replies;
      if (pending.size < before) limit.reset();
      throw failure;
    };
    const onRetry = ({ message }: Unavailable): void => {
      if (!isRateLimited(message)) this.#cluster.failOver();
    };
    try {
      return await repeat(step, { pauseMs: RETRY_DELAY_MS, limit, onRetry, signal: this.#signal });
    } catch (thrown) {
      if (!(thrown instanceof CommandFailed)) throw thrown;
      const prefix = thrown instanceof Unavailable ? "Paxlock is unavailable: " : "";
      throw new ImportStopped(prefix + thrown.message, thrown.exitCode);
    }
  }

  close(): void {
    this.#cluster.close();
  }

  /** Removes the answered commands from `pending`. Returns a transient failure, or null if there was none. */
  async #attempt(
    pending: Map<number, Command>,
    replies: ClientReply[],
  ): Promise<Unavailable | null> {
    let failure: Unavailable | null = null;
    try {
      if (!this.#client.isOpen) await this.#reconnect();
      await Promise.all(
        [...pending].map(async ([index, command]) => {
          const reply = await this.#client.call(...command);
          if (
            isErrorReply(reply) &&
            (classify(reply).retry === "elsewhere" || isRateLimited(reply.text))
          ) {
            failure = new Unavailable(reply.text);
          } else {
            replies[index] = reply;
            pending.delete(index);
          }
        }),
      );
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      this.#client.close();
      return thrown;
    }
    return failure;
  }

  #notPaxlock(): ImportStopped {
    return new ImportStopped(
      `${formatEndpoint(this.#client.endpoint)} is not a Paxlock node; give a node with --address`,
    );
  }

  async #reconnect(): Promise<void> {
    this.#client = await this.#cluster.connect();
    // The list may include a Redis server by mistake, which would accept the copies.
    if (isUnknownCommand(await this.#client.call("LOCK.HELP"))) throw this.#notPaxlock();
    await this.#client.call(...SET_NAME);
    if (this.#db === 0) return;
    const reply = await this.#client.call("SELECT", String(this.#db));
    if (isErrorReply(reply)) throw new NodeUnreachable(reply.text);
  }
}
