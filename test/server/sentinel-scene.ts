/** A cluster in virtual time whose nodes have Sentinel ports, and front ends that the test controls. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { NodeId } from "../../src/base/ids.ts";
import { OK } from "../../src/base/reply.ts";
import { ClientNodes } from "../../src/server/client-nodes.ts";
import { ClusterWorld, type ClusterOptions } from "../replica/cluster-world.ts";

const ELECTION_TICKS = 12;

interface ServingNode {
  readonly nodes: ClientNodes;
  /** The messages of `+switch-master`. */
  readonly switches: string[];
  isReady: boolean;
  runsRequests: boolean;
  owesReplies: boolean;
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
    // With an older release in the cluster, the first master is the leader.
    if (options.featureLevels !== undefined) this.handOver(2);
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

  #serve(id: NodeId): void {
    const { core } = this.world.node(id);
    const node: ServingNode = {
      ...{ nodes: new ClientNodes(core), switches: [] },
      ...{ isReady: true, runsRequests: true, owesReplies: false },
    };
    this.#serving.set(id, node);
    node.nodes.watchMaster((addresses) => node.switches.push(addresses));
    core.clients.start({
      isReady: () => node.isReady && !core.group(0).summary.leaderless,
      evacuate: () => (node.runsRequests = false),
      finishEvacuation: () => !node.owesReplies,
      resume: () => (node.runsRequests = true),
    });
    core.master.start(ELECTION_TICKS);
  }
}
