/**
 * The options of a Paxos group and their defaults, which assume a tick of 50 ms.
 *
 * Election, heartbeat and retry timeouts count ticks instead of milliseconds. A paused process therefore sees
 * one late tick, and reads its pending heartbeats before it can start an election. Only the lease is measured
 * in milliseconds, because it is a guarantee about real time.
 */
import { assert } from "../base/assert.ts";
import type { Millis, NodeId } from "../base/ids.ts";
import { Prng } from "../base/prng.ts";
import type { Member } from "./membership.ts";

export interface GroupOptions {
  readonly self: NodeId;
  /**
   * The members at `Recovered.appliedIndex`: those in the checkpoint, or the cluster's initial members. If this node is
   * not among them, it replies to requests and learns entries, but starts no election.
   */
  readonly members: readonly Member[];
  /** The maximum number of pending proposals, at least 1. A larger window hides latency, but slows failover. */
  readonly window: number;
  /**
   * Sends proposals only to a majority until they are overdue. The caller must then call `relay` every few milliseconds
   * while `mustRelay` is true; a proposal is overdue after two calls. Default false.
   */
  readonly fastestMajority?: boolean;
  /** The shortest round trip to a member with which a leader shares votes. 0 selects all members. Default Infinity. */
  readonly distantMs?: Millis;
  /** Ticks between heartbeats. Default 2. */
  readonly heartbeatTicks?: number;
  /**
   * The inclusive range from which the election timeout is drawn. The minimum should be about `stickyMs`, because
   * earlier pre-votes are rejected. A wide range avoids competing candidates, and a narrow one shortens failover.
   * Defaults 12 and 20.
   */
  readonly electionTicksMin?: number;
  readonly electionTicksMax?: number;
  /** The ticks after which an unanswered message is sent again. Default 4. */
  readonly retransmitTicks?: number;
  /**
   * Whether this node asks for a lease while it is the leader. Nodes may differ in this option, because every node
   * grants the leases that it is asked for. Default false.
   */
  readonly takesLeases?: boolean;
  /**
   * How long an acceptor that granted a lease votes for no other node, by its own clock. It must be the same on all
   * nodes: an acceptor with a shorter lease than its leader's breaks [P8]. Default 600.
   */
  readonly leaseMs?: Millis;
  /**
   * How long an acceptor votes for no other node after a heartbeat without a lease, unless the link to the leader
   * closes. Default `leaseMs`.
   */
  readonly stickyMs?: Millis;
  /**
   * The maximum rate error of any node's monotonic clock, in parts per million. A larger error breaks [P8]. Default
   * 1000; a quartz clock is within 100, and a slewed clock within 600.
   */
  readonly clockDriftPpm?: number;
  /** The maximum number of entries in one `promise` or `learned` message. Default 1024. */
  readonly pageEntries?: number;
  /** A page ends once its values reach this size, but always has at least one entry. Default 1 MiB. */
  readonly pageBytes?: number;
  /**
   * The source of random election timeouts; by default, it is seeded with the node's ID. Each group of a node needs its
   * own, or all groups would start their elections in the same tick.
   */
  readonly random?: Prng;
}

/** Options with every default filled in. */
export type GroupSettings = Required<Omit<GroupOptions, "members" | "fastestMajority">> & {
  fastestMajority: boolean;
};

/** Fills in the defaults and validates the options. */
export function settle(options: GroupOptions): GroupSettings {
  const leaseMs = options.leaseMs ?? 600;
  const settings: GroupSettings = {
    self: options.self,
    window: options.window,
    fastestMajority: options.fastestMajority ?? false,
    distantMs: options.distantMs ?? Infinity,
    heartbeatTicks: options.heartbeatTicks ?? 2,
    electionTicksMin: options.electionTicksMin ?? 12,
    electionTicksMax: options.electionTicksMax ?? 20,
    retransmitTicks: options.retransmitTicks ?? 4,
    takesLeases: options.takesLeases ?? false,
    leaseMs,
    stickyMs: options.stickyMs ?? leaseMs,
    clockDriftPpm: options.clockDriftPpm ?? 1000,
    pageEntries: options.pageEntries ?? 1024,
    pageBytes: options.pageBytes ?? 1024 * 1024,
    random: options.random ?? new Prng(options.self),
  };
  assert(settings.window >= 1, "the window holds at least one entry");
  assert(settings.heartbeatTicks >= 1, "heartbeats are at least a tick apart");
  assert(settings.electionTicksMin > settings.heartbeatTicks, "elections wait for heartbeats");
  assert(settings.electionTicksMax >= settings.electionTicksMin, "election ticks are a range");
  assert(settings.retransmitTicks >= 1, "repeats are at least a tick apart");
  assert(settings.leaseMs > 0, "a lease has a length");
  assert(settings.clockDriftPpm >= 0, "clock drift is not negative");
  assert(settings.clockDriftPpm < 500_000, "clock drift is below one half");
  assert(settings.pageEntries >= 1, "a page holds an entry");
  return settings;
}
