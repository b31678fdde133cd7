/** A cluster in virtual time whose nodes have Sentinel ports, and front ends that the test controls. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { OK } from "../../../src/base/reply.ts";
import { isCutOff, isReady } from "../../../src/commands/readiness.ts";
import type { ServerPort } from "../../../src/commands/server-port.ts";
import type { GroupStatistics } from "../../../src/commands/statistics.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import { ClientNodes } from "../../../src/server/discovery/client-nodes.ts";
import { ClusterWorld, type ClusterOptions } from "../../replica/cluster-world.ts";
import type { SentinelPort } from "../../sim/checkers/sentinel.ts";

const ELECTION_TICKS = 12;

interface ServingNode {
  readonly nodes: ClientNodes;
  /** The messages of `+switch-master`. */
  readonly switches: string[];
  /** The master of a client that, like Jedis, asked once when the node started and then subscribed. */
  followed: NodeId;
  isReady: boolean;
  runsRequests: boolean;
  owesReplies: boolean;
}

/** The parts of a server that decide whether it is ready. */
function readinessOf(core: NodeCore): ServerPort {
  const groupStatistics = (): Partial<GroupStatistics>[] => {
    const failed = core.outages.failedGroups();
    return core.groups.map(({ id, summary: { leader, leaderless } }) => ({
      ...{ group: id, leader, leaderless },
      isDownEverywhere: failed.has(id),
    }));
  };
  let hasFoundLeaders = false;
  return {
    groupStatistics,
    hasFoundLeaders: () =>
      (hasFoundLeaders ||= groupStatistics().every(
        (one) => one.leader !== 0 || one.isDownEverywhere,
      )),
    isEvacuated: () => core.clients.state === "evacuated",
    unreadiness: () => core.health.unreadiness,
    usersState: () => "confirmed",
  } as unknown as ServerPort;
}

export class SentinelScene {
  readonly world: ClusterWorld;
  readonly #serving = new Map<NodeId, ServingNode>();

  /** Node 2 becomes the master, and `leader` then gets the leadership. */
  constructor(leader: NodeId, options: ClusterOptions = {}) {
    this.world = ClusterWorld.ready({ groups: 1, ...options });
    const prefer = (...args: readonly string[]): void =>
      assert.equal(this.world.answered(this.world.leader(0).admin("PAXOS.PREFER", ...args)), OK);
    prefer("NODE", "2");
    for (const { id } of this.world.nodes) this.#serve(id);
    this.world.pass(100);
    prefer("NONE");
    this.handOver(leader);
  }

  at(id: NodeId): ServingNode {
    return present(this.#serving.get(id), "the node serves clients");
  }

  restart(id: NodeId): void {
    this.world.node(id).start();
    this.#serve(id);
  }

  /** Begins a graceful stop. */
  stop(id: NodeId): void {
    const node = this.world.node(id);
    node.core.clients.stop(() => node.core.stop(() => node.kill()));
  }

  handOver(to: NodeId): void {
    const { world } = this;
    world.answered(world.leader(0).admin("PAXOS.HANDOVER", "0", String(to)));
    world.until(`node ${to} leads`, () => world.node(to).leads(0));
    world.pass(20);
  }

  /** The master that a node would report now, or 0. */
  masterAt(id: NodeId): NodeId {
    return this.at(id).nodes.master("")?.node ?? 0;
  }

  /** Returns the master that a client receives, or 0. Time passes while the lookup waits. */
  lookUp(id: NodeId): NodeId {
    let master = -1;
    this.at(id).nodes.lookUp("", () => (master = this.masterAt(id)));
    this.world.until("the lookup ends", () => master !== -1, 250);
    return master;
  }

  /** Checks that, a while later, the nodes have announced exactly these masters after node 2, and report the last. */
  expectMasters(ids: readonly NodeId[], ...masters: readonly NodeId[]): void {
    this.world.pass(12_000);
    const switches = masters.map((to, index) => `host 700${masters[index - 1] ?? 2} host 700${to}`);
    for (const id of ids) {
      assert.equal(this.at(id).switches, switches);
      assert.is(this.lookUp(id), masters.at(-1) ?? 2);
    }
  }

  /** The input of the Sentinel checker. A frozen node must be left out by the caller. */
  port(id: NodeId): SentinelPort {
    const { core } = this.world.node(id);
    const [named, appointed] = [this.masterAt(id), core.master.node];
    const isUnmet = named === 0 && appointed !== 0 && !core.outbound.isConnected(appointed);
    return {
      node: id,
      isReady: core.clients.state === "ready",
      named: isUnmet && this.world.node(appointed).isUp ? null : named,
      announced: this.at(id).followed,
    };
  }

  #serve(id: NodeId): void {
    const { core } = this.world.node(id);
    const node: ServingNode = {
      ...{ nodes: new ClientNodes(core), switches: [], followed: 0 },
      ...{ isReady: true, runsRequests: true, owesReplies: false },
    };
    this.#serving.set(id, node);
    const server = readinessOf(core);
    node.nodes.watchMaster({
      announce: (addresses, sessions) => {
        if (sessions === undefined) node.switches.push(addresses);
        node.followed = Number(addresses.split(" ")[3]) - 7000;
      },
      isCutOff: () => isCutOff(server),
    });
    // A node that has just started knows no master.
    node.nodes.awaitMaster({ session: {}, isSubscribed: true, lifecycle: { isClosed: false } });
    core.clients.start({
      isReady: () => node.isReady && isReady(server),
      evacuate: () => (node.runsRequests = false),
      finishEvacuation: () => !node.owesReplies,
      resume: () => (node.runsRequests = true),
    });
    core.master.start(ELECTION_TICKS);
  }
}
