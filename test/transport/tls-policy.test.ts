/** The TLS lines of a redis.conf restrict real handshakes, or stop the node with a reason. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { connect, createServer, type ConnectionOptions } from "node:tls";
import * as assert from "uvu/assert";
import { loadConfiguration, type Loaded } from "../../src/config/load.ts";
import { loadTls } from "../../src/node/client-ports.ts";
import type { Logger } from "../../src/node/log.ts";
import { DEFAULT_TLS_POLICY } from "../../src/transport/tls-policy.ts";
import { listenerOptions, loadPeerTls, secureListener } from "../../src/transport/tls.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "./certificates.ts";
import type { TestNode } from "./support.ts";
import { withNodes, until } from "./support.ts";

const V12 = { maxVersion: "TLSv1.2" } as const;
const V13 = { minVersion: "TLSv1.3" } as const;
const AES128 = "ECDHE-RSA-AES128-GCM-SHA256";
const AES256 = "ECDHE-RSA-AES256-GCM-SHA384";

function load(lines: string, workingDirectory = "/srv"): Loaded {
  const readFile = (): Buffer => Buffer.from(lines);
  return loadConfiguration({ argv: ["--config", "c"], env: {}, workingDirectory, readFile });
}

/** Returns the cipher (with the key size for DHE), `resumed` or `rejected`, and the session. */
function handshake(options: ConnectionOptions): Promise<{ result: string; session?: Buffer }> {
  return new Promise((resolve) => {
    const seen: { result: string; session?: Buffer } = { result: "rejected" };
    const socket = connect({ ...options, host: "127.0.0.1", rejectUnauthorized: false }, () => {
      seen.result = socket.isSessionReused() ? "resumed" : socket.getCipher().name;
      const { type, size } = socket.getEphemeralKeyInfo() as { type?: string; size?: number };
      if (type === "DH") seen.result += ` ${size}`;
    });
    socket.on("session", (session: Buffer) => (seen.session = session));
    socket.on("error", () => undefined).resume();
    socket.on("close", () => {
      resolve(seen);
    });
  });
}

/** Connects each client to a listener with these lines. `again` repeats the previous client with its session. */
async function results(
  folder: string,
  lines: string,
  clients: readonly (ConnectionOptions | "again")[],
  warnings: string[] = [],
): Promise<string[]> {
  const files = "port 0\ntls-port 1\ntls-cert-file cert\ntls-key-file key\ntls-auth-clients no\n";
  const loaded = load(`${files}tls-key-file-pass secret\n${lines}`, folder);
  if (!loaded.ok) throw new Error(loaded.message);
  const log = { warn: (line: string) => void warnings.push(line) } as unknown as Logger;
  const tls = loadTls(loaded.configuration, log);
  assert.ok(tls);
  const listener = createServer(listenerOptions(tls), (socket) => socket.resume().end("bye"));
  secureListener(listener, tls);
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const { port } = listener.address() as AddressInfo;
  const all: string[] = [];
  let previous: ConnectionOptions = {};
  for (const client of clients) {
    const options: ConnectionOptions = client === "again" ? previous : client;
    const { result, session } = await handshake({ ...options, port });
    previous = { ...options, session };
    all.push(result);
  }
  listener.close();
  return all;
}

