/** Generates a client from `/openapi.json` with oazapfts, type-checks a program that uses it, and runs the program. */
// runner: release
import { spawnSync } from "node:child_process";
import { symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const MODULES = fileURLToPath(new URL("../../node_modules", import.meta.url));

/** Users' programs depend on these names. */
const OPERATIONS =
  `acquireLock breakLock cancelTicket checkLiveness checkReadiness findLock getActivity getCluster
  getClusterTrends getCurrentUser getHistory getLayout getLock getLockContention getLockOptions getLockStatistics getMetrics
  getTenantTrends getTenantUsage getTicket listAgents listHottestLocks listLocks listTenants releaseLock
  renewLock revokeLock setLockOptions`.split(/\s+/);

const PROGRAM = `
import assert from "node:assert/strict";
import { ok } from "@oazapfts/runtime";
import * as api from "./paxlock.ts";

api.defaults.baseUrl = process.argv[2];
assert.equal((await api.listLocks()).status, 401);
api.defaults.headers = { authorization: "Bearer secret" };

const key = "invoices/ü 42?";
const request: api.AcquireRequest = { owner: "first", ttlMs: 600_000 };
const granted = await api.acquireLock(key, request);
assert(granted.status === 200);
const { token }: api.Grant = granted.data;
assert.equal((await ok(api.renewLock(key, { ...request, token }))).token, token);

const second = { ...request, owner: "second" };
const refused = await api.acquireLock(key, second);
assert(refused.status === 409);
const problem: api.Problem = refused.data;
assert.equal(problem.title, "HELD");
// @ts-expect-error The generated types know the modes.
assert.equal((await api.acquireLock(key, { ...second, mode: "mine" })).status, 400);

const queued = await api.acquireLock(key, second, { prefer: "respond-async" });
assert(queued.status === 202);
await ok(api.revokeLock(key, { reason: "deploy" }));
const lock: api.Lock = await ok(api.getLock(key));
const waiters: api.Waiter[] = lock.queue;
assert.deepEqual([waiters[0].owner, lock.revoke?.reason, lock.lastBreak], ["second", "deploy", null]);

await ok(api.releaseLock(key, "first", { token }));
const ticket: api.Ticket = await ok(api.getTicket(queued.data.ticket));
assert(BigInt(ticket.token ?? 0) > BigInt(token));
assert.equal((await ok(api.listLocks({ owner: "second" }))).locks[0].key, key);
assert.equal((await ok(api.breakLock(key))).holders, 1);
const cluster: api.ClusterStatus = await ok(api.getCluster());
assert.equal(cluster.nodes[0].state, "up");
console.log(Object.entries(api).flatMap(([name, value]) => (typeof value === "function" ? [name] : [])).join());
`;

suite(
  "http/generated-client",
  (test) => {
    test("a generated client has named operations and types, and acquires, awaits and releases a lock", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const origin = `http://127.0.0.1:${port}`;
        const document = await (await fetch(`${origin}/openapi.json`)).text();
        const { paths } = JSON.parse(document) as { readonly paths: object };
        assert.not.match(JSON.stringify(paths), '"properties"', "an object schema has no name");
        await (await paxlock.client()).call("ACL", "SETUSER", "default", ">secret");

        await withTemporaryDirectory(async (cwd) => {
          const node = (line: string): string => {
            const { status, stdout, stderr } = spawnSync(process.execPath, line.split(" "), {
              cwd,
              encoding: "utf8",
              timeout: 120_000,
            });
            assert.is(status, 0, stdout + stderr);
            return stdout.trim();
          };
          symlinkSync(MODULES, join(cwd, "node_modules"));
          writeFileSync(join(cwd, "package.json"), '{ "type": "module" }');
          writeFileSync(join(cwd, "openapi.json"), document);
          writeFileSync(join(cwd, "program.ts"), PROGRAM);
          node("node_modules/.bin/oazapfts openapi.json paxlock.ts");
          node(
            "node_modules/typescript7/bin/tsc program.ts --noEmit --strict --skipLibCheck --module preserve " +
              "--target es2022 --types node --allowImportingTsExtensions",
          );
          assert.equal(node(`--import tsx program.ts ${origin}`).split(","), OPERATIONS);
        });
      });
    });
  },
  { timeoutMs: 180_000 },
);
