/**
 * The process behind `startPaxlock`: one real node, which exits and deletes its data when the IPC channel closes.
 *
 * The node is always a new cluster on the loopback interface. The environment is not read, and `endHolds` connects only
 * to the port on which this process listens, so a test cannot affect any other server.
 */
import { on } from "node:events";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { PassThrough } from "node:stream";
import { Redis } from "ioredis";
import { errorMessage } from "../base/error-message.ts";
import { loadConfiguration } from "../config/load.ts";
import { createLog, streamSink } from "../node/log.ts";
import { startNode } from "../node/node.ts";
import { endHolds } from "./end-holds.ts";
import type { LossMessage, ReplyMessage, StartMessage } from "./messages.ts";
import { raiseTokens } from "./raise-tokens.ts";

interface Started {
  readonly port: number;
  readonly redis: Redis;
}

async function start({
  directory,
  password,
  nxWaitMs,
  largeTokens,
}: StartMessage): Promise<Started> {
  const loaded = loadConfiguration({
    argv: [
      ...["--bootstrap=yes", "--port=0", "--dir=."],
      ...[`--requirepass=${password}`, `--nx-wait=${nxWaitMs}`],
    ],
    env: {},
    workingDirectory: directory,
    readFile: readFileSync,
  });
  if (!loaded.ok) throw new Error(loaded.message);
  mkdirSync(directory, { mode: 0o700 });
  process.once("exit", () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 }));
  const discarded = new PassThrough().resume();
  const sink = streamSink(discarded);
  const log = createLog({ level: "error", format: "json", terminal: false, sink });
  const configuration = { ...loaded.configuration, isTrial: true } as const;
  const { address, port, stopped } = await startNode(configuration, log, discarded);
  // A failure is an unhandled rejection, which ends the process with a message that the parent reports.
  void stopped.then(() => process.exit());
  const redis = new Redis({ host: address, port, password });
  await redis.dbsize();
  if (largeTokens) await raiseTokens(redis);
  return { port, redis };
}

function reply(message: ReplyMessage): void {
  process.send?.(message);
}

for (const event of ["disconnect", "SIGTERM", "SIGINT", "SIGHUP"]) {
  process.once(event, () => process.exit());
}
if (!process.connected) process.exit();

let server: Started | null = null;
for await (const [message] of on(process, "message")) {
  try {
    if (server === null) server = await start(message as StartMessage);
    else await endHolds(server.redis, message as LossMessage);
    reply({ port: server.port });
  } catch (thrown) {
    reply({ error: errorMessage(thrown as Error) });
  }
}