suite(
  "transport/tls-policy",
  (test) => {
    test("versions, ciphers and session settings apply to the client ports", async () => {
      await withTemporaryDirectory(async (cwd) => {
        for (const command of [
          "req -x509 -newkey rsa:2048 -subj /CN=a -passout pass:secret -keyout key -out cert",
          "genpkey -genparam -algorithm DH -pkeyopt group:ffdhe3072 -out dh",
        ]) {
          execFileSync("openssl", command.split(" "), { cwd, stdio: "ignore" });
        }
        const [suite13, chacha] = ["TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256"];
        const dhe = "DHE-RSA-AES128-GCM-SHA256";
        const only = (ciphers: string): ConnectionOptions => ({ ...V12, ciphers });
        const both = only(`${AES256}:${AES128}`);
        const cases: [string, (ConnectionOptions | "again")[], string[]][] = [
          ["", [both, "again", V13, "again"], [AES128, "resumed", suite13, "resumed"]],
          ['tls-protocols "TLSv1.3"', [V12, V13], ["rejected", suite13]],
          ['tls-protocols "tlsv1.1 TLSv1.2"', [V12, V13], [AES128, "rejected"]],
          [`tls-ciphers ${AES256}`, [only(AES128), V12, V13], ["rejected", AES256, suite13]],
          ["tls-ciphers DEFAULT:!AES128", [only(AES128), both], ["rejected", AES256]],
          [`tls-ciphers ${dhe}`, [only(dhe)], [`${dhe} 2048`]],
          [`tls-ciphers ${dhe}\ntls-dh-params-file dh`, [only(dhe)], [`${dhe} 3072`]],
          [
            `tls-ciphersuites ${chacha}`,
            [{ ...V13, ciphers: suite13 }, V13, V12],
            ["rejected", chacha, AES128],
          ],
          ["tls-prefer-server-ciphers no", [both], [AES256]],
          [
            "tls-session-caching no",
            [V12, "again", V13, "again"],
            [AES128, AES128, suite13, suite13],
          ],
        ];
        for (const [lines, clients, expected] of cases) {
          assert.equal(await results(cwd, lines, clients), expected, lines);
        }

        const warnings: string[] = [];
        await results(cwd, "tls-protocols TLSv1.3", [V12, V12], warnings);
        assert.equal(warnings, [
          "rejected a TLS client (ERR_SSL_UNSUPPORTED_PROTOCOL): it offers no version that tls-protocols allows",
        ]);
      });
    });

    test("peers without a common TLS version are not linked, and the log says why", async () => {
      await withTemporaryDirectory(async (folder) => {
        const files = await (await Authority.create(folder, "ours")).sign("node");
        const options = ["TLSv1.2", "TLSv1.3"].map((protocols, index) => {
          const loaded = loadPeerTls(files, { ...DEFAULT_TLS_POLICY, protocols });
          assert.ok(loaded.ok);
          return { id: index + 1, tls: loaded.tls };
        });
        await withNodes(options, async (nodes) => {
          const [one, two] = nodes as [TestNode, TestNode];
          one.start([two.address]);
          two.start([one.address]);
          const explains = (node: TestNode): boolean => node.logged(/tls-protocols/).length > 0;
          await until("both nodes name the option", () => nodes.every(explains));
          assert.equal([...one.events, ...two.events], []);
        });
      });
    });

    test("a security setting that cannot be honored is an error", () => {
      const cases: [string, RegExp][] = [
        ['tls-protocols "TLSv1 TLSv1.1"', /names no supported TLS version/],
        ['tls-protocols "TLSv1.2 TLSv13"', /names an unknown TLS version/],
        ["tls-ciphers NONSENSE", /selects no TLS 1.2 cipher/],
        ["tls-ciphers TLS_AES_256_GCM_SHA384", /tls-ciphersuites for TLS 1.3/],
        [`tls-ciphersuites ${AES128}`, /is not a list of TLS 1.3 cipher suites/],
        ["tls-protocol TLSv1.3", /did you mean tls-protocols/],
        ["tls-auth-clients-user CN", /tls-auth-clients-user \(line 1: /],
        ["tls-replication yes\nnode-id 1\npeers 1=a:1,2=b:2", /requires TLS between nodes/],
        ["tls-replication yes\ntls-session-cache-size 5000\ntls-ca-cert-dir /etc", /^accepted$/],
      ];
      for (const [lines, message] of cases) {
        const loaded = load(lines);
        assert.match(loaded.ok ? "accepted" : loaded.message, message);
      }
    });
  },
  { needs: "openssl", timeoutMs: 30_000 },
);
