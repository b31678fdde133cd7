/** The faults of the chaos test. Each is an object that can be started and healed. */
import * as assert from "uvu/assert";
import { LOG_SEGMENT_BYTES } from "../../src/base/limits.ts";
import { Application } from "./application.ts";
import type { Cluster } from "./cluster.ts";
import type { Cut } from "./lab.ts";

export const FAULT_KINDS = [
  "kill",
  "pause",
  "partition",
  "one-way",
  "rolling-restart",
  "clock",
  "disk-full",
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];

export interface Fault {
  readonly kind: FaultKind;
  /** Describes the fault in the summary table and in messages. */
  readonly description: string;
  /** The nodes that are unreliable during the fault. */
  readonly struck: readonly number[];
  start(): Promise<void>;
  /** Ends the fault. Throws if the fault turns out to have had no effect. */
  heal(): Promise<void>;
}

/** Kills a node with SIGKILL. Healing restarts the node from its disk. */
export function kill(cluster: Cluster, id: number): Fault {
  return {
    kind: "kill",
    description: `kill -9 of node ${id}`,
    struck: [id],
    start: async () => {
      await cluster.node(id).kill();
    },
    heal: () => cluster.node(id).start(),
  };
}

/** Pauses a node with SIGSTOP. Healing sends SIGCONT. */
export function pause(cluster: Cluster, id: number): Fault {
  return {
    kind: "pause",
    description: `node ${id} stopped`,
    struck: [id],
    start: () => {
      cluster.node(id).pause();
      return Promise.resolve();
    },
    heal: () => {
      cluster.node(id).resume();
      return Promise.resolve();
    },
  };
}

interface Way {
  readonly from: number;
  readonly to: number;
}

/** Blocks traffic between nodes. Clients can still reach every node. */
function network(
  cluster: Cluster,
  fault: Pick<Fault, "kind" | "description" | "struck">,
  { ways, cut }: { ways: readonly Way[]; cut: Cut },
): Fault {
  return {
    ...fault,
    start: async () => {
      await Promise.all(ways.map(({ from, to }) => cluster.lab.cut(from, to, cut)));
    },
    heal: async () => {
      const dropped = await Promise.all(
        ways.map(({ from, to }) => cluster.lab.mend(from, to, cut)),
      );
      const packets = dropped.reduce((sum, count) => sum + count, 0);
      if (packets === 0) throw new Error(`${fault.description}: no packet was dropped`);
    },
  };
}

/** Cuts a minority off, both ways. */
export function partition(cluster: Cluster, minority: readonly number[]): Fault {
  const majority = cluster.ids.filter((id) => !minority.includes(id));
  const ways = minority.flatMap((one) =>
    majority.flatMap((other) => [
      { from: one, to: other },
      { from: other, to: one },
    ]),
  );
  const description = `${minority.join(" and ")} cut off from ${majority.join(", ")}`;
  return network(
    cluster,
    { kind: "partition", description, struck: minority },
    { ways, cut: "all" },
  );
}

/** Blocks either the outgoing or the incoming peer traffic of one node. */
export function oneWay(
  cluster: Cluster,
  { id, deaf, cut }: { readonly id: number; readonly deaf: boolean; readonly cut: Cut },
): Fault {
  const others = cluster.ids.filter((other) => other !== id);
  const ways = others.map((other) => (deaf ? { from: other, to: id } : { from: id, to: other }));
  const what = cut === "all" ? "packets" : "messages";
  const description = deaf ? `no ${what} to node ${id}` : `no ${what} from node ${id}`;
  return network(cluster, { kind: "one-way", description, struck: [id] }, { ways, cut });
}

/** Follows "Rolling restart" in `docs/operations.md`. */
export function rollingRestart(cluster: Cluster): Fault {
  return {
    kind: "rolling-restart",
    description: "all nodes restarted in turn",
    struck: [],
    start: async () => {
      for (const node of cluster.nodes) {
        const permit = await node.runStatus("--before-stop");
        assert.is(permit.code, 0, permit.stdout + permit.stderr);
        await node.stop();
        await node.start();
      }
    },
    heal: () => Promise.resolve(),
  };
}

/** Shifts each node's wall clock forward or back by a different amount. */
export function clockJump(cluster: Cluster, seconds: readonly number[]): Fault {
  const shifts = cluster.nodes.map((node, index) => ({ node, shift: seconds[index] ?? 0 }));
  return {
    kind: "clock",
    description: `wall clocks moved by ${seconds.join(", ")} s`,
    struck: [],
    start: () => {
      for (const { node, shift } of shifts) node.moveClock(shift);
      return Promise.resolve();
    },
    heal: async () => {
      for (const { node, shift } of shifts) {
        const offBy = await node.clockShift();
        if (Math.abs(offBy - shift) > 2) {
          throw new Error(`the clock of node ${node.id} is off by ${offBy} s, not by ${shift}`);
        }
        node.moveClock(0);
      }
    },
  };
}

/**
 * The log preallocates two segments in addition to the current one. Until this much has been written, a full
 * disk fails only checkpoints, not commits.
 */
const RESERVED_BYTES = 3 * LOG_SEGMENT_BYTES;
/** Large writes that use up the preallocated space. */
const BALLAST = Object.fromEntries(
  Array.from({ length: 400 }, (_, index) => [`{b}${index}`, "x".repeat(1_500)]),
);
const BALLAST_BYTES = 400 * 1_500;
/** Clients must first write about 50 MB, which is slow on a busy machine. The limit only detects hangs. */
const FILLING_MS_MAX = 180_000;
const FULL = /no space left/gi;

/** Fills a node's disk, and sends writes until the node runs out of space. */
export function diskFull(cluster: Cluster, id: number): Fault {
  const node = cluster.node(id);
  const notices = (): number => node.output.match(FULL)?.length ?? 0;
  return {
    kind: "disk-full",
    description: `disk of node ${id} full`,
    struck: [id],
    start: async () => {
      const before = notices();
      const endMs = performance.now() + FILLING_MS_MAX;
      const others = cluster.nodes.filter((other) => other.id !== id && other.awake);
      const writer = new Application({ hosts: others.map(({ host }) => host) });
      try {
        for (let written = 0; written < RESERVED_BYTES || notices() === before;) {
          // Also fill any space that the node has freed.
          await node.fillDisk();
          const outcome = await writer.use((redis) => redis.mset(BALLAST));
          if (outcome.kind === "done") written += BALLAST_BYTES;
          if (performance.now() > endMs) {
            throw new Error(`node ${id} does not notice that its disk is full, or nobody writes`);
          }
        }
      } finally {
        writer.close();
      }
    },
    heal: () => {
      node.freeDisk();
      return Promise.resolve();
    },
  };
}
