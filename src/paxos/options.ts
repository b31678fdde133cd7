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
   * The members as of `Recovered.appliedSlot`: as in the checkpoint, or those the cluster began with.
   * This node need not be among them: it then answers, learns, and never seeks to lead.
   */
  readonly members: readonly Member[];
  /** Most slots proposed and not yet chosen, at least 1. More hides latency and lengthens recovery. */
  readonly window: number;
  /**
   * True asks no more members than a majority needs, until a slot is overdue. The owner
   * must then call `relay` every few milliseconds while `mustRelay`: a slot is overdue after two calls. Default false.
   */
  readonly thrifty?: boolean;
  /** Ticks between heartbeats. Default 2. */
  readonly heartbeatTicks?: number;
  /**
   * A follower that hears no leader for a number of ticks drawn from this range, both included,
   * seeks to lead. The least should last about as long as `stickyMs`; below it probes are refused.
   * A wide range avoids duels, a short one shortens failover. Defaults 12 and 20.
   */
  readonly electionTicksMin?: number;
  readonly electionTicksMax?: number;
  /** Ticks after which something unanswered is sent again. Default 4. */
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
   * How far the rate of any node's monotonic clock may be from true, in parts per million. A clock
   * that is further off breaks [P8]. Default 1000; quartz is within 100, a slewed clock within 600.
   */
  readonly clockDriftPpm?: number;
  /** Most entries in one page of a promise or of catch-up. Default 1024. */
  readonly pageEntries?: number;
  /** Bytes of values after which a page ends; one entry always fits. Default 1 MiB. */
  readonly pageBytes?: number;
  /**
   * Where election timeouts are drawn from. Default: a stream seeded by the node's id. A node with
   * several groups gives each its own, or all of them seek to lead in the same tick.
   */
  readonly random?: Prng;
}

/** Options with every default filled in. */
export type GroupSettings = Required<Omit<GroupOptions, "members" | "thrifty">> & {
  thrifty: boolean;
};

/** Fills in the defaults and checks the bounds. */
export function settle(options: GroupOptions): GroupSettings {
  const leaseMs = options.leaseMs ?? 600;
  const settings: GroupSettings = {
    self: options.self,
    window: options.window,
    thrifty: options.thrifty ?? false,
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
  assert(settings.window >= 1, "the window holds at least one slot");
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
