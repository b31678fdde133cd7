/** All nodes restart while DNS cannot lead to them. */
import { readFileSync } from "node:fs";
import type { LookupFunction } from "node:net";
import { checkServerIdentity, type ConnectionOptions } from "node:tls";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { agentConnector } from "../../src/client/index.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { Authority } from "../transport/certificates.ts";

const HOST = "nodes.test";

suite(
  "agent/stale-dns",
  (test) => {
    test("the connector reaches restarted nodes at the IP addresses that their peers announce, and verifies the name", () =>
      withTemporaryDirectory(async (directory) => {
        const authority = await Authority.create(directory, "ours");
        const files = await authority.sign("server", { names: `DNS:${HOST},IP:127.0.0.1` });
        const args = ["--announce-host", HOST];
        await withPaxlockCluster({ tls: files, args }, async (cluster) => {
          let isStale = false;
          // The nodes listen only on 127.0.0.1.
          const lookup: LookupFunction = (_name, _options, done) =>
            process.nextTick(done, null, [
              { address: isStale ? "127.0.0.2" : "127.0.0.1", family: 4 },
            ]);
          const verified: string[] = [];
          const [ca, cert, key] = [files.ca, files.cert, files.key].map((path) =>
            readFileSync(path),
          );
          const tls: ConnectionOptions = {
            ...{ ca, cert, key, lookup },
            checkServerIdentity: (name, shown) => (
              verified.push(name),
              checkServerIdentity(name, shown)
            ),
          };
          const addresses = cluster.ids.map((id) => `${HOST}:${cluster.clientPort(id)}`);
          const Connector = agentConnector(addresses, { followNodes: true });
          const client = new Redis({ Connector, tls, retryStrategy: null });
          try {
            assert.is(await client.incr("count"), 1);
            await until("the connector has three links", () => verified.length >= 3);
            isStale = true;
            for (const id of cluster.ids) {
              const links = verified.length;
              await cluster.node(id).restart();
              await cluster.untilWell();
              await until(`the connector has reached node ${id}`, () => verified.length > links);
              assert.is(await client.incr("count"), 1 + id);
            }
            assert.equal([...new Set(verified)], [HOST]);
          } finally {
            client.disconnect();
          }
        });
      }));
  },
  { timeoutMs: 120_000 },
);
