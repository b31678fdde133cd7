/** The values of `--history`: their names, and that no name or error reveals a password. */
import * as assert from "uvu/assert";
import { loadConfiguration } from "../../src/config/load.ts";
import { urlWarnings } from "../../src/history/postgres/check.ts";
import { withoutSecrets } from "../../src/history/sinks.ts";
import { suite } from "../support/suite.ts";

function load(...argv: readonly string[]): ReturnType<typeof loadConfiguration> {
  return loadConfiguration({
    argv,
    env: {},
    workingDirectory: "/srv",
    readFile: () => Buffer.of(),
  });
}

suite("config/history-targets", (test) => {
  test("a sink's name has no user, password or secret parameter", () => {
    const urls = [
      "postgresql://ann:hunter2@DB:5432/audit?sslpassword=hunter2",
      "postgres:///audit?password=hunter2&host=/run/pg",
      "mongodb://ann:hunter2@a:1,b:2/audit?replicaSet=r",
      "log/history.jsonl",
      "stdout",
    ];
    const loaded = load(...urls.flatMap((url) => ["--history", url]));

    assert.equal(loaded.ok && loaded.configuration.history.map(({ name }) => name), [
      "postgres://db:5432/audit",
      "postgres:///audit?host=/run/pg",
      "mongodb://a:1,b:2/audit",
      "file:/srv/log/history.jsonl",
      "stdout",
    ]);
  });

  test("a URL keeps the name under which version 0.6.0 buffered its events", () => {
    const loaded = load(
      "--history",
      "postgres://db/audit?hostaddr=127.0.0.1&port=1&dbname=audit&service=s",
    );

    assert.is(loaded.ok && loaded.configuration.history[0]?.name, "postgres://db/audit?port=1");
  });

  test("uselibpqcompat hides the TLS warning only if the URL has an sslmode", () => {
    const warnings = (parameter: string): string =>
      urlWarnings(`postgres://db/audit?uselibpqcompat=true&${parameter}`).join();

    assert.is(warnings("sslmode=require"), "");
    assert.match(warnings("ssl=true"), "set sslmode=verify-full");
    assert.match(warnings("sslrootcert=ca.pem"), "permits unencrypted connections");
  });

  test("an invalid --history value is rejected without appearing in the error", () => {
    for (const argv of [
      ["postgres://ann:hunter2/x@db/audit"],
      ["postgres://ann:hunter2@x@db/audit"],
      ["postgres://ann:hunter2/audit"],
      ["postgres://ann:12/hunter2?x=y@db/audit"],
      ["postgres://db:5432?password=x@hunter2"],
      ["postgres://db/audit&password=hunter2"],
      ["postgres:///audit?host=db;password=hunter2"],
      ["postgres://ann%3Ahunter2%40db/audit"],
      ["mongodb://ann%3Ahunter2%40db/audit"],
      ["file:log.jsonl,postgres://ann:hunter2@db/audit"],
      ["mysql://ann:hunter2@db/audit"],
      ["host=db.example password=hunter2"],
      ["postgres://a:hunter2@db/x postgres://b:hunter2@db/x"],
      ["stdout", "postgres://ann:hunter2@db/audit"],
    ]) {
      const loaded = load("--history", ...argv);

      assert.ok(!loaded.ok && !loaded.message.includes("hunter2"), argv.join(" "));
    }
  });

  test("the password is removed from a driver's error, whether it is percent-encoded or not", () => {
    const location = "mongodb://ann:p%40ss@db/audit";
    const target = { kind: "mongodb", name: "mongodb://db/audit", location } as const;

    assert.is(
      withoutSecrets(`bad ${location}: p@ss, p%40ss`, target),
      "bad mongodb://db/audit: (redacted), (redacted)",
    );
  });
});
