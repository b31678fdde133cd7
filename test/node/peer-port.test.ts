/** Protected mode keeps other machines and clients away from the peer port. */
// runner: slow
import * as assert from "uvu/assert";
import type { Configuration } from "../../src/config/configuration.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { Settings } from "../../src/config/settings.ts";
import { loadTls } from "../../src/node/client-ports.ts";
import { checkPeerPort } from "../../src/node/peer-port.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "../transport/certificates.ts";

function load(file: string): Configuration {
  const loaded = loadConfiguration({
    ...{ argv: ["--config", "c"], env: {}, workingDirectory: "/" },
    readFile: () => Buffer.from(`node-id 1\n${file}`),
  });
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.configuration;
}

/** Returns an empty string if the node may start. Nothing listens or connects. */
async function refusal(...lines: readonly string[]): Promise<string> {
  const configuration = load(lines.join("\n"));
  return checkPeerPort(configuration, loadTls(configuration, { warn: () => undefined })).then(
    () => "",
    (error: Error) => error.message,
  );
}

const [LOCAL, REMOTE] = ["peers 1=127.0.0.1:16379", "peers 1=192.0.2.1:16379"];

suite("node/peer-port", (test) => {
  test("a plaintext peer port must be on loopback, whatever the password", async () => {
    for (const host of ["127.0.0.1", "127.8.0.1", "[::1]", "localhost"])
      assert.is(await refusal(REMOTE, `peer-bind ${host}:1`), "", host);
    for (const lines of [
      [REMOTE],
      [REMOTE, "requirepass secret"],
      ...["*", "0.0.0.0", "[::]", "192.0.2.1"].map((host) => [LOCAL, `peer-bind ${host}:1`]),
    ]) {
      assert.match(await refusal(...lines), /has no TLS.*--peer-tls-cert.*--protected-mode no/);
      assert.is(await refusal(...lines, "protected-mode no"), "");
    }
  });

  test("the peers' CA may not sign the certificates of clients that need a password", async () => {
    await withTemporaryDirectory(async (folder) => {
      const { cert, key, ca } = await (await Authority.create(folder, "nodes")).sign("node");
      const other = await (await Authority.create(folder, "clients")).sign("client");
      const node = [
        ...[REMOTE, `peer-tls-cert ${cert}`, `peer-tls-key ${key}`, `peer-tls-ca ${ca}`],
        ...["tls-port 1", `tls-cert-file ${cert}`, `tls-key-file ${key}`, "requirepass secret"],
      ];
      const shared = [...node, `tls-ca-cert-file ${ca}`];
      assert.match(await refusal(...shared), "share a CA");
      assert.is(await refusal(...shared, "tls-auth-clients no"), "");
      const https = ["tls-auth-clients no", "https-port 2", "https-auth-clients optional"];
      assert.match(await refusal(...shared, ...https), "share a CA");
      assert.is(await refusal(...node, `tls-ca-cert-file ${other.ca}`), "");
    });
  });

  test("a node with peers rejects CONFIG SET requirepass, and changes nothing", () => {
    const settings = new Settings(load(`${LOCAL}\nrequirepass old`));
    for (const password of ["new", ""]) {
      const error = settings.set([
        ["timeout", "5"],
        ["RequirePass", password],
      ]);
      assert.match(error ?? "", "use ACL SETUSER default resetpass >PASSWORD");
    }
    assert.equal([settings.values.password, settings.values.idleTimeoutSeconds], ["old", 0]);
    assert.is(new Settings(load("")).set([["requirepass", "new"]]), null);
  });
});
