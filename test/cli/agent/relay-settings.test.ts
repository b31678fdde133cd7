/** The agent's relay options: their sources, their reload, and the values that are refused. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { Settings } from "../../../src/cli/agent/settings.ts";
import { AGENT_COMMAND } from "../../../src/cli/commands/agent.ts";
import { newAuthority } from "../../../src/cli/init/certificates.ts";
import { splitOptions } from "../../../src/cli/own-options.ts";
import { withoutEnvironment } from "../../support/environment.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

function settingsOf(...argv: string[]): Settings {
  const options = splitOptions(["--address", "127.0.0.1:1", ...argv], AGENT_COMMAND);
  return withoutEnvironment(() => new Settings(options));
}

suite("cli/relay-settings", (test) => {
  test("the relay has an address and a database, and is off by default", () => {
    assert.is(settingsOf().access.relay, null);
    assert.equal(settingsOf("--relay", "redis://cache/2").access.relay, {
      address: "cache:6379",
      db: 2,
      tls: undefined,
    });
  });

  test("a login, several servers and unused files are refused with the reason", () => {
    for (const [argv, reason] of [
      [["--relay", "redis://app:secret@cache"], /takes no login/],
      [["--relay", "redis://app:sec/ret@cache"], /takes no login/],
      [["--relay", "redis://a,redis://b"], /several Redlock servers/],
      [["--relay", "a:1", "--relay", "b:1"], /several Redlock servers/],
      [["--relay", ""], /needs the URL/],
      [["--relay", "redis://cache/x"], /database that is not a number/],
      [["--relay-ca-cert-file", "ca.pem"], /relay-ca-cert-file needs relay/],
      [["--relay", "redis://cache", "--relay-key-file", "a.key"], /needs a rediss:/],
      [["--relay", "rediss://cache", "--relay-key-file", "a.key"], /give both/],
    ] as const) {
      assert.throws(
        () => settingsOf(...argv),
        ({ message }: Error) => reason.test(message) && !message.includes("sec"),
        argv.join(" "),
      );
    }
  });

  test("a reload changes the relay, keeps a removed one, and does not turn one on", async () => {
    await withTemporaryDirectory(async (root) => {
      const file = join(root, "agent.conf");
      const listeners = process.listeners("SIGHUP");
      const start = (text: string): [Settings, (next: string) => string | null] => {
        writeFileSync(file, text);
        const settings = settingsOf("--config", file);
        let last: string | null = "no reload";
        settings.watch((problem) => (last = problem));
        return [
          settings,
          (next) => {
            writeFileSync(file, next);
            withoutEnvironment(() => process.emit("SIGHUP"));
            return last;
          },
        ];
      };
      try {
        writeFileSync(join(root, "redis.pem"), (await newAuthority()).certificate);
        const [settings, reload] = start(
          "paths-relative-to config-file\nrelay rediss://cache:1\nrelay-ca-cert-file redis.pem",
        );
        assert.is(settings.access.relay?.tls?.servername, "cache");
        assert.is(reload("relay other:2"), null);
        assert.is(reload(""), null);
        assert.is(settings.access.relay?.address, "other:2");

        const [plain, reloadPlain] = start("");
        assert.is(reloadPlain("relay other:2"), "restart the agent to turn the relay on");
        assert.is(plain.access.relay, null);
      } finally {
        for (const listener of process.listeners("SIGHUP"))
          if (!listeners.includes(listener)) process.off("SIGHUP", listener);
      }
    });
  });
});
