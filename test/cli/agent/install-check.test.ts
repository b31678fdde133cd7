/** The addresses that an agent's install script gives to its socket unit, and those that it refuses. */
import { once } from "node:events";
import { createServer } from "node:net";
import * as assert from "uvu/assert";
import { entranceOf, refuseRemote } from "../../../src/cli/agent/entrance.ts";
import { checkInstall } from "../../../src/cli/agent/install-check.ts";
import { Directory } from "../../../src/cli/init/directory.ts";
import type { Configuration } from "../../../src/config/configuration.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

function load(text: string): Configuration {
  const loaded = loadConfiguration({
    argv: ["--config", "agent.conf"],
    env: {},
    workingDirectory: "/",
    readFile: () => Buffer.from(text),
  });
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.configuration;
}

async function check(etc: Directory, text: string, name = "new"): Promise<string> {
  if (!etc.has("copy")) etc.create("copy", {});
  etc.update("copy", { "agent.conf": text });
  return checkInstall(etc.path("copy/agent.conf"), etc.path(`paxlock-agent-${name}`)).then(
    String,
    String,
  );
}

suite("cli/install-check", (test) => {
  test("the socket unit follows agent.conf, and avoids the port of another program", async () => {
    await withTemporaryDirectory(async (root) => {
      const [etc, port] = [new Directory(root), await freePort()];
      assert.is(await check(etc, `port ${port}`), `127.0.0.1:${port},[::1]:${port}`);
      assert.is(await check(etc, `port ${port}\nbind 127.0.0.1`), `127.0.0.1:${port}`);
      assert.is(await check(etc, `unixsocket "${root}/a b"`), `${root}/a b`);
      assert.match(await check(etc, "paths-relative-to config-file\nunixsocket a"), "absolute");
      const other = createServer().listen(port, "127.0.0.1");
      await once(other, "listening");
      const refusal = await check(etc, `port ${port}`).finally(() => other.close());
      assert.match(refusal, `port ${port} is in use by another program`);
    });
  });

  test("a stopped agent keeps its port, with or without a socket unit", async () => {
    await withTemporaryDirectory(async (root) => {
      const [etc, old, port] = [new Directory(root), await freePort(), await freePort()];
      etc.create("paxlock-agent-old", { "agent.conf": ` PORT "${old}"\r\nrequirepass-file lost` });
      etc.create("paxlock-agent-shop", {});
      etc.create("systemd/system", {
        "paxlock-agent-shop.socket": `ListenStream=0.0.0.0:${port}\n`,
      });
      assert.match(await check(etc, `port ${old}`), "in use by paxlock-agent-old");
      assert.match(await check(etc, `port ${old}\nbind *`), "in use by paxlock-agent-old");
      assert.match(await check(etc, `port ${port}`, "old"), "in use by paxlock-agent-shop");
      assert.is(await check(etc, `port ${old}\nbind 127.0.0.2`), `127.0.0.2:${old}`);
      assert.is(await check(etc, `port ${port}`, "shop"), `127.0.0.1:${port},[::1]:${port}`);
    });
  });

  test("agent.conf can allow remote clients", () => {
    const open = (value: string): void =>
      refuseRemote(entranceOf({ own: new Map() }, load(`bind 0.0.0.0\nallow-remote ${value}`)));
    assert.not.throws(() => open("yes"));
    assert.throws(() => open("no"), /lets other machines use this agent/);
    assert.throws(() => open(""), /must set allow-remote to yes or no/);
  });
});
