/** Lists of addresses, and error messages that must not contain a password. No test here opens a connection. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { formatEndpoint } from "../../../src/base/address.ts";
import { clusterConnector } from "../../../src/cli/connection/auto-join.ts";
import { importOptions } from "../../../src/cli/import/options.ts";
import { STATUS_COMMAND } from "../../../src/cli/commands/status.ts";
import { loadProcessConfiguration, splitOptions } from "../../../src/cli/own-options.ts";
import { targetOf, type Target } from "../../../src/cli/connection/target.ts";
import { clientSettings } from "../../../src/client/options.ts";
import { withoutEnvironment } from "../../support/environment.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

function target(...argv: readonly string[]): Target {
  return withoutEnvironment(() => targetOf(splitOptions(argv, STATUS_COMMAND)));
}

function assertHidden(parse: () => unknown, label: string): void {
  assert.throws(
    () => withoutEnvironment(parse),
    (error: Error) => !error.message.includes("s3cret"),
    label,
  );
}

const MALFORMED = [
  "redis://user:s3cret",
  "redis://user:s3cret,s3cret",
  "redis://user:12,s3cret",
  "redis://user:s3cret/s3cret@a:1",
  "redis://user:s3cret@s3cret/s3cret@a",
  "redis://user:s3cret%@a",
  "redis://user:s3cret,s3cret@a:99999",
  "redis://a@user:s3cret",
  "redis://a:1?password=s3cret",
  "redis://a:1?password=x@s3cret",
  "redis:/user:s3cret@a",
  "redis//user:s3cret@a",
  "reids://user:s3cret@a",
  '"redis://:s3cret@a"',
  "user:s3cret,s3cret@a:1",
  "a:1,password=s3cret",
];

suite("cli/addresses", (test) => {
  test("without an address, the nodes of a trial cluster in the data directory are tried", async () => {
    await withTemporaryDirectory((directory) => {
      const ports = (...argv: string[]): number[] =>
        target("--dir", directory, ...argv).endpoints.map(({ port }) => port);
      assert.equal(ports(), [6379]);
      writeFileSync(join(directory, "local.json"), '{"nodes":3,"port":6379}');
      assert.equal(ports(), [6379, 6380, 6381]);
      assert.equal([ports("--port", "6379"), ports("--host", "a")], [[6379], [6379]]);
      for (const text of ['{"nodes":3,"port":7379}', "damaged"]) {
        writeFileSync(join(directory, "local.json"), text);
        assert.equal(ports(), [6379]);
      }
    });
  });

  test("a configuration file supplies the addresses and the user, and an override keeps its TLS", async () => {
    await withTemporaryDirectory((directory) => {
      const file = join(directory, "client.conf");
      writeFileSync(file, "address rediss://a:7000,rediss://b:7000\nuser billing\n");
      const found = (...argv: string[]): string => {
        const { endpoints, user, tls } = target("--config", file, ...argv);
        return `${endpoints.map(formatEndpoint).join(",")} ${user} ${tls !== undefined}`;
      };

      assert.is(found(), "a:7000,b:7000 billing true");
      assert.is(found("--host", "b"), "b:7000 billing true");
      assert.is(found("--address", "c:1", "--user", "me"), "c:1 me true");
    });
  });

  test("a list is split at commas, but not at those in a password", () => {
    for (const secret of ["a,b", "a, b", ",", "a@b:1,c", "a?b#c"]) {
      const list = `a:1, redis://me:${secret}@b,c:3,valkey://me:${secret}@[::1]:4/0`;
      const { endpoints, user, password } = target("--address", list, "--address", "e:5");
      assert.equal(endpoints.map(formatEndpoint), ["a:1", "b:6379", "c:3", "[::1]:4", "e:5"]);
      assert.equal([user, password], ["me", secret]);
    }
  });

  test("an empty list does not select the local node", () => {
    assert.throws(() => target("--address", ""), /names no address/);
  });

  test("valkeys:// uses TLS", () => {
    assert.equal(clientSettings({ addresses: ["valkeys://a"] }).tls, {});
  });

  test("a URL's single word before @ is never tried as a password if one is given separately", () => {
    const { user, userMayBePassword } = target("--address", "redis://me@a", "--requirepass", "x");
    assert.equal([user, userMayBePassword], ["me", false]);
    assert.not(clientSettings({ addresses: ["redis://me@a"], password: "x" }).userMayBePassword);
  });

  test("the target names the option whose password is used", () => {
    const url = ["--address", "redis://me:x@a"];
    const sources = [[], url, [...url, "--requirepass", "y"]].map(
      (argv) => target(...argv).passwordSource,
    );
    assert.equal(sources, ["", "the URL in --address", "--requirepass"]);
  });

  test("no error shows the password of a malformed URL, wherever it is typed", () => {
    for (const text of MALFORMED) {
      for (const name of ["address", "host", "port", "bind", "peers", "otlp-endpoint", "history"]) {
        assertHidden(() => target(`--${name}`, text), `--${name} ${text}`);
      }
      assertHidden(() => target(text), text);
      assertHidden(() => loadProcessConfiguration([text]), text);
      assertHidden(() => importOptions([text]), text);
      assertHidden(() => clusterConnector(text, []), text);
      assertHidden(() => clientSettings({ addresses: [text] }), text);
    }
  });

  test("no error shows a part of a password that the shell has split", () => {
    for (const line of [
      "--requirepass my s3cret",
      "--requirepass=my s3cret",
      "--history postgres://me:my s3cret word@a",
    ]) {
      assertHidden(() => target(...line.split(" ")), line);
      assertHidden(() => loadProcessConfiguration(line.split(" ")), line);
    }
  });
});
