/** Tests the nodes' reports about their agents, in virtual time. */
import * as assert from "uvu/assert";
import { AGENTS } from "../../src/admin/agents.ts";
import { viewCluster, type ClusterView } from "../../src/commands/paxos/cluster-view.ts";
import {
  fleetOf,
  passwordUse,
  strandingWarnings,
  vanishedWarnings,
  type Fleet,
} from "../../src/commands/paxos/fleet.ts";
import { isErrorReply } from "../../src/resp/reply-parser.ts";
import type { AppConnection, Result } from "../sim/agents/connection.ts";
import { suite } from "../support/suite.ts";
import { NODES, SimFleet } from "./sim-fleet.ts";

const BILLING = { user: "billing", password: "old" };

class Scene extends SimFleet {
  readonly admin: AppConnection = this.startAgent("admin").connect();

  constructor() {
    super();
    this.call(this.admin, "TENANT SET billing");
    this.call(this.admin, "ACL SETUSER billing on >old ~* &* +@all tenant=billing");
  }

  replies(): Map<number, Result> {
    this.pass(3_000);
    return new Map(
      NODES.map((node) => [node, this.call(this.admin, `PAXOS.STATUS AGENTS ${node}`)[0]]),
    );
  }

  /** Leaves out the administrator's agent. */
  fleet(): Fleet {
    const fleet = fleetOf(this.replies());
    return { ...fleet, agents: fleet.agents.filter(({ host }) => host !== "admin") };
  }

  view(): ClusterView {
    this.pass(1_500);
    return viewCluster(
      this.core(1).status(),
      NODES.map((node) => this.core(node).status()),
    );
  }
}

const codeOf = (result: Result): unknown =>
  result !== undefined && isErrorReply(result) ? result.text.split(" ")[0] : result;

