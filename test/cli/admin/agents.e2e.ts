/** Tests the errors and warnings for a real agent that has one node and loses its login. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import type { FleetAgent } from "../../../src/commands/paxos/fleet.ts";
import { VERSION } from "../../../src/config/version.ts";
import { withAgent } from "../../support/agent-process.ts";
import { addManualTenant, TENANT_LOGIN } from "../../support/manual-tenant.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { runPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";
import { until } from "../../support/until.ts";

const { LOCK_USER: USER, LOCK_PASSWORD: PASSWORD } = TENANT_LOGIN;

suite("cli/agents", (test) => {
  test("the commands, the agent's HTTP port and the application all report its faults", () =>
    withPaxlockCluster({}, async (cluster, scratch) => {
      await addManualTenant(cluster);
      const [file, config] = [join(scratch, "password"), join(scratch, "agent.conf")];
      const address = `127.0.0.1:${await freePort()}`;
      writeFileSync(file, PASSWORD, { mode: 0o600 });
      writeFileSync(config, `user ${USER}\nrequirepass-file ${file}\nmetrics-address ${address}\n`);
      const at = (node: number, ...args: string[]) =>
        runPaxlock([...args, "--port", String(cluster.clientPort(node))]);
      const get = async (path: string): Promise<string> => {
        const response = await fetch(`http://${address}${path}`);
        return `${response.status} ${await response.text()}`;
      };
      const readiness = (text: string) =>
        until(text, async () => (await get("/readyz")).startsWith(text));

      await withAgent(
        {
          nodes: [cluster.clientPort(3)],
          args: ["--config", config],
        },
        async (agent) => {
          const { port } = agent;
          await readiness("200 ready");
          assert.match(await get("/"), /^404 /);
          await until(
            "the agent has reported",
            async () => (await cluster.status(3))?.agents?.oneNode?.count === 1,
          );
          const { user, version, node } = JSON.parse(
            (await at(1, "agents", "--json")).stdout,
          ) as FleetAgent;
          assert.equal([user, version, node], [USER, VERSION, 3]);
          const stranded = `1 agent would be left without a usable node: ${USER} on `;
          assert.match((await at(1, "member", "remove", "3", "--dry-run")).stderr, stranded);

          await (await cluster.node(3).client()).call("ACL", "SETUSER", USER, "resetpass", ">new");
          await readiness("503 WRONGPASS");
          assert.is(await get("/livez"), "200 alive\n");
          assert.match(await get("/metrics"), /^paxlock_agent_ready 0$/m);
          assert.match((await at(1, "agents")).stdout, /cannot log in.*WRONGPASS/);
          const redis = new Redis({ port }).on("error", () => undefined);
          try {
            assert.match(await redis.ping().catch(String), "WRONGPASS");
            writeFileSync(file, "new");
            await until(
              "the same client works again",
              async () => (await redis.ping().catch(String)) === "PONG",
            );
          } finally {
            redis.disconnect();
          }

          const { code, stderr } = await at(3, "status", "--before-stop");
          assert.is(code, 0);
          assert.match(stderr, stranded);

          await until(
            "the agent has reported its new password",
            async () => (await cluster.status(3))?.agents?.failedLogin === undefined,
          );
          await agent.end("SIGKILL");
          await until(
            "the agent has vanished",
            async () => (await cluster.status(3))?.agents?.vanished === 1,
          );
          assert.match((await at(1, "agents")).stdout, /vanished .*it has crashed/);
          assert.match(
            (await at(1, "status")).stdout,
            `1 agent vanished in the last minutes: ${USER} on `,
          );
        },
      );
    }));
});
