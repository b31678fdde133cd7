/**
 * Regression tests that replay seeds which once exposed a bug. Each is named after the rule that was broken.
 * A seed produces a different run when the simulator's random draws change, so the tests also count the
 * events that the run must contain.
 */
import * as assert from "uvu/assert";
import { COMMIT_LAG_GROUPS_MIN } from "../../src/replica/batching/thresholds.ts";
import { Prng } from "../../src/base/prng.ts";
import { runOnce } from "./outcome.ts";
import { SteadyCluster } from "./placement/steady-cluster.ts";
import { DisasterRun } from "./disaster/disaster-run.ts";
import { SimCluster } from "./disaster/sim-cluster.ts";
import type { SimNode } from "./sim-node.ts";
import type { Swarm } from "./swarm.ts";
import { SMALL_NODE_BYTES, SMALL_NODE_CAPACITY } from "./swarm.ts";
import { OF_SPLITS, RARE_WITH_PLACEMENT, Tally } from "./tally.ts";
import { suite } from "../support/suite.ts";

function passed(seed: string, given: Partial<Swarm>): Tally {
  const outcome = runOnce({
    ...{
      seed,
      given: { reads: "lease", moves: false, emptyDisks: false, redlock: false, ...given },
      without: new Set<number>(),
      trace: "off",
    },
    write: () => undefined,
  });
  if (outcome.kind === "passed") return outcome.tally;
  throw new Error(`seed ${seed}: ${outcome.reason}`);
}

/** Runs a seed of the series `--placement=any --short`. */
function replayPlaced(seed: string, reads: Swarm["reads"] = "lease"): Tally {
  const outcome = runOnce({
    ...{ seed, given: { isPlaced: true, short: true, reads }, without: new Set<number>() },
    ...{ trace: "off", write: () => undefined },
  });
  if (outcome.kind === "passed") return outcome.tally;
  throw new Error(`seed ${seed}: ${outcome.reason}`);
}

function replayRecovery(
  seed: string,
  recovery: Swarm["recovery"],
  given: Partial<Swarm> = {},
): Tally {
  const outcome = runOnce({
    ...{ seed, given: { recovery, reads: "lease", ...given }, without: new Set<number>() },
    ...{ trace: "off", write: () => undefined },
  });
  if (outcome.kind === "passed") return outcome.tally;
  throw new Error(`seed ${seed}: ${outcome.reason}`);
}

/** A small run in which replicas move while nodes crash. */
const PLACED: Partial<Swarm> = {
  ...({ placement: "bootstrap", faults: ["crash"] } as const),
  ...{ nodes: 5, zones: 3, groups: 3, ticks: 2_000, placeEveryMs: 50, faultEveryMs: 600 },
  ...{ lockClients: 6, clients: 1, thinkMs: 30, scripts: true, tenant: false, cycles: false },
};

/** A small run in which clients deadlock in groups that the leader of group 0 does not host. */
const DEADLOCKED: Partial<Swarm> = {
  ...{ ...PLACED, faults: [], nodes: 6, zones: 0, ticks: 1_200, placeEveryMs: 10_000 },
  ...{
    lockClients: 8,
    cycles: true,
    watchers: 0,
    clients: 0,
    scripts: false,
    lockWaitMsMost: 1_500,
  },
};

const PLACED_RUNS_MAX = 40;

