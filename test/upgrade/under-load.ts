/**
 * Upgrades nodes one at a time, while clients take and release locks in every group through
 * every node. Checks that a request needs at most one retry, on another node, and prints the pauses.
 *
 * Each worker locks and unlocks in a loop, using one node and one group. After a disconnect or a retryable
 * error, it sends the same request to the next node. A group's pause is the longest time in which none of its
 * workers got a reply.
 */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { groupOfHashSlot, hashSlot } from "../../src/base/slots/hash-slot.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError, type RespValue } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { releasedBuild, unavailable, type ReleasedCommit } from "./released-build.ts";

const GROUPS = 8;
const NODES = [1, 2, 3] as const;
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

/** Statistics of one group, collected from all its workers. */
class Progress {
  #lastMs = performance.now();
  /** The longest time without a reply. */
  longestMs = 0;
  requests = 0;
  retried = 0;
  /** Requests that needed a second retry, or were answered wrongly. */
  readonly faults: string[] = [];

  answered(): void {
    const nowMs = performance.now();
    this.longestMs = Math.max(this.longestMs, nowMs - this.#lastMs);
    this.#lastMs = nowMs;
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
    const groups = Array.from({ length: GROUPS }, () => new Progress());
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

    const pauses = groups.map(({ longestMs }) => Math.round(longestMs));
    const requests = groups.reduce((sum, group) => sum + group.requests, 0);
    const retried = groups.reduce((sum, group) => sum + group.retried, 0);
    console.log(
      `summary: rolling restart: ${requests} requests in ${seconds.toFixed(1)} s, ${retried} retried, ` +
        `longest pause per group ${pauses.join(", ")} ms`,
    );
    assert.ok(requests > 1_000);
    assert.equal(
      groups.flatMap(({ faults }) => faults),
      [],
    );
  });
}

export const UPGRADE_GUARANTEE = "loses no request beyond a retry";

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
