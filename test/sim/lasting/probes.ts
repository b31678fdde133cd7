/** One client per node, which asks for locks at a steady rate and records what it experiences. */
import type { NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { SetOperation } from "../../../src/machine/operation.ts";
import { Violation } from "../checkers/checker.ts";
import type { SimCluster } from "../disaster/sim-cluster.ts";
import type { SimNode } from "../sim-node.ts";

const KEYS = ["a", "b", "c", "d"];
const LEASE_MS = 3_000;
const INTERVAL_MS = 500;

export interface Probe {
  readonly node: NodeId;
  readonly askedMs: number;
  readonly wasReady: boolean;
  /** Null while the request is pending. */
  answeredMs: number | null;
  /** The error reply, as JSON. */
  error: string | null;
}

export function setOperation(key: string, value: string): SetOperation {
  const terms = { when: "always", compare: "", expireMode: "after", expireMs: 600_000 } as const;
  return { kind: "set", db: 0, key, value, answer: "status", ...terms };
}

/** The counterpart of `http/health.ts`. */
export function isReady({ core }: SimNode): boolean {
  return (
    core?.health.unreadiness === null && core.groups.every(({ summary }) => !summary.leaderless)
  );
}

export class Probes {
  readonly all: Probe[] = [];
  readonly #cluster: SimCluster;
  readonly #random: Prng;
  readonly #heldUntilMs = new Map<string, number>();

  constructor(cluster: SimCluster, random: Prng) {
    this.#cluster = cluster;
    this.#random = random;
  }

  start(): void {
    for (const node of this.#cluster.nodes) this.#askLater(node);
  }

  #askLater(node: SimNode): void {
    this.#cluster.events.in(this.#random.between(500, 1_500) * INTERVAL_MS, () => {
      if (node.up) this.#ask(node);
      this.#askLater(node);
    });
  }

  #ask(node: SimNode): void {
    const { events, tally } = this.#cluster;
    const askedMs = events.nowMs;
    const probe: Probe = {
      node: node.id,
      askedMs,
      wasReady: isReady(node),
      answeredMs: null,
      error: null,
    };
    this.all.push(probe);
    tally.add("operations");
    const key = this.#random.pick(KEYS);
    const operation = {
      ...setOperation(key, `${this.all.length}`),
      when: "nx",
      expireMs: LEASE_MS,
    } as const;
    const resolve = (reply: Reply): void => {
      probe.answeredMs = events.nowMs;
      if (isError(reply)) probe.error = JSON.stringify(reply);
      else if (reply !== null) this.#granted(key, askedMs + LEASE_MS);
    };
    node.request([{ ask: { kind: "operation", operation }, sink: { resolve } }]);
  }

  #granted(key: string, untilMs: number): void {
    const { events, tally } = this.#cluster;
    const otherMs = this.#heldUntilMs.get(key) ?? 0;
    if (Math.min(untilMs, otherMs) > events.nowMs)
      throw new Violation("a lock has one holder", `${key} is still held until ${otherMs} ms`);
    this.#heldUntilMs.set(key, Math.max(untilMs, otherMs));
    tally.add("grants");
  }
}
