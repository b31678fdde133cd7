/** Makes the nodes that the agents use fail. */
import { unreachable } from "../../../src/base/assert.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { WAIT_SWITCH_GRACE_MS } from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { SimCluster } from "../disaster/sim-cluster.ts";
import type { SimProcess } from "../host/process.ts";
import type { FrontEnd } from "../real-clients/front-end.ts";
import type { SimNode } from "../sim-node.ts";
import type { ChaosFault } from "./scenario.ts";
import type { Wires } from "./wires.ts";

export interface FaultParts {
  readonly cluster: SimCluster;
  readonly wires: Wires;
  readonly frontEnds: ReadonlyMap<NodeId, FrontEnd>;
  readonly agents: readonly SimProcess[];
  readonly random: Prng;
}

const BOTH = ["up", "down"] as const;

/** The faults after which the other nodes may have to wait for an election timeout. */
export const SILENT_FAULTS: ReadonlySet<ChaosFault> = new Set([
  ...(["kill", "power-loss", "freeze", "isolate", "cut-from-peers"] as const),
]);

export function inject(parts: FaultParts, fault: ChaosFault, node: SimNode, forMs: number): void {
  const { cluster, wires, random } = parts;
  switch (fault) {
    case "kill":
      return node.kill();
    case "power-loss":
      wires.cut(node.id, BOTH, forMs);
      return cluster.injector.keepDown(node, forMs);
    case "freeze":
      return node.process?.pause(forMs * 1000);
    case "isolate":
      // The node can submit its old commands before it learns that their streams have left.
      wires.cut(node.id, BOTH, forMs + random.pick([0, 300]));
      return cutFromPeers(cluster, node, forMs);
    case "cut-from-peers":
      return cutFromPeers(cluster, node, forMs);
    case "cut-from-agents":
      return wires.cut(node.id, BOTH, forMs);
    case "late-input":
      return wires.cut(node.id, ["up"], forMs);
    case "lost-output":
      return wires.cut(node.id, ["down"], forMs);
    case "reset-links":
      wires.cut(node.id, ["up"], random.pick([0, forMs]));
      return void cluster.events.in(random.below(30_000), () => wires.reset(node.id));
    case "restart":
      return parts.frontEnds.get(node.id)?.stopGracefully();
    case "clock-jump":
      return node.clock.jump(random.pick([-1, 1]) * random.pick([5_000, 60_000, 3_600_000]));
    case "agent-pause":
      return random.pick(parts.agents).pause(forMs * 1000);
    case "late-resend":
      // The node misses the ends of its waits, loses their streams, and undoes them at about the time of the resend.
      cutFromPeers(cluster, node, 150);
      return void cluster.events.in(140_000, () => {
        for (const agent of parts.agents)
          agent.pause((WAIT_SWITCH_GRACE_MS + random.between(-200, 800)) * 1000);
        wires.reset(node.id);
      });
    default:
      unreachable(fault);
  }
}

function cutFromPeers({ nodes, network, events }: SimCluster, node: SimNode, forMs: number): void {
  for (const { id } of nodes.filter((other) => other !== node)) {
    network.cut(id, node.id);
    network.cut(node.id, id);
    events.in(forMs * 1000, () => {
      network.join(id, node.id);
      network.join(node.id, id);
    });
  }
}
