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
  readonly release: readonly Command[];
}

/** Returns the path of a {@link Recording} in JSON, which is kept until the libraries' versions change. */
export async function recordRedisson(): Promise<string> {
  const hash = createHash("sha1").update(readFileSync(POM)).update(readFileSync(SOURCE));
  const path = join(JAVA_CACHE, `redisson-${hash.digest("hex")}.json`);
  if (!existsSync(path)) writeFileSync(path, JSON.stringify(recordingOf(await captureCommands())));
  return path;
}

function recordingOf(commands: readonly Command[]): Recording {
  const generalize = (word: string): string =>
    word.replace(/:[\da-f]{32}$/, ":<request>").replace(/^([\da-f-]{36}):\d+$/, "$1:<thread>");
  const [acquire, ...release] = commands
    .filter((words) => words.some((word) => word.includes(KEY)))
    .map((words) => words.map(generalize));
  if (acquire === undefined || release.length === 0)
    throw new Error(`Redisson sent no lock/unlock pair: ${JSON.stringify(commands)}`);
  return { setup: commands.filter(([name]) => name === "SCRIPT"), acquire, release };
}

async function captureCommands(): Promise<Command[]> {
  const { command, args } = await buildJava(SOURCE);
  const commands: Command[] = [];
  await withPaxlock({}, async (node) => {
    const proxy = createServer((socket) => {
      const reader = new Resp3Reader();
      socket.on("data", (chunk) => {
        for (const { value } of reader.read(chunk.toString("latin1")))
          commands.push(value as string[]);
      });
      pipeline(socket, connect(node.port, "127.0.0.1"), socket, () => undefined);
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
