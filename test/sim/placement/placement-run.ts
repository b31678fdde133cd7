/** The operator, clients and checkers that a run with placement has in addition to those of every run. */
import type { Prng } from "../../../src/base/prng.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { Checker, Step } from "../checkers/checker.ts";
import { Violation } from "../checkers/checker.ts";
import { EventFeeds } from "../checkers/event-feeds.ts";
import { ForwardedReplies } from "../checkers/forwarded-replies.ts";
import { Hosting } from "../checkers/hosting.ts";
import type { FaultInjector, FaultyWorld } from "../fault-injector.ts";
import type { SimNode } from "../sim-node.ts";
import { Filler } from "./filler.ts";
import { layoutDifference } from "./layout.ts";
import { Placer } from "./placer.ts";
import { QUIET_NODES } from "./quiet-clients.ts";
import { countRemoteUse } from "./remote-requests.ts";
import { Subscribers } from "./subscribers.ts";

interface World extends FaultyWorld {
  step(step: Step): void;
}

export class PlacementRun {
  readonly hosting: Hosting;
  readonly feeds = new EventFeeds();
  readonly checkers: readonly Checker[];
  readonly #world: World;
  readonly #injector: FaultInjector;
  readonly #placer: Placer;
  readonly #subscribers: Subscribers;
  /** Null in a run without a memory limit. */
  readonly #filler: Filler | null;

  /** Subscribers choose from `keys`. */
  constructor(world: World, random: Prng, injector: FaultInjector, keys: readonly string[]) {
    this.#world = world;
    this.#injector = injector;
    this.#placer = new Placer(world, random.split("placer"), injector);
    this.#subscribers = new Subscribers(world, random.split("subscribers"), this.feeds, keys);
    this.hosting = new Hosting(world.nodes.map(({ id }) => id));
    const replies = new ForwardedReplies((node) => injector.isLeaving(node));
    this.#filler =
      world.swarm.nodeBytesMax === 0 ? null : new Filler(world, random.split("filler"));
    this.checkers = [this.hosting, this.feeds, replies, ...(this.#filler ? [this.#filler] : [])];
  }

  start(): void {
    this.#filler?.start();
    this.#placer.start();
    // Runs with a split have no subscribers, because the event feed checker does not know that a split ends feeds.
    if (!this.#world.swarm.split) this.#subscribers.start();
  }

  /** Ends the changes and faults. The balancer and the groups finish what has begun. */
  heal(): void {
    this.#placer.stopped = true;
    this.#filler?.heal();
  }

  stop(): void {
    this.#subscribers.stopped = true;
  }

  /** Returns the reason why the cluster is not at rest, or null. */
  unrest(): string | null {
    const living = this.#world.nodes.filter(({ retired }) => !retired);
    return this.#filler?.unrest() ?? layoutDifference(living) ?? this.#subscribers.unrest();
  }

  /** Wraps methods of a new process's core. Call this before any group is added. */
  observe(node: SimNode, core: NodeCore): void {
    countRemoteUse(core, this.#world.tally);
    this.#observeStorage(node, core);
    this.#observeMessages(core);
    this.#observeReplies(core);
    this.#observeLostNodes(core);
  }

  #observeStorage(node: SimNode, { options: { storage }, replica }: NodeCore): void {
    const drop = storage.drop.bind(storage);
    storage.drop = (mark, done) => {
      this.#placer.replicaChanges(node, "drops interrupted");
      drop(mark, done);
    };
    const install = storage.install.bind(storage);
    storage.install = (group) => {
      if (replica.find(group) === undefined) this.#placer.replicaChanges(node, "joins interrupted");
      return install(group);
    };
  }

  #observeMessages({ self: node, outbound, replica }: NodeCore): void {
    const add = outbound.add.bind(outbound);
    outbound.add = (to, sent) => {
      if (sent.kind === "paxos" && replica.find(sent.group) === undefined) {
        const { group, message } = sent;
        this.#world.step({ kind: "sent-without-replica", node, group, message: message.kind });
      }
      add(to, sent);
    };
  }

  #observeReplies({ self: node, boot, remote }: NodeCore): void {
    const groupAdded = remote.groupAdded.bind(remote);
    remote.groupAdded = (client) => {
      groupAdded(client);
      const { id: group, forwards } = client;
      const settle = forwards.settle.bind(forwards);
      forwards.settle = (item, reply) => {
        const { read, sequence } = item;
        if (!read)
          this.#world.step({ kind: "forward-settled", node, boot, group, sequence, reply });
        settle(item, reply);
      };
    };
  }

  /** Without faults, only a node that is being removed may be declared lost. An erased disk is a fault too. */
  #observeLostNodes({ self, locks: { cleanups } }: NodeCore): void {
    const { swarm, nodes, tally } = this.#world;
    const send = cleanups.send.bind(cleanups);
    cleanups.send = (group, operation, options) => {
      if (operation.kind === "lock-node-lost" && !this.#injector.isLeaving(operation.node)) {
        if (swarm.faults.length === 0 && tally.of("disks emptied") === 0) {
          const what = `node ${self} declares node ${operation.node} lost in group ${group}`;
          throw new Violation(QUIET_NODES, what);
        }
        const lost = nodes.find(({ id }) => id === operation.node)?.core;
        const isRemote = lost?.groups[group]?.hosted === null;
        if (isRemote && lost.boot > operation.boot) tally.add("remote boots cleaned up");
      }
      send(group, operation, options);
    };
  }
}
