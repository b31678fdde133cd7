/** Records the commands of Redisson's `RLock`, so that the load generator can replay them without the cost of a JVM. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { connect, createServer, type AddressInfo } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { fileURLToPath } from "node:url";
import { withPaxlock } from "../../test/support/paxlock-process.ts";
import { Resp3Reader } from "../../test/support/resp3-reader.ts";
import { buildJava, JAVA_CACHE, POM } from "../java-programs.ts";
import { outputOf } from "../program-output.ts";

const SOURCE = fileURLToPath(new URL("RedissonPairs.java", import.meta.url));
const KEY = "<key>";

type Command = readonly string[];

/** The load generator replaces `<key>`, `<thread>` and `<request>` in each pair. */
export interface Recording {
  readonly setup: readonly Command[];
  readonly acquire: Command;
  readonly release: Command;
  /** Follows the reply to `release`. `unlock()` does not wait for its reply. */
  readonly cleanup: Command;
}

/** Returns the path of a {@link Recording} in JSON, which is kept until the libraries or the recorder change. */
export async function recordRedisson(): Promise<string> {
  const hash = createHash("sha1");
  for (const file of [POM, SOURCE, new URL(import.meta.url)]) hash.update(readFileSync(file));
  const path = join(JAVA_CACHE, `redisson-${hash.digest("hex")}.json`);
  if (!existsSync(path)) writeFileSync(path, JSON.stringify(recordingOf(await captureCommands())));
  return path;
}

/** `commands` must have one pair on `key`. */
export function recordingOf(commands: readonly Command[], key = KEY): Recording {
  const generalize = (word: string): string =>
    word
      .replace(key, KEY)
      .replace(/:[\da-f]{32}$/, ":<request>")
      .replace(/^([\da-f-]{36}):\d+$/, "$1:<thread>");
  const [acquire, release, cleanup, ...others] = commands
    .filter((words) => words.some((word) => word.includes(key)))
    .map((words) => words.map(generalize));
  if (acquire === undefined || release === undefined || cleanup?.[0] !== "DEL" || others.length > 0)
    throw new Error(`Redisson did not send two scripts and a DEL: ${JSON.stringify(commands)}`);
  return { setup: commands.filter(([name]) => name === "SCRIPT"), acquire, release, cleanup };
}

/**
 * The proxy withholds the first pair's DEL until the second pair begins. The program would therefore fail with a timeout
 * if `unlock()` waited for that reply.
 */
async function captureCommands(): Promise<Command[]> {
  const { command, args } = await buildJava(SOURCE);
  const commands: Command[] = [];
  let beginSecondPair = (): void => undefined;
  const secondPair = new Promise<void>((resolve) => (beginSecondPair = resolve));
  async function* record(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    const reader = new Resp3Reader();
    for await (const chunk of chunks) {
      for (const { value } of reader.read(chunk.toString("latin1"))) {
        const words = value as string[];
        commands.push(words);
        if (words.includes(KEY)) beginSecondPair();
        if (words[0] === "DEL") await secondPair;
      }
      yield chunk;
    }
  }
  await withPaxlock({}, async (node) => {
    const proxy = createServer((socket) => {
      pipeline(socket, record, connect(node.port, "127.0.0.1"), socket, () => undefined);
    }).listen(0, "127.0.0.1");
    await once(proxy, "listening");
    const { port } = proxy.address() as AddressInfo;
    // The first pair loads the scripts.
    await outputOf({ command, args: [...args, `${port}`, "first", KEY] }).finally(() =>
      proxy.close(),
    );
  });
  return commands;
}
