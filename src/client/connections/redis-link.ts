/**
 * Implements a link with ioredis. Automatic reconnection, retries and the offline queue are disabled, because only the
 * lock client can decide whether a request is safe to send again.
 */
import { Redis } from "ioredis";
import type { Endpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { Link, LinkEvents, RawReply } from "./link.ts";
import type { ClientSettings } from "../options.ts";

/** How long to wait for the node to close its side. A frozen node never does. */
const DISCONNECT_MS = 100;

export function redisLink(
  { host, port }: Endpoint,
  { username, userMayBePassword, password, tls, db, name }: ClientSettings,
  events: LinkEvents,
): Link {
  const redis = new Redis({
    ...{ host, port, tls },
    ...(userMayBePassword ? {} : { db, username, password, connectionName: name }),
    protocol: 2,
    clientInfoTag: "paxlock",
    connectTimeout: 0,
    disconnectTimeout: DISCONNECT_MS,
    lazyConnect: true,
    enableReadyCheck: false,
    enableOfflineQueue: false,
    autoResendUnfulfilledCommands: false,
    retryStrategy: null,
    maxRetriesPerRequest: 0,
  });
  redis.on("error", (error: Error) => events.failed(errorMessage(error)));
  redis.on("message", events.message);
  redis.once("end", events.closed);
  const finishHandshake = async (): Promise<void> => {
    try {
      if (userMayBePassword) await logIn(redis, username ?? "", name);
      // ioredis stays in database 0 if its own SELECT fails.
      if (db !== 0) await redis.select(db);
    } catch (thrown) {
      if (thrown instanceof Error && thrown.name === "ReplyError") events.failed(thrown.message);
      throw thrown;
    }
  };
  let isClosing = false;
  return {
    ready: redis.connect().then(finishHandshake),
    call: (args) => {
      // The requests of one turn of the event loop share a system call.
      const { stream } = redis;
      if (redis.status === "ready" && stream.writableCorked === 0) {
        stream.cork();
        process.nextTick(() => stream.uncork());
      }
      return redis.call(args[0] ?? "", args.slice(1)) as Promise<RawReply>;
    },
    close: () => {
      // Each disconnect starts a timer, which ioredis never cancels if the socket is already closed.
      if (!isClosing && redis.status !== "end" && redis.status !== "close") redis.disconnect();
      isClosing = true;
    },
  };
}

/** Logs in with a word that is either the default user's password or the name of a user without a password. */
async function logIn(redis: Redis, word: string, name: string): Promise<void> {
  await redis.auth(word).catch(async () => redis.auth(word, ""));
  // The user may lack the permission to name the connection.
  if (name !== "") await redis.client("SETNAME", name).catch(() => null);
}
