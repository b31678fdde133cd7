/**
 * The nodes of a lost cluster come back after it has been restored, and clients use them. A node of the new cluster has
 * taken over the address of old node 1.
 *
 * Old nodes that cannot reach that address cannot know that they were replaced, so they get no links.
 */
import type { SimNode } from "../sim-node.ts";
import type { SimCluster } from "./sim-cluster.ts";

const TAKEN_ID = 1;
const SAMPLE_MS = 2;

/** Long enough for an election and some grants. */
const RETURN_MS = 700;

export class OldCluster {
  readonly #cluster: SimCluster;
  #isOver = false;

  constructor(cluster: SimCluster, successor: SimCluster) {
    this.#cluster = cluster;
    const { network, events } = cluster;
    const heir = successor.nodes.find(({ id }) => id === TAKEN_ID);
    const canTell = (): boolean =>
      heir?.process?.running === true && heir.core?.replica.group(0).restoreStage === "finished";
    network.heal();
    network.successor = { network: successor.network, id: TAKEN_ID };
    for (const node of cluster.nodes.filter(({ id }) => id !== TAKEN_ID)) {
      let isReachable = false;
      const sample = (): void => {
        isReachable &&= canTell();
        if (!this.#isOver) events.in(SAMPLE_MS * 1000, sample);
      };
      node.isRevived = true;
      node.disk.readErrors = 0;
      node.mount(node.disk, {
        ...{ kind: "replaced", peers: [], waitMs: 0, stopped: () => undefined, passed: () => true },
        started: () => {
          isReachable = canTell() && network.handshakeOf(node.id)?.peers.has(TAKEN_ID) === true;
        },
        // Allowed by backup.md: "An old node stops when it finds the new cluster at the address of a member that the
        // copy lists."
        mayLink: () => isReachable,
      });
      cluster.boot(node);
      sample();
    }
    events.in(RETURN_MS * 1000, () => {
      this.#isOver = true;
      for (const node of cluster.nodes) {
        node.isRevived = false;
        node.kill();
      }
    });
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  get servers(): readonly SimNode[] {
    return this.#isOver ? [] : this.#cluster.nodes.filter(({ up }) => up);
  }
}
