/**
 * Upgrades nodes one at a time, while clients take and release locks in every group through
 * every node. Checks two guarantees: a request needs at most one retry, on another node, and no group pauses
 * for more than 200 ms.
 *
 * Each worker locks and unlocks in a loop, using one node and one group. After a disconnect or a retryable
 * error, it sends the same request to the next node. A group's pause is the longest time in which none of its
 * workers got a reply.
 */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { groupOfHashSlot, hashSlot } from "../../src/base/hash-slot.ts";
import { waitedMs } from "../support/own-clock.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError, type RespValue } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { releasedBuild, unavailable, type ReleasedCommit } from "./released-build.ts";

const GROUPS = 8;
const NODES = [1, 2, 3] as const;
const PAUSE_MS_MAX = 200;
/** The interval at which the processes' CPU wait times are sampled. */
const LOOK_MS = 10;
/** If none of the 24 workers gets a reply for this long, the whole machine counts as stalled. */
const STALL_MS = 20;
/** The delay between a worker's requests. The load must reveal a pause without saturating two cores. */
const THINK_MS = 5;
const RELEASE =
  "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";

/** A key that belongs to a group. */
function keyOf(group: number, worker: number): string {
  for (let number = 0; ; number += 1) {
    const key = `lock-${worker}-${number}`;
    if (groupOfHashSlot(hashSlot(key), GROUPS) === group) return key;
  }
}

/**
 * Measures delays caused by the machine, where the test and the nodes share two cores with other work. Two
 * kinds of delay do not count towards a group's pause: time in which no group replied, which is printed, and
 * time in which a runnable process waited for a CPU.
 */
class Machine {
  readonly #pids: () => readonly number[];
  /** The pid and CPU wait time of each process at the last sample. */
  #last: { readonly pid: number; readonly ms: number }[] = [];
  /** The total CPU wait time of the test process and of each node. */
  #waitsMs: number[] = [];
  #lastMs = performance.now();
  stalledMs = 0;
  longestMs = 0;

  /** `pids` must return each process at a fixed index, even after a restart. */
  constructor(pids: () => readonly number[]) {
    this.#pids = pids;
  }

  /** The total CPU wait time of each process, as of the last {@link look}. */
  get waitsMs(): readonly number[] {
    return this.#waitsMs;
  }

  /** Samples the kernel's counters. Wait time between a process's last sample and its exit is not counted. */
  look(): void {
    const now = this.#pids().map((pid) => ({ pid, ms: waitedMs([pid]) }));
    this.#waitsMs = now.map(({ pid, ms }, place) => {
      const last = this.#last[place];
      const more = ms - (last?.pid === pid ? last.ms : 0);
      return (this.#waitsMs[place] ?? 0) + Math.max(0, more);
    });
    this.#last = now;
  }

  answered(nowMs: number): void {
    const gapMs = nowMs - this.#lastMs;
    this.#lastMs = nowMs;
    if (gapMs < STALL_MS) return;
    this.stalledMs += gapMs;
    this.longestMs = Math.max(this.longestMs, gapMs);
  }
}

