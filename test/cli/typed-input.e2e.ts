/** URL logins and lists of key patterns, with a real node. */
import * as assert from "uvu/assert";
import { taken, textOf } from "../support/moves.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

suite(
  "cli/typed-input",
  (test) => {
    test("a URL with one word before @ logs in as a user without a password, or as the default user", () =>
      withPaxlock({}, async (node) => {
        const run = (command: string, word: string, db = 0) =>
          runPaxlock([command, "--address", `valkey://${word}@127.0.0.1:${node.port}/${db}`]);
        const admin = await node.client();
        await taken(admin, "ACL", "SETUSER", "guest", "on", "nopass", "+@connection");
        for (const command of ["locks", "tenants"])
          assert.match((await run(command, "guest")).stderr, "NOPERM");

        await admin.pipeline([
          ["SELECT", 3],
          ["SET", "third", "me"],
        ]);
        await taken(admin, "ACL", "SETUSER", "default", ">s3cret,word");
        assert.match((await run("locks", "s3cret,word", 3)).stdout, "third");
        assert.is((await run("tenants", "s3cret,word")).code, 0);
        for (const command of ["locks", "tenants"]) {
          const { stderr } = await run(command, "s3cret");
          assert.match(stderr, "WRONGPASS");
          assert.not.match(stderr, "s3cret");
        }
        await admin.call("AUTH", "mistyped", "password");
        const denials = JSON.stringify(await admin.call("ACL", "LOG"));
        assert.match(denials, "mistyped");
        assert.not.match(denials, "s3cret");
      }));

    test("an option before the command is reported without its value", async () => {
      const { stderr } = await runPaxlock(["--requirepass=s3cret"]);
      assert.match(stderr, "paxlock serve --requirepass…;");
    });

    test("--nx-wait-keys and locks --match use every pattern of a list", () =>
      withPaxlock({ args: ["--nx-wait", "1m", "--nx-wait-keys", "a:*, b:*"] }, async (node) => {
        const [holder, waiter] = [await node.client(), await node.client()];
        await holder.call("MSET", "a:1", "me", "b:1", "me", "c:1", "me");
        const { stdout } = await runPaxlock([
          "locks",
          "--port",
          String(node.port),
          "--match",
          "a:*, b:*",
          "--match",
          "b:1",
        ]);
        assert.equal(stdout.match(/[abc]:1/g), ["a:1", "b:1"]);

        assert.is(await waiter.call("SET", "c:1", "you", "NX", "PX", 600_000), null);
        const waiting = waiter.call("SET", "b:1", "you", "NX", "PX", 600_000);
        await until("a waiter", async () =>
          JSON.stringify(await holder.call("LOCK.QUEUE", "b:1")).includes("you"),
        );
        await holder.call("DEL", "b:1");
        await waiting;
        assert.is(textOf(await holder.call("GET", "b:1")), "you");
      }));
  },
  { timeoutMs: 120_000 },
);
