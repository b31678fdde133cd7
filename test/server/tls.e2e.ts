/** TLS with unmodified clients, the `paxlock` command and HTTP, including certificate rotation. */
// runner: same-node (TLS depends on the Node version)
import { copyFile, writeFile } from "node:fs/promises";
import { request } from "node:https";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type ConnectionOptions } from "node:tls";
import { Redis } from "ioredis";
import { createClient } from "redis";
import * as assert from "uvu/assert";
import { runProgram, until } from "../libraries/support.ts";
import { runPaxlock, tlsOptions, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { contents, RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import { Authority } from "../transport/certificates.ts";

const HOST = "127.0.0.1";

function get(port: number, path: string, tls: ConnectionOptions): Promise<string> {
  return new Promise((resolve, reject) => {
    const asked = request({ ...tls, host: HOST, port, path }, (answer) => {
      let text = "";
      answer.setEncoding("utf8").on("data", (part: string) => (text += part));
      answer.on("end", () => {
        resolve(`${answer.statusCode ?? 0} ${text}`);
      });
    });
    asked.on("error", reject).end();
  });
}

/** Returns the name in the certificate that the server presents. */
function shownName(port: number, ca: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host: HOST, port, ca: readFileSync(ca) }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN));
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

suite(
  "server/tls",
  (test) => {
    test("redis-cli, ioredis, node-redis and paxlock itself lock over TLS alone", async () => {
      await withTemporaryDirectory(async (folder) => {
        const authority = await Authority.create(folder, "ours");
        const [server, client] = [await authority.sign("server"), await authority.sign("client")];
        await withPaxlock({ tls: server }, async (paxlock) => {
          const { port } = paxlock;
          assert.match(paxlock.stdout, `redis-cli --tls -p ${port}`);
          const files = ["--cacert", client.ca, "--cert", client.cert, "--key", client.key];
          const lines = ["SET", "job", "me", "NX", "PX", 60_000] as const;
          const said = await runProgram("redis-cli", ["--tls", ...files, "-p", port, ...lines]);
          assert.is(said.stdout, "OK\n", said.stderr);

          const tls = contents(client);
          const ioredis = new Redis(`rediss://${HOST}:${port}`, { tls });
          assert.is(await ioredis.get("job"), "me");
          assert.is(await ioredis.set("job", "you", "PX", 1_000, "NX"), null);
          ioredis.disconnect();
          const nodeRedis = createClient({
            url: `rediss://${HOST}:${port}`,
            socket: { tls: true, ...tls },
          });
          await nodeRedis.connect();
          assert.is(await nodeRedis.get("job"), "me");
          nodeRedis.destroy();

          const stranger = new Redis(`rediss://${HOST}:${port}`, {
            tls: { ca: tls.ca },
            retryStrategy: null,
            maxRetriesPerRequest: 0,
          });
          stranger.on("error", () => undefined);
          const refused = await stranger.get("job").then(
            () => false,
            () => true,
          );
          assert.ok(refused, "a client without a certificate is kept out");

          const own = tlsOptions(port, client);
          const status = await runPaxlock(["status", "--quick", ...own]);
          assert.is(status.code, 0, status.stderr);
          const info = await runPaxlock(["info", "job", ...own]);
          assert.match(info.stdout, "me");

          // The first address has no node, and the CA file is saved as Windows saves it.
          const ca = join(folder, "ca.txt");
          await writeFile(ca, `\uFEFF${readFileSync(client.ca, "utf8").replaceAll("\n", "\r\n")}`);
          const urls = ["--address", `${HOST}:${await freePort()},rediss://${HOST}:${port}`];
          const identity = ["--tls-cert-file", client.cert, "--tls-key-file", client.key];
          const trust = ["--tls-ca-cert-file", ca];
          for (const [command, output] of [
            ["locks", /job/],
            ["status", /leader/],
          ] as const) {
            const run = await runPaxlock([command, ...urls, ...identity, ...trust]);
            assert.equal([run.code, run.stderr], [0, ""], command);
            assert.match(run.stdout, output);
          }
          const untrusted = await runPaxlock(["tenants", ...urls, ...identity]);
          assert.match(untrusted.stderr, "give the issuer with --tls-ca-cert-file");
          const plain = await runPaxlock(["status", "--address", `${HOST}:${port}`]);
          assert.match(plain.stderr, "give a rediss:// address");
          const anonymous = await runPaxlock(["move", "--key", "a", ...urls, ...trust]);
          assert.match(anonymous.stderr, "the node requires a client certificate");
        });
      });
    });

    test("Sentinel announces the TLS port if it uses TLS itself, and the plain port otherwise", async () => {
      await withTemporaryDirectory(async (folder) => {
        const files = await (await Authority.create(folder, "ours")).sign("server");
        const [tlsPort, sentinelPort] = [await freePort(), await freePort()];
        const both = [...tlsOptions(tlsPort, files), "--sentinel-port", String(sentinelPort)];
        const named = async (tls?: TlsFiles): Promise<unknown> => {
          const client = await RespClient.connect({ port: sentinelPort, tls });
          const address = await client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "locks");
          client.close();
          return address;
        };
        await withPaxlock({ args: both }, async ({ port }) => {
          assert.equal(await named(), [HOST, String(port)]);
        });
        await withPaxlock({ args: [...both, "--tls-cluster", "yes"] }, async (paxlock) => {
          assert.equal(await named(files), [HOST, String(tlsPort)]);
          const client = await paxlock.client();
          const port = await client.call("CONFIG", "GET", "port");
          assert.equal(port, ["port", String(paxlock.port)]);
        });
      });
    });

    test("the HTTPS port requests client certificates if it is configured to", async () => {
      await withTemporaryDirectory(async (folder) => {
        const [ours, theirs] = [
          await Authority.create(folder, "ours"),
          await Authority.create(folder, "theirs"),
        ];
        const files = await ours.sign("server");
        const { ca, ...own } = contents(files);
        const { cert, key } = contents(await theirs.sign("stranger"));
        const port = await freePort();
        const answers = async (...args: string[]): Promise<string[]> => {
          const https = ["--https-port", String(port), ...args];
          return withPaxlock({ tls: files, args: https }, async () =>
            Promise.all(
              [{}, own, { cert, key }].map(async (shown) =>
                get(port, "/readyz", { ca, ...shown }).catch(() => "refused"),
              ),
            ),
          );
        };
        const ready = "200 ready\n";
        assert.equal(await answers(), [ready, ready, ready]);
        const optional = await answers("--https-auth-clients", "optional");
        assert.equal(optional, [ready, ready, "refused"]);
        const needed = await answers("--https-auth-clients", "yes");
        assert.equal(needed, ["refused", ready, "refused"]);
      });
    });

    test("a renewed certificate is shown from the next connection on, a bad one never", async () => {
      await withTemporaryDirectory(async (folder) => {
        const authority = await Authority.create(folder, "ours");
        const [first, second] = [await authority.sign("first"), await authority.sign("second")];
        const old = await authority.sign("old", { days: -1 });
        const files = {
          cert: join(folder, "cert.pem"),
          key: join(folder, "key.pem"),
          ca: first.ca,
        };
        const install = async ({ cert, key }: TlsFiles): Promise<void> => {
          await copyFile(key, files.key);
          await copyFile(cert, files.cert);
          await sleep(20);
        };
        await install(first);
        const port = await freePort();
        const args = [...tlsOptions(port, files), "--tls-auth-clients", "no"];
        await withPaxlock({ args }, async (paxlock) => {
          assert.is(await shownName(port, first.ca), "first");
          await install(second);
          assert.is(await shownName(port, first.ca), "second");
          await install(old);
          assert.is(await shownName(port, first.ca), "second");
          await copyFile(first.cert, files.cert);
          assert.is(await shownName(port, first.ca), "second");
          await writeFile(files.cert, "nothing");
          assert.is(await shownName(port, first.ca), "second");
          const told = () => paxlock.log.filter(({ msg }) => msg?.includes("stays in use"));
          await until("three messages are logged", () => told().length >= 3);
          const warnings = told();
          assert.match(warnings[0]?.msg ?? "", /tls-cert-file .* has expired/);
          assert.match(warnings[1]?.msg ?? "", /tls-key-file .* does not match --tls-cert-file/);
          assert.match(warnings[2]?.msg ?? "", /tls-cert-file .* contains no certificate/);
          assert.is(warnings.length, 3);
        });
      });
    });

    test("a start with incomplete TLS settings fails with an error that names the missing option", async () => {
      await withTemporaryDirectory(async (folder) => {
        const authority = await Authority.create(folder, "ours");
        const [one, other] = [await authority.sign("one"), await authority.sign("other")];
        const start = async (...args: string[]): Promise<string> => {
          const dir = ["--dir", join(folder, "data"), "--port", String(await freePort())];
          const { code, stderr } = await runPaxlock(["serve", ...dir, ...args]);
          assert.is(code, 2, stderr);
          return stderr;
        };
        const port = ["--tls-port", String(await freePort())];
        assert.match(await start(...port), "tls-port needs tls-cert-file and tls-key-file");
        const files = ["--tls-cert-file", one.cert, "--tls-key-file"];
        assert.match(await start(...port, ...files, one.key), "or set tls-auth-clients no");
        const open = ["--tls-auth-clients", "no"];
        const wrong = await start(...port, ...open, ...files, other.key);
        assert.match(wrong, /--tls-key-file .* does not match --tls-cert-file/);
        const old = await authority.sign("old", { days: -1 });
        const expired = ["--tls-cert-file", old.cert, "--tls-key-file", old.key];
        assert.match(await start(...port, ...open, ...expired), /--tls-cert-file .* has expired/);
        const https = ["--https-port", String(await freePort()), "--https-auth-clients", "yes"];
        assert.match(await start(...https, ...files, one.key), "or set https-auth-clients no");
      });
    });
  },
  { timeoutMs: 120_000, needs: ["openssl", "redis-cli"] },
);
