/** Connections that end while they wait, with real agents and nodes in virtual time. */
import * as assert from "uvu/assert";
import type { AppConnection, Result } from "../../sim/agents/connection.ts";
import { suite } from "../../support/suite.ts";
import { NODES, SimFleet } from "../../agent/sim-fleet.ts";

/** Each wait, the command that ends it, and a command whose reply shows that nothing is left behind. */
const WAITS = [
  { wait: "BLPOP jobs 0", wake: "RPUSH jobs x y", check: "LRANGE jobs 0 -1", left: ["x", "y"] },
  { wait: "BRPOP jobs 0", wake: "RPUSH jobs x y", check: "LRANGE jobs 0 -1", left: ["x", "y"] },
  { wait: "BZPOPMIN set 0", wake: "ZADD set 7 x", check: "ZSCORE set x", left: "7" },
  { wait: "LOCK.ACQUIRE k me 600000 WAIT 600000", wake: "DEL k", check: "GET k", left: null },
] as const;

function start(groups = 1) {
  const fleet = new SimFleet("ended", { isUpgraded: true, shape: { groups, moves: false } });
  const agent = fleet.startAgent("agent");
  const other = NODES.find((node) => node !== agent.node) ?? 0;
  const admin = (command: string): Result => {
    const connection = fleet.connect(other);
    const result = fleet.call(connection, "SELECT 3", command)[1];
    connection.close();
    return result;
  };
  const connection = agent.connect();
  fleet.call(connection, "SELECT 3");
  admin("SET k holder");
  return { fleet, agent, admin, connection };
}

/** Returns the list to which the result will be added. */
function send(fleet: SimFleet, connection: AppConnection, command: string): Result[] {
  const results: Result[] = [];
  connection.send([command.split(" ")], (given) => results.push(...given));
  fleet.pass(500);
  return results;
}

suite("the waits of ended connections", (test) => {
  test("a result that an outage of the network has swallowed is undone", () => {
    for (const [index, { wait, wake, check, left }] of WAITS.entries()) {
      const { fleet, agent, admin, connection } = start(1 + (index % 2));
      const results = send(fleet, connection, wait);
      for (const node of NODES) fleet.wires.cut(node, ["down"], 13_000);
      admin(wake);
      fleet.pass(20_000);

      assert.equal(results, [undefined], wait);
      assert.equal(fleet.call(agent.connect(), "SELECT 3", check)[1], left, wait);
    }
  });

  test("a wait ends although the next node refuses its login", () => {
    for (const { wait, wake, check, left } of WAITS) {
      const { fleet, agent, admin, connection } = start();
      admin("ACL SETUSER app on >old ~* +@all");
      fleet.call(connection, "AUTH app old");
      const results = send(fleet, connection, wait);
      admin("ACL SETUSER app resetpass >new");
      fleet.inject("power-loss", agent.node, 20_000);
      fleet.pass(2_500);
      admin(wake);

      assert.equal([results, admin(check)], [[undefined], left], wait);
    }
  });

  test("a wait ends if its application gives up while its node is frozen", () => {
    for (const { wait, wake, check, left } of WAITS) {
      const { fleet, agent, admin, connection } = start();
      send(fleet, connection, wait);
      fleet.inject("freeze", agent.node, 20_000);
      connection.giveUp();
      fleet.pass(2_500);
      admin(wake);

      assert.equal(admin(check), left, wait);
    }
  });

  test("[S9] a delivered grant stays when a later wait of its connection is cancelled", () => {
    const { fleet, agent, admin, connection } = start();
    fleet.call(connection, "LOCK.ACQUIRE mine me 600000");
    send(fleet, connection, "LOCK.WATCH mine 999999 WAIT 600000");
    fleet.inject("freeze", agent.node, 4_000);
    connection.giveUp();
    fleet.pass(15_000);

    assert.is(admin("GET mine"), "me");
  });

  test("a waiter whose grant has ended before its node learnt of it keeps waiting", () => {
    const { fleet, admin } = start();
    const { leader } = fleet.core(1).group(0).summary;
    const follower = NODES.find((node) => node !== leader) ?? 0;
    const connection = fleet.startAgent("waiter", [follower]).connect();
    fleet.call(connection, "SELECT 3");
    const results = send(fleet, connection, "LOCK.ACQUIRE k me 50 WAIT 60000");
    const direct = fleet.connect(leader);
    fleet.inject("freeze", follower, 800);
    fleet.call(direct, "SELECT 3", "DEL k", "LOCK.ACQUIRE k next 60000 WAIT 500");
    fleet.pass(3_000);
    assert.equal(results, []);

    admin("DEL k");
    fleet.pass(100);
    assert.ok(Array.isArray(results[0]), JSON.stringify(results));
  });
});
