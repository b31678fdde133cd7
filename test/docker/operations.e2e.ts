/**
 * Tests the configuration files in `docker/` with the real programs: HAProxy as a load balancer, and Prometheus alerts.
 */
// runner: release
// runner: timed (slow commits would raise an alert)
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { copyFile, readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { connect, type AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { FlakyNetwork } from "../support/flaky-proxy.ts";
import { haproxyVariables, withHaproxy } from "../support/haproxy.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { freePort } from "../support/ports.ts";
import { findProgram } from "../support/programs.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const folder = fileURLToPath(new URL("../../docker/", import.meta.url));

/** Runs clients that acquire, check and release a lock until `during` ends. Returns each client's number of cycles. */
async function work(port: number, during: () => Promise<void>): Promise<readonly number[]> {
  let over = false;
  const turns = Array.from({ length: 6 }, async (_, index) => {
    const client = new Redis({ port, maxRetriesPerRequest: 100, retryStrategy: () => 50 });
    client.on("error", () => undefined);
    let done = 0;
    for (; !over; done += 1) {
      const [key, owner] = [`lock-${index}`, `owner-${done}`];
      await client.set(key, owner, "PX", 60_000);
      assert.is(await client.get(key), owner);
      await client.del(key);
      await sleep(25);
    }
    client.disconnect();
    return done;
  });
  // A client that fails must not end the process, which would hide the cause.
  const settled = Promise.allSettled(turns);
  try {
    await during();
  } finally {
    over = true;
  }
  await settled;
  return Promise.all(turns);
}

/** Returns the names of the alerts whose condition is true for the current metrics. */
async function alerts(port: number): Promise<readonly string[]> {
  const answer = await fetch(`http://127.0.0.1:${port}/api/v1/alerts`);
  const { data } = (await answer.json()) as {
    readonly data: { readonly alerts: readonly { readonly labels: { alertname: string } }[] };
  };
  return [...new Set(data.alerts.map(({ labels }) => labels.alertname))].sort();
}

/** Opens persistent connections through HAProxy. Returns each with the port of the node that it reached. */
async function openSessions(port: number): Promise<readonly (readonly [number, RespClient])[]> {
  const sessions: (readonly [number, RespClient])[] = [];
  for (let index = 0; index < 12; index += 1) {
    const client = await RespClient.connect({ port });
    const said = String(await client.call("INFO", "server"));
    sessions.push([Number(/tcp_port:(\d+)/.exec(said)?.[1]), client]);
  }
  return sessions;
}

/** Runs a DNS server that resolves `names` to this machine, and returns NXDOMAIN for all others. */
async function withNameServer(
  names: ReadonlySet<string>,
  body: (port: number) => Promise<void>,
): Promise<void> {
  const server = createSocket("udp4");
  server.on("message", (query, { port }) => {
    // A query has a 12-byte header, the name as length-prefixed labels, and then the type and class.
    const end = query.indexOf(0, 12) + 5;
    const name = query.toString("latin1", 13, end - 5);
    const isAddress = query.readUInt16BE(end - 4) === 1;
    const answers = names.has(name) && isAddress ? 1 : 0;
    const flags = names.has(name) ? 0x8180 : 0x8183;
    const head = Buffer.from([0, 0, flags >> 8, flags & 255, 0, 1, 0, answers, 0, 0, 0, 0]);
    query.copy(head, 0, 0, 2);
    const address = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 127, 0, 0, 1];
    const answer = Buffer.from(answers === 1 ? address : []);
    server.send(Buffer.concat([head, query.subarray(12, end), answer]), port, "127.0.0.1");
  });
  server.bind(0, "127.0.0.1");
  await once(server, "listening");
  try {
    await body(server.address().port);
  } finally {
    server.close();
  }
}

suite(
  "docker/operations",
  (test) => {
    test("HAProxy moves clients off a killed, frozen or partitioned node, and keeps other connections", async () => {
      const network = new FlakyNetwork();
      await withPaxlockCluster({ doors: ["http"], network }, async (cluster) => {
        await withHaproxy(haproxyVariables(cluster), async (port, haproxy) => {
          const faults = [
            [1, async () => cluster.node(1).kill(), async () => cluster.node(1).restart()],
            [2, () => cluster.node(2).signal("SIGSTOP"), () => cluster.node(2).signal("SIGCONT")],
            [
              3,
              () => {
                network.isolate(3);
              },
              () => {
                network.healAll();
              },
            ],
          ] as const;
          const turns = await work(port, async () => {
            for (const [id, fail, repair] of faults) {
              const sessions = await openSessions(port);
              const others = sessions.filter(([node]) => node !== cluster.clientPort(id));
              assert.ok(others.length < sessions.length, `nobody is at node ${id}`);
              const seen = haproxy.stderr.length;
              const says = (what: string) => () =>
                haproxy.stderr.slice(seen).includes(`nodes/node${id} is ${what}`) || null;
              await fail();
              if (id === 1) for (const [, client] of await openSessions(port)) client.close();
              await haproxy.until(says("DOWN"));
              for (const [node, client] of sessions) {
                const reply = await client.call("PING").catch(() => "closed");
                assert.is(
                  reply,
                  node === cluster.clientPort(id) ? "closed" : "PONG",
                  haproxy.stderr,
                );
              }
              for (const [, client] of await openSessions(port)) client.close();
              await repair();
              await haproxy.until(says("UP"));
              await cluster.untilWell();
              for (const [, client] of sessions) client.close();
            }
          });
          for (const done of turns) assert.ok(done > 20, `only ${done} turns`);
        });
      });
    });

    test("HAProxy keeps connections open while no node is ready", async () => {
      let isReady = true;
      const requests: (string | undefined)[] = [];
      const checks = (path: string): number => requests.filter((url) => url === path).length;
      // Stands in for the client port and the HTTP port of all three nodes.
      const node = createServer(({ url }, response) => {
        requests.push(url);
        response.writeHead(url === "/readyz" && !isReady ? 503 : 200).end();
      }).listen(0, "127.0.0.1");
      node.keepAliveTimeout = 0;
      await once(node, "listening");
      const { port: nodePort } = node.address() as AddressInfo;
      const env = [1, 2, 3].flatMap((id): [string, string][] => [
        [`PAXLOCK_NODE${id}`, `127.0.0.1:${nodePort}`],
        [`PAXLOCK_HTTP${id}`, String(nodePort)],
      ]);
      try {
        await withHaproxy(Object.fromEntries(env), async (port, haproxy) => {
          const socket = connect(port, "127.0.0.1").on("error", () => undefined);
          socket.write("GET / HTTP/1.1\r\nHost: node\r\n\r\n");
          await once(socket, "data");
          isReady = false;
          // Two failed checks of a node would close its connections.
          await haproxy.until(() => checks("/livez") >= 2 * 3 || socket.closed || null);
          assert.not.ok(socket.closed, haproxy.stderr);
          assert.not.match(haproxy.stderr, /nodes\/node[1-3] is DOWN/);
          socket.destroy();
        });
      } finally {
        node.close();
      }
    });

    test("HAProxy starts without the name of a node, and finds the node once it has one", async () => {
      const servers = ["one", "two", "three"].map((name) =>
        createServer((_, answer) => answer.end(name)).listen(0, "127.0.0.1"),
      );
      const names = new Set(["node1", "node2"]);
      try {
        await withTemporaryDirectory(async (scratch) => {
          await withNameServer(names, async (dns) => {
            const env = Object.fromEntries(
              servers.flatMap((server, index) => {
                const { port } = server.address() as AddressInfo;
                const id = index + 1;
                return [
                  [`PAXLOCK_NODE${id}`, `node${id}:${port}`],
                  [`PAXLOCK_HTTP${id}`, String(port)],
                ];
              }),
            );
            const file = join(scratch, "haproxy.cfg");
            const text = await readFile(join(folder, "haproxy.cfg"), "utf8");
            // No other name server is asked.
            const own = text.replace("parse-resolv-conf", `nameserver own 127.0.0.1:${dns}`);
            assert.is.not(own, text);
            await writeFile(file, own);
            await withHaproxy(
              env,
              async (port) => {
                const untilFound = async (...expected: readonly string[]): Promise<void> => {
                  const found = new Set<string>();
                  while (found.size < expected.length) {
                    const options = {
                      headers: { connection: "close" },
                      // While no name resolves, HAProxy closes the connection immediately, and `fetch` may then hang.
                      signal: AbortSignal.timeout(1_000),
                    };
                    const url = `http://127.0.0.1:${port}`;
                    const answer = await fetch(url, options).catch(() => null);
                    if (answer !== null) found.add(await answer.text());
                    await sleep(20);
                  }
                  assert.equal([...found].sort(), expected);
                };
                await untilFound("one", "two");
                names.add("node3");
                await untilFound("one", "three", "two");
              },
              file,
            );
          });
        });
      } finally {
        for (const server of servers) server.close();
      }
    });

    test("no alert while all is well, and the right ones when a majority is down", async () => {
      // The data is kept in memory, because a busy machine's disk rightly triggers PaxlockSlowDisk.
      const parent = existsSync("/dev/shm") ? "/dev/shm" : undefined;
      await withPaxlockCluster({ doors: ["http"], parent }, async (cluster, scratch) => {
        const port = await freePort();
        const [config, password] = [join(scratch, "prometheus.yaml"), join(scratch, "password")];
        await copyFile(join(folder, "no-password"), password);
        const targets = cluster.ids.map((id) => `127.0.0.1:${cluster.doorPort(id, "http")}`);
        const text = (await readFile(join(folder, "prometheus.yaml"), "utf8"))
          .replace(/targets: .*/, `targets: ${JSON.stringify(targets)}`)
          .replaceAll(": 5s", ": 1s")
          .replace("alerts.yaml", join(folder, "alerts.yaml"))
          .replace("/run/secrets/password", password);
        await writeFile(config, text);
        const prometheus = new ManagedProcess({
          command: findProgram("prometheus") ?? "",
          args: [
            ...[`--config.file=${config}`, `--storage.tsdb.path=${join(scratch, "figures")}`],
            `--web.listen-address=127.0.0.1:${port}`,
          ],
        });
        try {
          const seen = async (): Promise<number> => {
            const url = `http://127.0.0.1:${port}/api/v1/query?query=count(paxlock_info)`;
            const answer = await fetch(url).catch(() => null);
            const match = /"value":\[[^,]*,"(\d+)"\]/.exec((await answer?.text()) ?? "");
            return Number(match?.[1] ?? 0);
          };
          while ((await seen()) < 3) await sleep(200);
          await sleep(5_000);
          assert.equal(await alerts(port), []);

          const client = await cluster.node(1).client();
          await writeFile(password, "secret\n");
          await client.call("ACL", "SETUSER", "default", ">secret");
          await sleep(3_000);
          assert.equal(await alerts(port), []);

          await client.call("TENANT", "SET", "orders", "LOCKS", 1);
          await client.call("ACL", "SETUSER", "ann", "on", ">x", "~*", "+@all", "tenant=orders");
          await client.call("AUTH", "ann", "x");
          await client.call("SET", "lock", "me", "NX", "PX", 600_000);
          while ((await alerts(port)).length === 0) await sleep(200);
          assert.equal(await alerts(port), ["PaxlockTenantNearLimit"]);

          await cluster.node(2).kill();
          await cluster.node(3).kill();
          const expected = [
            ...["PaxlockGroupWithoutLeader", "PaxlockNodeDown", "PaxlockPeerLinkDown"],
            "PaxlockTenantNearLimit",
          ];
          while ((await alerts(port)).length < expected.length) await sleep(200);
          assert.equal(await alerts(port), expected);
        } finally {
          await prometheus.end("SIGTERM");
        }
      });
    });
  },
  { timeoutMs: 120_000, needs: ["haproxy", "prometheus"] },
);
