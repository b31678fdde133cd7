/** A file has only exact directives, and no error about it shows a password. */
// runner: slow
import * as assert from "uvu/assert";
import { DIRECTIVE_NAMES } from "../../src/config/file-directives.ts";
import { loadConfiguration, type LoadInput } from "../../src/config/load.ts";
import { OPTIONS } from "../../src/config/options.ts";
import { IGNORED_DIRECTIVES } from "../../src/config/redis-directives.ts";
import { withRedisServer } from "../support/redis-server.ts";
import { suite } from "../support/suite.ts";

const OWN = [...OPTIONS.map(({ name }) => name), ...DIRECTIVE_NAMES].filter(
  (name) => name !== "config",
);

/** Returns an empty string if the configuration is valid. */
function errorOf(file: string | Buffer, more: Partial<LoadInput> = {}): string {
  const loaded = loadConfiguration({
    ...{ argv: ["--config", "c"], env: {}, workingDirectory: "/srv" },
    readFile: () => Buffer.from(file),
    ...more,
  });
  return loaded.ok ? "" : loaded.message;
}

suite("config/directives", (test) => {
  test("a directive with a stray character is rejected, with its correct name", () => {
    for (const name of [...OWN, ...IGNORED_DIRECTIVES]) {
      for (const line of [`${name}: 1`, `${name}=1`, `${name}; 1`])
        assert.match(errorOf(line), `(did you mean ${name}?`, line);
    }
  });

  test("a name that only begins like a directive of Redis is rejected", () => {
    for (const [typed, meant] of [
      ["cluster-identiy", "cluster-identity"],
      ["cluster_identity", "cluster-identity"],
      ["cluster-idx", "cluster-id"],
      ["cluster-prot", "cluster-port"],
      ["replica-mismatches", "replica-mismatch"],
      ["appendonyl", "appendonly"],
      ["acl-file", "aclfile"],
    ])
      assert.match(errorOf(`${typed} 1`), `${typed} (did you mean ${meant}?)`);
    assert.match(errorOf("enable-tls yes"), "unknown option in line 1 of c: enable-tls");
  });

  test("the lines of recent stock and rewritten files are accepted", () => {
    const lines = [
      ...['backupdirname "backupdir"', "backup-sealed-ttl 0", "hash-min-template-entries 0"],
      ...["off-cpu-tracking yes", "repl-compression no", "repl-throttling-enabled no"],
      ...['tls-groups ""', "user default on nopass sanitize-payload ~* &* alldbs +@all"],
    ];
    assert.is(errorOf(lines.join("\n")), "");
  });

  test("a directive that affects security or data is refused with a reason", () => {
    for (const line of [
      ...["tls-expected-peer-name a", "tls-groups a", "tls-alt-cert-file a", "role a +get"],
      ...["preload-file rdb:/a", "user default on nopass ~* &* db=1 +@all"],
    ])
      assert.match(errorOf(line), new RegExp(`ignore: ${line.split(" ")[0]} \\(line 1: \\w`));
  });

  test("one error names all unknown and refused lines", () => {
    assert.is(
      errorOf("snapshotfolder a\nport 1\nquic-ipv6 no\ninclude b\nprot 1"),
      "unknown option in line 1 of c: snapshotfolder; in line 3: quic-ipv6; in line 5: prot (did you mean port?); " +
        "c has directives that Paxlock does not support and cannot safely ignore: " +
        "include (line 4: the other file would not be read); remove them if clients do not need them",
    );
    assert.match(errorOf("nonsense\n".repeat(60)), "in line 50; and in 10 more lines");
  });

  test("a byte that is not UTF-8 is reported with its line", () => {
    for (const byte of ["\xe4", "\0"]) {
      const file = Buffer.from(`# \xc3\xa4\r\nport 1\n# ${byte}\n`, "latin1");
      assert.match(errorOf(file), "c is not UTF-8 text: line 3 has");
    }
  });

  test("no directive of Paxlock is listed as ignored", () => {
    assert.equal(
      OWN.filter((name) => IGNORED_DIRECTIVES.has(name)),
      [],
    );
  });

  test("no error shows a password", () => {
    const secrets = ["requirepass", "masterauth", "tls-key-file-pass", "password", "requirpass"];
    const texts = [
      ...secrets.flatMap((name) =>
        ["=", ":", ": ", " = ", "\u00a0", ","].map((mark) => `${name}${mark}hunter2`),
      ),
      ...["requirepasshunter2", "requirepass-hunter2", 'requirepass="hunter2"'],
      ...["requirepass hunter2 hunter2", "address=redis://app:hunter2@host:1"],
      ...["redis://:hunter2@host", "history=postgres://a:hunter2@host/db"],
    ];
    const errors = texts.flatMap((text) => [
      errorOf(text.replace("masterauth =", "masterauth=")),
      errorOf("", { argv: [`--x${text}`] }),
      errorOf("", { argv: [/^requirepass|[=:]/.test(text) ? text : "x"] }),
      errorOf("", { env: { [`PAXLOCK_${text}`]: "" } }),
    ]);
    for (const file of ["hunter2", "hunter2 and more", "requirepass\nhunter2", "hunter2-a-b"])
      errors.push(errorOf(file));
    assert.not.match(errorOf("correct horse battery"), "correct");
    for (const name of OWN) errors.push(errorOf(`${name} redis://app:hunter2@host:1 x:y`) || "ok");
    assert.equal(
      errors.filter((error) => error === "" || error.includes("hunter2")),
      [],
    );
  });

  test("a file in UTF-16 is rejected with the cause and the remedy", () => {
    const file = Buffer.from("\uFEFFport 1", "utf16le");
    assert.match(errorOf(file), /^the configuration file c is not UTF-8 text; save it as UTF-8/);
    const argv = ["--requirepass-file", "p"];
    assert.match(errorOf(file, { argv }), "the password file p is not UTF-8");
  });
});

for (const program of ["redis-server", "redis-server-8"] as const) {
  suite(
    `config/directives: ${program}`,
    (test) => {
      test("every parameter is known", async () => {
        await withRedisServer({ program }, async (redis) => {
          const reply = (await (await redis.client()).call("CONFIG", "GET", "*")) as string[];
          const names = reply.filter((_, index) => index % 2 === 0);
          assert.ok(names.length > 100);
          assert.equal(
            names.filter((name) => errorOf(`${name} 1`).startsWith("unknown")),
            [],
          );
        });
      });
    },
    { needs: program },
  );
}