suite("agent/fleet", (test) => {
  test("a frozen agent is listed as vanished for some minutes, and a stopped or reconnected one is not", () => {
    const scene = new Scene();
    const [frozen, stopped] = ["frozen", "stopped"].map((name) =>
      scene.startAgent(name, NODES, BILLING),
    );
    scene.startAgent("stranger", NODES, { user: "billing", password: "wrong" }).freeze(400_000);
    scene.pass(2_000);
    for (const node of NODES) {
      scene.inject("reset-links", node, 0);
      scene.pass(3_000);
    }
    stopped?.stop();
    frozen?.freeze(400_000);
    const vanished = (): string[] => vanishedWarnings(scene.fleet());
    assert.equal(vanished(), []);
    // The node closes a silent link after a minute.
    for (const ms of [15_000, 60_000]) {
      scene.pass(ms);
      assert.match(vanished().join(), /^1 agent vanished in the last minutes: billing on frozen /);
    }
    scene.pass(220_000);
    assert.equal(vanished(), []);
  });

  test("the agents that still have an old password are named", () => {
    const scene = new Scene();
    const agents = ["web-1", "web-2"].map((name) => scene.startAgent(name, NODES, BILLING));
    scene.call(scene.admin, "ACL SETUSER billing >new");
    const obstacles = agents.map((agent) => {
      agent.login = { ...BILLING, password: "new" };
      return passwordUse(scene.fleet(), "billing", 1).obstacle?.replace(/ \(.*/, "");
    });
    assert.equal(obstacles, ["1 agent would lose the login: billing on web-2", undefined]);
  });

  test("an application's own old password is noticed, also while it is idle after a switch or has disconnected", () => {
    const scene = new Scene();
    const agent = scene.startAgent("web-1");
    const logIn = (password: string): AppConnection => {
      const connection = agent.connect();
      assert.equal(scene.call(connection, `AUTH billing ${password}`), ["OK"]);
      scene.pass(100);
      return connection;
    };
    const isBlocked = (): boolean => {
      const { obstacle, warnings } = passwordUse(scene.fleet(), "billing", 1);
      assert.equal(warnings, []);
      return obstacle?.startsWith("1 agent would lose the login: billing on web-1") === true;
    };
    scene.call(scene.admin, "ACL SETUSER billing >new");
    const [first, old] = [logIn("new"), logIn("old"), logIn("new")];
    assert.is(isBlocked(), true);
    for (const node of NODES) {
      scene.inject("reset-links", node, 0);
      assert.is(isBlocked(), true);
    }
    old.close();
    assert.is(isBlocked(), false);

    first.close();
    logIn("old").close();
    assert.is(isBlocked(), true);
    logIn("new").close();
    assert.is(isBlocked(), false);
  });

  test("one node lists an agent, also after a switch, until the agent stops", () => {
    const scene = new Scene();
    const agent = scene.startAgent("web-1", NODES, BILLING);
    scene.call(agent.connect(), "SUBSCRIBE news");
    const listed = (): unknown[] =>
      [...scene.replies().values()]
        .flatMap((reply) => AGENTS.decode(reply) ?? [])
        .filter(({ host }) => host === "web-1")
        .map((one) => [
          one.user,
          one.login,
          one.version,
          one.connections,
          one.usableNodes,
          one.node,
        ]);
    const { node } = agent;
    assert.equal(listed(), [["billing", "ok", "1.2.3", 1, NODES, node]]);
    scene.inject("cut-from-agents", node, 1_000);
    assert.equal(listed(), [["billing", "ok", "1.2.3", 1, NODES, agent.node]]);
    assert.is.not(agent.node, node);
    assert.match(scene.fleet().agents[0]?.problem ?? "", `left ${node}: it did not respond`);
    assert.equal(scene.view().warnings, []);
    agent.stop();
    assert.equal(listed(), []);
  });

  test("a revoked password is a warning before any connection fails, until the agent has the new one", () => {
    const scene = new Scene();
    const agent = scene.startAgent("web-1", NODES, BILLING);
    assert.equal(scene.view().warnings, []);
    scene.call(scene.admin, "ACL SETUSER billing resetpass >new");
    const { warnings, problems } = scene.view();
    assert.equal(warnings, [
      "1 agent cannot log in: billing on web-1 (127.0.0.1); see paxlock agents",
    ]);
    assert.equal(problems, []);
    scene.call(agent.connect(), "PING");
    agent.login = { ...BILLING, password: "new" };
    assert.equal(scene.view().warnings, []);
  });

  test("after a failed login, every command gets the error and none runs, until the connection closes", () => {
    const scene = new Scene();
    const agent = scene.startAgent("web-1", NODES, { ...BILLING, password: "wrong" });
    const connection = agent.connect();
    for (const commands of [
      ["HELLO 3", "SET k v"],
      ["RESET", "AUTH default x", "SUBSCRIBE c", "SET k v"],
    ])
      assert.equal(
        scene.call(connection, ...commands).map(codeOf),
        commands.map(() => "WRONGPASS"),
      );
    agent.login = BILLING;
    scene.pass(1_500);
    assert.ok(connection.isClosed);
    assert.equal(
      [scene.admin, agent.connect()].flatMap((one) => scene.call(one, "GET k")),
      [null, null],
    );
  });

  test("a connection whose commands were refused does not continue on another node", () => {
    const scene = new Scene();
    const agent = scene.startAgent("web-1", NODES, { ...BILLING, password: "wrong" });
    const connection = agent.connect();
    scene.call(connection, "MULTI");
    agent.login = BILLING;
    scene.inject("kill", agent.node, 0);
    assert.equal(scene.call(connection, "SET k v"), [undefined]);
  });

  test("an agent is stranded only if all its usable nodes leave, and it delays no stop", () => {
    const scene = new Scene();
    scene.startAgent("one", [3, 8], BILLING);
    scene.startAgent("two", [2, 3], BILLING);
    const fleet = scene.fleet();
    assert.equal(
      fleet.agents.map(({ host, faults }) => [host, faults]),
      [
        ["one", ["oneNode"]],
        ["two", []],
      ],
    );
    assert.equal(strandingWarnings(fleet, [1, 2]), []);
    assert.equal(strandingWarnings(fleet, [3]), [
      "1 agent would be left without a usable node: billing on one (127.0.0.1)",
    ]);
    assert.match(strandingWarnings(fleet, [2, 3]).join(), /^2 agents would be left/);
    assert.match(scene.view().warnings.join(), /^1 agent can use only one node: billing on one /);
    assert.equal(
      scene.call(scene.startAgent("operator", [3]).connect(), "PAXOS.STATUS BEFORE-STOP"),
      ["OK"],
    );
  });

  test("the agents of a node that does not reply are reported as unknown", () => {
    const fleet = fleetOf(new Map([[2, null]]));
    assert.match(strandingWarnings(fleet, [2]).join(), /^the agents of node 2 are unknown/);
  });

  test("names are short and printable, and a tenant cannot list agents", () => {
    const scene = new Scene();
    scene.startAgent("\u001b[2J\n".repeat(99), NODES, { user: "\r".repeat(999), password: "x" });
    assert.equal(
      scene.fleet().agents.map(({ host, user }) => [host, user]),
      [["?[2J?".repeat(13).slice(0, 64), "?".repeat(64)]],
    );
    const tenant = scene.startAgent("web-1", NODES, BILLING).connect();
    assert.equal(scene.call(tenant, "PAXOS.STATUS AGENTS").map(codeOf), ["NOPERM"]);
  });

  test("INFO counts idle links among the clients", () => {
    const scene = new Scene();
    scene.startAgent("web-1");
    assert.match(
      scene.call(scene.admin, "INFO clients")[0] as string,
      /connected_clients:3\r[^]*agent_links:2\r/,
    );
  });
});