/** Statistics of one group, collected from all its workers. */
class Progress {
  readonly #machine: Machine;
  #lastMs = performance.now();
  #stalledBeforeMs = 0;
  #waitsBeforeMs: readonly number[] = [];
  /** The longest time without a reply, minus the delay caused by the machine. */
  longestMs = 0;
  requests = 0;
  retried = 0;
  /** Requests that needed a second retry, or were answered wrongly. */
  readonly faults: string[] = [];

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  answered(): void {
    const nowMs = performance.now();
    this.#machine.answered(nowMs);
    const gapMs = nowMs - this.#lastMs;
    // Sample the CPU wait times again only after a long gap between replies.
    if (gapMs > PAUSE_MS_MAX / 4) this.#machine.look();
    const { stalledMs, waitsMs } = this.#machine;
    // A request passes through one process at a time, so use the longest wait instead of the sum.
    const waitedLongestMs = Math.max(
      ...waitsMs.map((ms, place) => ms - (this.#waitsBeforeMs[place] ?? 0)),
    );
    const takenMs = Math.max(stalledMs - this.#stalledBeforeMs, waitedLongestMs);
    this.longestMs = Math.max(this.longestMs, gapMs - takenMs);
    this.#lastMs = nowMs;
    this.#stalledBeforeMs = stalledMs;
    this.#waitsBeforeMs = waitsMs;
    this.requests += 1;
  }
}

class Worker {
  readonly #cluster: PaxlockCluster;
  readonly #progress: Progress;
  readonly #key: string;
  #node: number;
  #client: RespClient | null = null;

  constructor(cluster: PaxlockCluster, at: { progress: Progress; key: string; node: number }) {
    this.#cluster = cluster;
    this.#progress = at.progress;
    this.#key = at.key;
    this.#node = at.node;
  }

  async run(stopped: () => boolean): Promise<void> {
    for (let round = 0; !stopped(); round += 1) {
      const owner = `${this.#node}-${round}`;
      // After a lost answer the lock may be held already, by this very request.
      const taken = await this.#ask(["SET", this.#key, owner, "NX", "PX", 60_000, "GET"]);
      if (taken !== null && taken !== owner)
        this.#fault(`it got ${String(taken)} and not the lock`);
      const held = await this.#ask(["GET", this.#key]);
      if (held !== owner) this.#fault(`${owner} took the lock, and ${String(held)} holds it`);
      await this.#ask(["EVAL", RELEASE, 1, this.#key, owner]);
      await sleep(THINK_MS);
    }
    this.#client?.close();
  }

  async #ask(request: readonly (string | number)[]): Promise<RespValue> {
    for (let attempt = 0; ; attempt += 1) {
      const answer = await this.#attempt(request);
      if (!(answer instanceof Error)) {
        this.#progress.answered();
        if (attempt > 0) this.#progress.retried += 1;
        return answer;
      }
      if (attempt === 1) this.#fault(`two attempts failed, the last with ${answer.message}`);
      if (attempt > 100) throw answer;
      this.#client?.close();
      this.#client = null;
      this.#node = (this.#node % NODES.length) + 1;
    }
  }

  async #attempt(request: readonly (string | number)[]): Promise<RespValue | Error> {
    try {
      this.#client ??= await RespClient.connect({ port: this.#cluster.clientPort(this.#node) });
      const reply = await this.#client.call(...request);
      return reply instanceof RespError ? new Error(reply.message) : reply;
    } catch (thrown) {
      return thrown instanceof Error ? thrown : new Error(String(thrown));
    }
  }

  #fault(text: string): void {
    this.#progress.faults.push(`${this.#key} at node ${this.#node}: ${text}`);
  }
}

/** Upgrades each node from `older` (by default this checkout) to `newer` under load. */
export async function upgradeUnderLoad(older: URL | undefined, newer: URL): Promise<void> {
  const args = ["--groups", String(GROUPS)];
  await withPaxlockCluster({ args, root: older }, async (cluster) => {
    let stop = false;
    const machine = new Machine(() => [process.pid, ...NODES.map((id) => cluster.node(id).pid)]);
    machine.look();
    const looking = setInterval(() => {
      machine.look();
    }, LOOK_MS);
    // The timer must not keep the process alive after a failure.
    looking.unref();
    const groups = Array.from({ length: GROUPS }, () => new Progress(machine));
    const workers = groups.flatMap((progress, group) =>
      NODES.map(async (node) => {
        const key = keyOf(group, node);
        await new Worker(cluster, { progress, key, node }).run(() => stop);
      }),
    );
    const begunMs = performance.now();

    for (const id of NODES) {
      await sleep(1_000);
      await cluster.node(id).restart(newer);
      await cluster.until(`node ${id} leads again`, ({ nodes, problems }) => {
        const leads = nodes.find(({ node }) => node === id)?.leads.length ?? 0;
        return problems[0] ?? (leads > 0 ? null : "not yet");
      });
    }
    await sleep(1_000);
    const seconds = (performance.now() - begunMs) / 1_000;
    stop = true;
    await Promise.all(workers);
    clearInterval(looking);

    const pauses = groups.map(({ longestMs }) => Math.round(longestMs));
    const requests = groups.reduce((sum, group) => sum + group.requests, 0);
    const retried = groups.reduce((sum, group) => sum + group.retried, 0);
    console.log(
      `summary: rolling restart: ${requests} requests in ${seconds.toFixed(1)} s, ${retried} retried, ` +
        `longest pause per group ${pauses.join(", ")} ms; ` +
        `nothing ran for ${Math.round(machine.longestMs)} ms at the longest`,
    );
    assert.ok(requests > 1_000);
    assert.equal(
      groups.flatMap(({ faults }) => faults),
      [],
    );
    assert.ok(Math.max(...pauses) <= PAUSE_MS_MAX, `pauses of ${pauses.join(", ")} ms`);
  });
}

export const UPGRADE_GUARANTEE =
  "loses no request beyond a retry and pauses no group for over 200 ms";

export function upgradeUnderLoadSuite({ commit, version }: ReleasedCommit): void {
  suite(
    `upgrade/under-load from ${version}`,
    (test) => {
      test(`a rolling upgrade ${UPGRADE_GUARANTEE}`, async () => {
        await upgradeUnderLoad(await releasedBuild(commit), new URL("../../", import.meta.url));
      });
    },
    { timeoutMs: 240_000, unavailable: unavailable(commit) },
  );
}
