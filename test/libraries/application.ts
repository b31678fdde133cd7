/** The recommended set-up for a library: `paxlock app create`, its agent and its URL, with the manual's tenant limits. */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { recognise } from "../../src/machine/script/libraries/catalogue.ts";
import { RequestDecoder } from "../../src/resp/decoder.ts";
import { withAgent } from "../support/agent-process.ts";
import { MANUAL_LIMITS } from "../support/manual-tenant.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

export interface Application {
  /** The port of the URL. */
  readonly port: number;
  readonly scratch: string;
  /** For the library's program, which must pass `REDIS_URL` to the library unchanged. */
  readonly variables: NodeJS.ProcessEnv;
  /** Returns the scripts that the library has sent, and that the catalogue does not recognise. */
  readonly unknownScripts: () => string[];
}

const PASSWORD = ["--requirepass", "secret"];

/** `args` are further options of the node. */
export async function withApplication(
  args: readonly string[],
  body: (application: Application) => Promise<void>,
): Promise<void> {
  await withTemporaryDirectory(async (cwd) =>
    withPaxlock({ args: [...args, ...PASSWORD] }, async (node) => {
      const port = await freePort();
      for (const command of [
        `call TENANT SET orders ${MANUAL_LIMITS}`,
        `app create orders --agent-port ${port}`,
      ]) {
        const words = [...command.split(" "), "--port", String(node.port), ...PASSWORD];
        const { code, stderr } = await runPaxlock(words, { cwd });
        assert.is(code, 0, stderr);
      }
      const variables = {
        REDIS_URL: readFileSync(join(cwd, "app-orders/url"), "utf8").trim(),
        LEASE_LIMIT: /LEASE (\d+)/.exec(MANUAL_LIMITS)?.[1],
      };
      const scratch = join(cwd, "guard");
      mkdirSync(scratch);
      const config = ["--config", join(cwd, "app-orders/agent.conf")];
      await withAgent({ nodes: [node.port], args: config }, async (agent) =>
        withRelay(port, agent.port, async (scripts) => {
          const unknownScripts = (): string[] => [...scripts].filter(isUnknown);
          await body({ port, scratch, variables, unknownScripts });
        }),
      );
    }),
  );
}

/** The `expire` of every Redisson object is no lock script. Listing it would make maps and buckets look like locks. */
const GENERIC_SHA = "3fd750e0b43af99dbd223e5523718f18cded3664";

function isUnknown(script: string): boolean {
  const sha = createHash("sha1").update(script, "latin1").digest("hex");
  return sha !== GENERIC_SHA && recognise(sha, script).purpose === null;
}

function scriptIn([name = "", first = "", second]: readonly string[]): string | undefined {
  if (/^eval(_ro)?$/i.test(name)) return first;
  return /^script load$/i.test(`${name} ${first}`) ? second : undefined;
}

const CLIENT_KILL = /^\*\d+\r\n\$6\r\nclient\r\n\$4\r\nkill\r\n/i;

/**
 * Forwards `port` to the agent, and collects the scripts. A tenant may not use `CLIENT KILL`, with which the programs
 * test a reconnect, so the relay closes the connections itself: the sender's if the command names an ID, and otherwise
 * all others.
 */
async function withRelay(
  port: number,
  agentPort: number,
  body: (scripts: ReadonlySet<string>) => Promise<void>,
): Promise<void> {
  const scripts = new Set<string>();
  const clients = new Set<Socket>();
  const closeAll = (except?: Socket): number => {
    const others = [...clients].filter((client) => client !== except);
    for (const client of others) client.destroy();
    return others.length;
  };
  const relay = createServer({ noDelay: true }, (client) => {
    const agent = connect({ host: "127.0.0.1", port: agentPort, noDelay: true });
    const decoder = new RequestDecoder(undefined, { authenticated: true });
    clients.add(client);
    client.on("error", () => agent.destroy());
    client.on("close", () => {
      clients.delete(client);
      agent.destroy();
    });
    agent.on("error", () => client.destroy()).pipe(client);
    client.on("data", (data: Buffer) => {
      decoder.feed(data);
      for (let args = decoder.next(); args !== null; args = decoder.next()) {
        const script = scriptIn(args);
        if (script !== undefined) scripts.add(script);
      }
      const text = data.toString("latin1");
      if (!CLIENT_KILL.test(text)) agent.write(data);
      else if (/\r\nid\r\n/i.test(text)) client.end(":1\r\n");
      else client.write(`:${closeAll(client)}\r\n`);
    });
  });
  await once(relay.listen(port, "127.0.0.1"), "listening");
  try {
    await body(scripts);
  } finally {
    closeAll();
    relay.close();
  }
}