suite(
  "sim/scenarios",
  (test) => {
    test("under faults and slot moves, polling clients get locks from their queue positions or sleep through their turns", () => {
      const given = { polling: true, short: true, moves: true, lockClients: 3, clients: 1 };
      const tallies = ["a", "b", "c", "d", "e", "f"].map((seed) => passed(`places-${seed}`, given));
      for (const count of ["places used", "turns missed"] as const) {
        assert.ok(
          tallies.some((tally) => tally.of(count) > 0),
          count,
        );
      }
    });

    test("a cluster whose followers apply entries in batches survives crashes", () => {
      const shape = { groups: COMMIT_LAG_GROUPS_MIN, nodes: 3, ticks: 2_000, clients: 8 };
      passed("commit-lag", { ...shape, placement: "off", faults: ["crash"], faultEveryMs: 400 });
    });

    test("a restarted leader gives Redlock holders a token while a member is down", () => {
      const load = { clients: 1, collections: true, short: true, moves: true, redlock: true };
      const tally = passed("coll-9", { ...load, faults: ["network", "disk", "members"] });
      assert.ok(tally.of("Redlock tokens") > 0);
    });

    // Withdrawing an upgrade also ended the shared hold, so a writer got the lock while the reader relied on it.
    test("a reader whose upgrade is never delivered keeps its shared lease", () => {
      const tally = passed("upgrade-8", { lockClients: 12 });
      assert.ok(tally.of("requests withdrawn") > 5, `${tally.of("requests withdrawn")} withdrawn`);
      assert.ok(tally.of("waits interrupted") > 5, `${tally.of("waits interrupted")} interrupted`);
    });

    // The key model treated nil as "never held", and could not explain the LOCK.BREAK that ended the grant.
    test("a grant whose notification is lost returns nil if it is broken before the status check", () => {
      const tally = passed("thb-439", { short: true, moves: true });
      assert.ok(tally.of("locks granted in turn") > 0, "nobody had its turn");
      assert.ok(tally.of("waits that timed out") > 0, "nobody was told nil");
    });

    // An MGET was sent while there was only one group. It bounced after more were added, and ran again after a later
    // write had been answered.
    test("a read whose slots have moved does not run again behind a later write of its pipeline", () => {
      for (const seed of ["tho-38", "tht-313"]) {
        const tally = passed(seed, { short: true, moves: true });
        assert.ok(tally.of("groups founded") > 0, "there was one group to the end");
        assert.ok(tally.of("pipelines") > 0, "nobody sent a pipeline");
      }
    });

    // A snapshot began the cancellation of a wait, and a late grant then ended the wait at once.
    test("a waiter is not told that nothing was acquired before its cancellation is done", () => {
      const tally = passed("early-4046", { short: true, early: true, reads: "quorum" });
      assert.ok(tally.of("snapshots installed") > 0);
    });

    // The leader's disk was erased 5 ms after it had promoted a third voter, of which no other node knew yet.
    test("the simulator erases no disk that a group of two voters still needs", () => {
      const tally = passed("early-3127", {
        short: true,
        emptyDisks: true,
        early: true,
        reads: "quorum",
      });
      assert.ok(tally.of("snapshots installed") > 0);
    });

    // Group 0 changed leader during a deadlock search, and the new leader chose a different victim.
    test("a deadlock that two leaders of group 0 see is broken once", () => {
      const cycles = { lockClients: 12, clients: 1, cycles: true } as const;
      const cluster = { groups: 3, nodes: 3, ticks: 10_000 } as const;
      const faults = ["network", "handover"] as const;
      const tally = passed("mutant-15", { ...cycles, ...cluster, faults });
      assert.ok(tally.of("deadlock victims") > 10, "few were in a cycle");
      assert.ok(tally.of("handovers") > 10, "groups hardly changed hands");
    });

    // The simulator held events until the planned end of the pause, long after healing.
    test("a request to a paused node is answered as soon as the node resumes", () => {
      const tally = passed("hand-78", { lockClients: 8 });
      assert.ok(tally.of("pauses") > 0, "nobody was paused");
    });

    // The link broke while a snapshot chunk was being written. A checkpoint then started, and the node crashed.
    test("an aborted snapshot blocks checkpoints until its disk operations have finished", () => {
      const tally = passed("eyf-3-66", { nodes: 5, lockClients: 8 });
      assert.ok(tally.of("snapshots installed") > 0, "nobody got a snapshot");
    });

    // On receiving a snapshot, the node that proposed a wait abandoned it before checking the snapshot for the grant.
    test("a former leader delivers its clients' grants after installing a snapshot", () => {
      const tally = passed("22-78", { groups: 1, lockClients: 12 });
      assert.ok(tally.of("snapshots installed") > 0, "nobody got a snapshot");
    });

    // A lost batch was proposed again after its clients had timed out, so they received two replies.
    test("a client that has received UNKNOWN gets no second reply", () => {
      const tally = passed("latest-491", { groups: 3, lockClients: 12 });
      assert.ok(tally.of("handovers") > 0, "groups did not change hands");
    });

    // The reply said that the client held nothing, but its request stayed in the queue.
    test("a waiter stays queued when its node installs an older snapshot", () => {
      const tally = passed("61-168", { lockClients: 12 });
      assert.ok(tally.of("snapshots installed") > 0, "nobody got a snapshot");
    });

    // In a log without an entry the learner never counted as caught up, and PAXOS.REMOVENODE waited for its vote.
    test("a group that is created during a node replacement eventually has all voters", () => {
      const tally = passed("b-93", { moves: true, short: true });
      assert.ok(tally.of("groups founded") > 0, "no group was founded");
      assert.ok(tally.of("disks wiped") > 0, "no node was replaced");
    });

    // A status check reached the group before the request, but its reply arrived after QUEUED, so the client got nil.
    test("a stale status check that did not find a request does not end its wait", () => {
      const clients = { lockClients: 8, clients: 1, ticks: 2_000 } as const;
      const faults = ["network", "crash", "pause", "handover"] as const;
      const tally = passed("d-240", { moves: true, short: true, ...clients, faults });
      assert.ok(tally.of("waits that timed out") > 0, "no wait came to its end");
    });

    // A new node failed an assertion when asked for a ticket of a group that it had no replica of yet.
    test("a ticket of a newly created group is found by a node that does not know the group", () => {
      const tally = passed("moves2-178", { moves: true, short: true });
      assert.ok(tally.of("groups founded") > 0, "no group was founded");
    });

    test("the rare events of a cluster with placement all occur, and pass every check", () => {
      const total = new Tally();
      const missing = (): string =>
        RARE_WITH_PLACEMENT.filter((kind) => total.of(kind) === 0).join();
      for (let run = 1; run <= PLACED_RUNS_MAX && missing() !== ""; run += 1) {
        const needsDeadlock = total.of("remote deadlock victims") === 0 && run % 2 === 0;
        total.merge(passed(`rare-${run}`, needsDeadlock ? DEADLOCKED : PLACED));
      }
      assert.is(missing(), "");
    });

    for (const [subject, kind, given] of [
      ["a memory limit", "writes beyond the memory", { nodeBytesMax: SMALL_NODE_BYTES }],
      ["load-based balancing", "moves for the load", { nodeCapacity: SMALL_NODE_CAPACITY }],
      ["erased disks", "emptied nodes stopped", { emptyDisks: true }],
    ] as const) {
      test(`runs with placement and ${subject} pass every check`, () => {
        const small = { placement: "bootstrap", short: true, ...given } as const;
        const runs = Array.from({ length: PLACED_RUNS_MAX }, (_, run) => `${subject}-${run}`);
        assert.ok(runs.some((seed) => passed(seed, small).of(kind) > 0));
      });
    }

    // The operator waited for the drain before it added the node that the drain needed.
    test("a node is drained although another one loses its disk meanwhile", () => {
      const run = new DisasterRun({
        ...{ seed: "drain", without: new Set<number>(), trace: "off", write: () => undefined },
        given: { recovery: "mishaps", placement: "bootstrap", nodes: 4, groups: 2, faults: [] },
      });
      const { events, tally } = run;
      const cluster = new SimCluster(run, run.swarm, new Prng("drain"));
      const [, , lost, drained] = cluster.nodes as [SimNode, SimNode, SimNode, SimNode];
      cluster.start();
      events.runUntil(2_000_000);
      assert.ok(cluster.map.placement, "placement is on");
      cluster.injector.shrink(drained);
      cluster.injector.replace(lost);
      events.runUntil(10_000_000);
      assert.is(cluster.injector.unrest(), null);
      assert.equal([tally.of("disks wiped"), tally.of("nodes drained")], [1, 1]);
    });

    // The command had timed out, and the status check that followed failed just after the node applied the grant.
    test("a failed status check does not withdraw a grant that the node has seen", () => {
      replayPlaced("e-149");
    });

    // The new node took the members of group 1 for the whole cluster, and rejected the leader of group 0 as removed.
    test("a new node that receives another group before group 0 still joins", () => {
      assert.ok(replayPlaced("scale-321").of("nodes drained") > 0, "no node was drained");
    });

    test("a node that restarts with an erased disk may end its earlier sessions in a run without other faults", () => {
      assert.ok(replayPlaced("scale-8037", "mixed").of("disks emptied") > 0, "no disk was erased");
    });

    test("a DBSIZE in progress gets no reply if a split moves its database to the other cluster", () => {
      replayPlaced("scale-4470", "quorum");
    });

    test("the simulated operator corrects a delayed list of hosts that names a removed node", () => {
      assert.ok(replayPlaced("final-9033", "mixed").of("disks wiped") > 0, "no node was replaced");
    });

    test("a cluster that grows to six nodes reaches balance, and even load causes no move", () => {
      new SteadyCluster({ seed: "steady", nodes: 6, minutes: 1, write: () => undefined }).run();
    });

    test("a held feature level lasts through upgrades, rollbacks and faults, with and without placement", () => {
      const small = { upgrades: true, short: true, clients: 1, lockClients: 2, ticks: 6_000 };
      const faults = ["crash", "network", "handover"] as const;
      for (const given of [{ nodes: 3, groups: 4, moves: true }, PLACED]) {
        const isExercised = (seed: string): boolean =>
          passed(seed, { ...given, ...small, faults }).of("releases rolled back") > 0;
        assert.ok(["one", "two", "three", "four"].some(isExercised), "nothing was rolled back");
      }
    });

    test("leaders follow the last acknowledged preference through faults, with and without placement", () => {
      const small = { preference: true, short: true, clients: 1, lockClients: 2, zones: 2 };
      const faults = ["crash", "network", "handover", "members"] as const;
      for (const given of [{ nodes: 5, groups: 4 }, PLACED]) {
        const isExercised = (seed: string): boolean =>
          passed(seed, { ...given, ...small, ticks: 2_000, faults }).of("leader preferences") > 1;
        assert.ok(["one", "two", "three", "four"].some(isExercised), "no preference was set");
      }
    });

    for (const seed of ["r-48", "r-150"]) {
      test(`lost groups are abandoned under faults and slot moves, with seed ${seed}`, () => {
        const tally = replayRecovery(seed, "abandon");
        const groups =
          tally.of("groups loaded from a survivor") + tally.of("groups abandoned empty");
        assert.ok(groups > 0, "no group was abandoned");
      });
    }

    test("a cluster is restored from a survivor and then from a backup, while leases are held", () => {
      const tally = replayRecovery("r-5", "restore");
      const kinds = [
        "restores from a survivor",
        "restores from a backup",
        "leases across a recovery",
      ] as const;
      assert.equal(
        kinds.filter((kind) => tally.of(kind) === 0),
        [],
      );
    });

    test("a cluster whose nodes have all restarted is restored from a survivor", () => {
      const given = { nodes: 1, placement: "off", faults: ["crash"], faultEveryMs: 100 } as const;
      const usesSurvivor = (seed: string): boolean =>
        replayRecovery(seed, "restore", given).of("restores from a survivor") > 0;
      assert.ok(["r-2", "r-3", "r-4", "r-5", "r-6"].some(usesSurvivor));
    });

    // The removal had begun just before placement, so the node stayed a host and was never told that it had been
    // removed.
    test("a node that is removed while placement starts is replaced in its groups", () => {
      for (const seed of ["operator-861", "operator-3996"]) {
        const given = { recovery: "any", short: true } as const;
        const options = { seed, given, without: new Set<number>(), write: () => undefined };
        const outcome = runOnce({ ...options, trace: "off" });
        assert.ok(outcome.kind === "passed" && outcome.tally.of("removed nodes stopped") > 0, seed);
      }
    });

    for (const [seed, title] of Object.entries({
      "operator-95":
        "every lock is granted again after all clients have tried the isolated hosts of an abandoned group",
      "operator-2785": "a removed node stops before its clients lose their bound locks",
      "new-1e57b455-439": "a removal completes although the node has missed it and leads a group",
      "new-d2c2a966-15": "group 0 survives the promotion of a dead node in place of another",
    })) {
      test(title, () => {
        const given = { recovery: "any", short: true } as const;
        const options = { seed, given, without: new Set<number>(), write: () => undefined };
        assert.is(runOnce({ ...options, trace: "off" }).kind, "passed");
      });
    }

    test("cluster splits pass every check despite cancellations, concurrent slot moves and crashes", () => {
      const total = new Tally();
      const missing = (): string => OF_SPLITS.filter((kind) => total.of(kind) === 0).join();
      for (let run = 1; run <= 12 && missing() !== ""; run += 1) {
        total.merge(
          passed(`split-${run}`, { split: true, short: true, faults: ["crash", "network"] }),
        );
      }
      assert.is(missing(), "");
    });

    test("scans of the whole state find no mismatch across crashes, snapshots and moves", () => {
      const given = { verify: true, numbered: true, collections: true, history: true };
      assert.ok(passed("scans", { ...given, groups: 2, moves: true }).of("state scans") > 0);
    });

    test("address changes survive crashes and other membership changes, with and without placement", () => {
      const faults = ["crash", "network", "members"] as const;
      for (const given of [
        { faults, short: true },
        { ...PLACED, ticks: 800, lockClients: 2 },
      ]) {
        assert.ok(passed("addresses", { ...given, addresses: true }).of("address changes") > 0);
      }
    });

    test("the earlier sessions of a restarted node end in groups that it does not host", () => {
      // The session timeout is long, so that a restart ends the sessions before the silence does.
      const restarts = { nodes: 6, zones: 0, faultEveryMs: 250, sessionTimeoutMs: 1_500 };
      const given = { ...PLACED, ...restarts, lockClients: 10, placeEveryMs: 10_000 };
      const isCleanedUp = (seed: string): boolean =>
        passed(seed, given).of("remote boots cleaned up") > 0;
      assert.ok(["one", "two", "three", "four", "five", "six"].some(isCleanedUp));
    });

    // A scan's first step ran just before an entry with the same timestamp, and so missed that entry's lock.
    test("a LOCK.LIST scan may omit a lock that was acquired at the moment of its first page", () => {
      const tally = passed("eye-1-2", { lockClients: 8 });
      assert.ok(tally.of("locks granted in turn") > 0, "nobody had a turn");
    });
  },
  { timeoutMs: 120_000 },
);
