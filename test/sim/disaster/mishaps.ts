/**
 * An operator who mistreats single nodes, one after the other: reverts a disk to a snapshot, starts a node on an empty
 * disk, and keeps restarting a removed node. Each mistake comes with the partition in which it would do the most harm.
 * After a verdict (a permanent rejection, which the node stores) the operator tries again, and sometimes deletes the
 * verdict first.
 *
 * A node cannot detect its wrong disk if no reachable node that it knows of has seen the right one. Its links to nodes that
 * have not seen it are then prevented. Any other link is allowed, so that the checkers can show the damage, and fails the
 * run.
 */
import type { NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { Violation } from "../checkers/checker.ts";
import type { SimDisk } from "../host/disk.ts";
import { Operator } from "../operator.ts";
import type { SimNode, WrongDisk } from "../sim-node.ts";
import { addressOf } from "../sim-node.ts";
import { NONE } from "../trace.ts";
import type { Disaster } from "./disaster.ts";
import type { SimCluster } from "./sim-cluster.ts";

/** A step yields the time until the next one, in milliseconds. */
type Steps = Generator<number, void>;

/** Long enough for a majority with the wrong disk to elect a leader and grant locks. */
const EXPOSURE_MS = 800;
const POLL_MS = 20;
/** How often to check whether the peers that know the node's real disk are reachable. */
const SAMPLE_MS = 2;

export class Mishaps implements Disaster {
  readonly cluster: SimCluster;
  struckMs = Infinity;
  readonly #random: Prng;
  readonly #removed: SimNode[] = [];
  #isOver = false;

  constructor(cluster: SimCluster, random: Prng) {
    this.cluster = cluster;
    this.#random = random;
  }

  get servers(): readonly SimNode[] {
    return [...this.cluster.living, ...this.#removed.filter(({ up }) => up)];
  }

  start(): void {
    this.#run(this.#mistakes());
  }

  unrest(): string | null {
    const { injector, living } = this.cluster;
    const running = this.#removed.find(({ disk }) => disk.verdict === null);
    if (running !== undefined) return `node ${running.id} was removed, but has no verdict`;
    if (!this.#isOver) return injector.unrest() ?? "the operator has more mistakes to make";
    return injector.unrest() ?? living.map(Operator.unrest).find((why) => why !== null) ?? null;
  }

  #run(steps: Steps): void {
    const step = steps.next();
    if (step.done !== true) this.cluster.events.in(step.value * 1000, () => this.#run(steps));
  }

  *#mistakes(): Steps {
    const { cluster } = this;
    for (let left = this.#random.pick([1, 2]); left > 0; left -= 1) {
      yield this.#random.between(50, 300);
      while (!this.#isRecorded() || cluster.injector.unrest() !== null) yield POLL_MS;
      const node = this.#random.pick(cluster.living);
      const mistake = this.#random.pick(["revert", "revert", "empty", "remove"] as const);
      if (mistake === "revert") yield* this.#revert();
      else if (mistake === "empty") yield* this.#empty(node);
      else yield* this.#remove(node);
      this.struckMs = cluster.events.nowMs;
    }
    this.#isOver = true;
  }

  #isRecorded(): boolean {
    const { living } = this.cluster;
    return living.some(({ core }) =>
      living.every(({ id }) => core?.catalog.roster.directories.has(id) === true),
    );
  }

  /** Some voters of a group miss the latest grants. They then form a majority with a node that has forgotten those. */
  *#revert(): Steps {
    const random = this.#random;
    const [node, ...others] = this.#votersOfSomeGroup();
    if (node === undefined) return;
    const snapshot = node.disk.snapshot(random.split(`snapshot at ${this.cluster.events.nowUs}`));
    if (random.chance(1, 3)) node.kill();
    if (random.chance(1, 5)) this.cluster.injector.grow();
    yield random.between(50, 500);
    const lagging = others.slice(0, Math.ceil(others.length / 2));
    const reconnectLagging = this.#isolate(lagging);
    yield random.between(100, 500);
    reconnectLagging();
    const reconnectRest = this.#isolate(random.chance(3, 4) ? others.slice(lagging.length) : []);
    const knows = ({ id }: SimNode): boolean =>
      (this.cluster.network.handshakeOf(id)?.witnessedEndOf(node.id) ?? 0) > snapshot.logEnd;
    const remount = this.#mount(node, snapshot, { kind: "rolled-back", knows });
    if (random.chance(1, 2)) {
      // Unseen restarts raise the boot counter past the one that the peers remember.
      const reconnect = this.#isolate([node]);
      yield* this.#restart(node, 100);
      reconnect();
    }
    yield* this.#restart(node, EXPOSURE_MS);
    reconnectRest();
    remount();
  }

  /** The node comes back with an empty disk, and may reach only a leader that was added after the loss. */
  *#empty(node: SimNode): Steps {
    const { cluster } = this;
    const { incarnation } = node.disk;
    const knows = ({ core, disk }: SimNode): boolean =>
      core?.catalog.roster.directories.has(node.id) === true ||
      disk.peers.get(node.id)?.incarnation === incarnation;
    const disk = cluster.newDisk(this.#random.split(`disk at ${cluster.events.nowUs}`));
    const reconnect = this.#isolate(this.#random.chance(3, 4) ? [node] : []);
    const remount = this.#mount(node, disk, { kind: "emptied", knows });
    cluster.injector.grow();
    const newcomer = cluster.nodes.at(-1) ?? node;
    const reconnectNewcomer = this.#cut([[node.id, newcomer.id]]);
    for (let waitedMs = 0; waitedMs < EXPOSURE_MS && !knows(newcomer); waitedMs += POLL_MS) {
      yield POLL_MS;
    }
    if (knows(newcomer)) cluster.tally.add("emptied nodes at a later member");
    newcomer.admin(["PAXOS.HANDOVER", "0", String(newcomer.id)], { resolve: () => undefined });
    reconnectNewcomer();
    yield* this.#restart(node, EXPOSURE_MS);
    reconnect();
    remount();
  }

  /** The node keeps running, or misses its removal. The operator restarts it, and tries to add it again. */
  *#remove(node: SimNode): Steps {
    const { injector, tally } = this.cluster;
    injector.grow();
    while (injector.unrest() !== null) yield POLL_MS;
    const reconnect = this.#isolate(this.#random.chance(1, 2) ? [node] : []);
    injector.runCommand(["PAXOS.REMOVENODE", String(node.id)]);
    while (injector.unrest() !== null) yield POLL_MS;
    tally.add("removed nodes restarted");
    node.retired = true;
    node.isRevived = true;
    this.#removed.push(node);
    reconnect();
    const again = ["PAXOS.ADDNODE", String(node.id), addressOf(node.id)];
    this.#random.pick(this.cluster.living).admin(again, { resolve: () => undefined });
    yield* this.#restart(node, EXPOSURE_MS);
  }

  /** Keeps starting a node for some time. */
  *#restart(node: SimNode, forMs: number): Steps {
    const random = this.#random;
    const { cluster } = this;
    for (const endMs = cluster.events.nowMs + forMs; cluster.events.nowMs < endMs;) {
      if (node.disk.verdict !== null && random.chance(1, 4)) {
        cluster.tally.add("verdicts deleted");
        node.disk.verdict = null;
      }
      if (forMs < EXPOSURE_MS || random.chance(1, 40)) node.kill();
      cluster.boot(node);
      yield POLL_MS;
    }
  }

  /** Mounts a wrong disk. The returned function mounts the right one, and throws if the node has taken part. */
  #mount(
    node: SimNode,
    disk: SimDisk,
    {
      kind,
      knows,
    }: { readonly kind: WrongDisk["kind"]; readonly knows: (node: SimNode) => boolean },
  ): () => void {
    const { cluster } = this;
    const { network, nodes } = cluster;
    const original = node.disk;
    const canReport = (other: SimNode): boolean =>
      other.process?.running === true &&
      knows(other) &&
      !network.isCut(node.id, other.id) &&
      !network.isCut(other.id, node.id);
    /** The peers that could have reported the disk at every moment since the process started. */
    let witnesses: readonly SimNode[] = [];
    let ignored: SimNode | undefined;
    let isMounted = true;
    const sample = (): void => {
      witnesses = witnesses.filter(canReport);
      if (isMounted) cluster.events.in(SAMPLE_MS * 1000, sample);
    };
    sample();
    cluster.tally.add(kind === "emptied" ? "disks emptied" : "disks rolled back");
    cluster.line("empty-disk", node.id, NONE, disk.logEnd, NONE);
    const peers = cluster.living.map(({ id }) => id).filter((id) => id !== node.id);
    node.mount(disk, {
      ...{ kind, peers, waitMs: 100, stopped: () => undefined, passed: () => true },
      started: () => {
        const asked = network.handshakeOf(node.id)?.peers;
        witnesses = nodes.filter((other) => asked?.has(other.id) === true && canReport(other));
      },
      // Allowed by guarantees.md: "A node with an outdated data directory reaches a peer that has seen its later
      // state."
      mayLink: (peer) => {
        ignored ??= [...nodes.filter(({ id }) => id === peer), ...witnesses].find(canReport);
        if (ignored === undefined) cluster.tally.add("undetectable links prevented");
        return ignored !== undefined;
      },
    });
    return () => {
      if (ignored !== undefined) {
        const what = `node ${node.id} took part although node ${ignored.id} knew its real disk`;
        throw new Violation(`a node that was ${kind} stays out`, what);
      }
      isMounted = false;
      node.mount(original, null);
      cluster.boot(node);
    };
  }

  /** Returns the surviving voters of a random group, in random order. Empty if the chosen node knows no group. */
  #votersOfSomeGroup(): SimNode[] {
    const { living } = this.cluster;
    const groups = this.#random.pick(living).core?.groups ?? [];
    const members = groups.length === 0 ? [] : this.#random.pick(groups).summary.members;
    const voters = living.filter((node) =>
      members.some(({ id, voter }) => voter && id === node.id),
    );
    const first = this.#random.below(Math.max(1, voters.length));
    return [...voters.slice(first), ...voters.slice(0, first)];
  }

  /** Cuts the nodes off from all present nodes. Returns the function that undoes it. */
  #isolate(isolated: readonly SimNode[]): () => void {
    const rest = this.cluster.nodes.filter((node) => !isolated.includes(node));
    return this.#cut(isolated.flatMap((one) => rest.map(({ id }) => [one.id, id] as const)));
  }

  #cut(pairs: readonly (readonly [NodeId, NodeId])[]): () => void {
    const { network } = this.cluster;
    const directed = pairs.flatMap(([one, other]) => [
      [one, other] as const,
      [other, one] as const,
    ]);
    for (const [from, to] of directed) network.cut(from, to);
    return () => {
      for (const [from, to] of directed) network.join(from, to);
    };
  }
}
