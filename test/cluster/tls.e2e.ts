/** Three TLS-only nodes: clients of every kind, and certificate rotation at runtime. */
import { copyFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "node:tls";
import { Cluster, Redis } from "ioredis";
import Redlock, { ExecutionError } from "redlock5";
import * as assert from "uvu/assert";
import { createClient } from "../../src/client/index.ts";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import { until } from "../libraries/support.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { contents } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "../transport/certificates.ts";

const HOST = "127.0.0.1";

function peerTls({ cert, key, ca }: TlsFiles): string[] {
  return ["--peer-tls-cert", cert, "--peer-tls-key", key, "--peer-tls-ca", ca];
}

/** Returns the name in the certificate that a node presents to its peers. */
function shownToPeers(address: string, tls: TlsFiles): Promise<string> {
  const [host = "", port] = address.split(":");
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port: Number(port), ...contents(tls) }, () => {
      resolve(String(socket.getPeerCertificate().subject.CN));
      socket.destroy();
    });
    socket.on("error", reject);
  });
}

suite(
  "cluster/tls",
  (test) => {
    test("Redlock, Sentinel and cluster clients and paxlock/client share nodes with TLS alone", async () => {
      await withTemporaryDirectory(async (folder) => {
        const files = await (await Authority.create(folder, "ours")).sign("node");
        const doors = ["redlock", "sentinel", "cluster"] as const;
        await withPaxlockCluster({ doors, tls: files, args: peerTls(files) }, async (cluster) => {
          const tls = contents(files);
          const places = (door: (typeof doors)[number]) =>
            cluster.ids.map((id) => ({ host: HOST, port: cluster.doorPort(id, door) }));

          const inCluster = new Cluster(places("cluster"), { redisOptions: { tls } });
          const bySentinel = new Redis({
            ...{ sentinels: places("sentinel"), name: "locks" },
            ...{ enableTLSForSentinelMode: true, sentinelTLS: tls, tls },
          });
          const servers = places("redlock").map((place) => new Redis({ ...place, tls }));
          using _ = {
            [Symbol.dispose]() {
              for (const each of [inCluster, bySentinel, ...servers]) each.disconnect();
            },
          };
          for (let index = 0; index < 6; index += 1) {
            await inCluster.set(`k${index}`, `v${index}`, "PX", 600_000, "NX");
            assert.is(await bySentinel.get(`k${index}`), `v${index}`);
          }
          assert.is(inCluster.nodes("master").length, 3);

          await using client = createClient({
            addresses: cluster.ids.map((id) => `${HOST}:${cluster.clientPort(id)}`),
            tls,
          });
          const lock = await client.acquire("job");
          assert.is(await bySentinel.set("job", "you", "PX", 1_000, "NX"), null);
          await lock.release();
          assert.is(await bySentinel.set("job", "you", "PX", 1_000, "NX"), "OK");

          const [one, other] = [new Redlock(servers), new Redlock(servers, { retryCount: 0 })];
          for (const redlock of [one, other]) redlock.on("error", () => undefined);
          const held = await one.acquire(["other job"], 60_000);
          const refusal = await other.acquire(["other job"], 60_000).catch((thrown) => thrown);
          assert.instance(refusal, ExecutionError, "two hold the lock");
          // The library returns after two replies. A third vote would take the lock again after the release.
          await Promise.all([...held.attempts, ...refusal.attempts]);
          await held.release();
          await (await other.acquire(["other job"], 60_000)).release();
        });
      });
    });

    test("nodes keep serving while certificates are renewed, and ignore an expired replacement", async () => {
      await withTemporaryDirectory(async (folder) => {
        const authority = await Authority.create(folder, "ours");
        const [first, second] = [await authority.sign("first"), await authority.sign("second")];
        const old = await authority.sign("old", { days: -1 });
        const files = { ...first, cert: join(folder, "cert.pem"), key: join(folder, "key.pem") };
        const install = async ({ cert, key }: TlsFiles): Promise<void> => {
          await copyFile(key, files.key);
          await copyFile(cert, files.cert);
          await sleep(20);
        };
        await install(first);
        await withPaxlockCluster({ args: peerTls(files) }, async (cluster) => {
          const shown = (): Promise<string[]> =>
            Promise.all(cluster.ids.map((id) => shownToPeers(cluster.peerAddress(id), first)));
          const client = await cluster.node(1).client();
          // A write occasionally fails when other processes keep the disk busy.
          const set = (value: string): Promise<true> =>
            until(
              "the write succeeds",
              async () => (await client.call("SET", "job", value, "PX", 600_000)) === "OK",
            );
          await set("me");
          assert.equal(await shown(), ["first", "first", "first"]);

          await install(second);
          assert.equal(await shown(), ["second", "second", "second"]);
          // New peer connections use the renewed certificate on both sides.
          await cluster.node(3).kill();
          await cluster.node(3).restart();
          await cluster.untilWell();
          const restarted = await cluster.node(3).client();
          assert.is(await restarted.call("GET", "job"), "me");

          await install(old);
          assert.equal(await shown(), ["second", "second", "second"]);
          const warning = /^--peer-tls-cert \S+ has expired .* stays in use$/;
          await until("every node logs the warning", () =>
            cluster.ids.every((id) =>
              cluster.node(id).log.some(({ msg }) => warning.test(msg ?? "")),
            ),
          );
          await set("you");
          assert.is(await restarted.call("GET", "job"), "you");
        });
      });
    });
  },
  { timeoutMs: 120_000, needs: "openssl" },
);
