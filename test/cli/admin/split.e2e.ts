/** Tests a split from the command line and with a TLS client. `cluster/split/splitting.e2e.ts` splits a cluster under load. */
// runner: release
import { join } from "node:path";
import * as assert from "uvu/assert";
import { taken, textOf } from "../../support/moves.ts";
import { withUnstartedCluster } from "../../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { RespClient } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { answerOnTerminal } from "../../support/terminal.ts";
import { until } from "../../support/until.ts";
import { Authority } from "../../transport/certificates.ts";

const IDS = [1, 2, 3, 4, 5, 6];
const SPLIT = ["split", "--nodes", "4,5,6", "--tenants", "orders"];

suite(
  "cli/split",
  (test) => {
    test("a split shows its plan first, redirects each client to its kind of port, and asks for a backup, which keeps the redirect", async () => {
      await withTemporaryDirectory(async (scratch) => {
        const tls = await (await Authority.create(scratch, "ours")).sign("node");
        const args = [
          ...["--replicas", "3", "--balance-interval", "500"],
          ...["--tls-cert-file", tls.cert, "--tls-key-file", tls.key, "--tls-ca-cert-file", tls.ca],
        ];
        await withUnstartedCluster({ nodes: 6, doors: ["tls"], args }, async (cluster) => {
          await cluster.start(IDS);
          const portOf = (id: number): number => cluster.clientPort(id);
          const tlsPortOf = (id: number): number => cluster.doorPort(id, "tls");
          const at = (id: number): string[] => ["--port", String(portOf(id))];
          const reply = async (options: Parameters<typeof RespClient.connect>[0], line: string) => {
            const client = await RespClient.connect(options);
            return textOf(await client.call(...line.split(" ")).finally(() => client.close()));
          };
          const first = { port: portOf(1) };
          await until(
            "the tenant exists",
            async () => (await reply(first, "TENANT SET orders")) === "OK",
          );
          const admin = await RespClient.connect(first);
          await taken(admin, "ACL", "SETUSER", "app", "on", ">secret", "tenant=orders");
          admin.close();

          const dryRun = await until("the split is possible", async () => {
            const result = await runPaxlock([...SPLIT, "--dry-run", "--force", ...at(1)]);
            return result.code === 0 ? result : null;
          });
          assert.is(
            dryRun.stdout,
            "The split is possible: nodes 4-6 with tenant orders would leave.\n",
          );
          assert.match(dryRun.stderr, /New cluster: +paxlock-split1.*Lost: +the connections/s);
          const declined = await answerOnTerminal([...SPLIT, ...at(1)], "n");
          assert.match(
            declined,
            /Plan:.*Split the cluster for good\?.*not confirmed.*EXIT_CODE="1"/s,
          );
          assert.match(await reply(first, "PAXOS.SPLIT"), "none");

          const split = await runPaxlock([...SPLIT, ...at(1)], { limitMs: 120_000 });
          assert.is(split.code, 0, split.stderr);
          const addresses = (ids: number[], port: typeof portOf): string =>
            ids.map((id) => `127.0.0.1:${port(id)}`).join();
          assert.match(split.stdout, `(TLS: ${addresses([4, 5, 6], tlsPortOf)})`);
          for (const [id, line, others] of [
            [1, "AUTH app secret", [4, 5, 6]],
            [1, "ACL SETUSER app on", [4, 5, 6]],
            [4, "GET key", [1, 2, 3]],
          ] as const) {
            const redirect = (options: Parameters<typeof reply>[0]): Promise<string> =>
              until(`${line} is redirected`, async () => {
                return (
                  /WRONGCLUSTER .*connect to ([\d.:,]+)/.exec(await reply(options, line))?.[1] ??
                  null
                );
              });
            assert.is(await redirect({ port: portOf(id) }), addresses([...others], portOf));
            assert.is(
              await redirect({ port: tlsPortOf(id), tls }),
              addresses([...others], tlsPortOf),
            );
          }

          const warns = async (id: number): Promise<boolean> =>
            (await runPaxlock(["status", ...at(id)])).stdout.includes("has no backup of its own");
          assert.equal([await warns(1), await warns(4)], [false, true]);
          await until("a backup ends the warning", async () => {
            await runPaxlock(["backup", join(scratch, "new.backup"), ...at(4)]);
            return (await warns(4)) ? null : true;
          });

          for (const id of IDS) await cluster.node(id).kill();
          await withPaxlock(
            { args: ["--bootstrap", "restore", "--cluster-id", "restored"] },
            async ({ port }) => {
              const options = ["--hold", "1ms", "--force-hold", "--port", String(port)];
              const file = join(scratch, "new.backup");
              const restore = await runPaxlock(["restore", file, "--drill", ...options]);
              assert.is(restore.code, 0, restore.stderr);
              assert.match(await reply({ port }, "SET key me NX"), addresses([1, 2, 3], portOf));
              assert.match(await reply({ port }, "TENANT LIST"), "orders");
              const status = await runPaxlock(["status", "--port", String(port)]);
              assert.is(status.code, 0, status.stdout + status.stderr);
            },
          );
        });
      });
    });
  },
  { timeoutMs: 240_000, needs: ["script", "openssl"] },
);
