/** Simulates each feature with a few seeds, and checks that the runs exercise it. Also tests replay and minimisation. */
import * as assert from "uvu/assert";
import { EXIT, minimise, runOnce } from "./outcome.ts";
import { options, passed } from "./short-runs.ts";
import { DRIFT_BEYOND, FAULT_KINDS } from "./swarm.ts";
import { OF_MIGRATIONS, Tally } from "./tally.ts";
import { suite } from "../support/suite.ts";

suite(
  "sim/features",
  (test) => {
    test("a tenant that runs into its limits leaves no lock without a lease, under faults and moves", () => {
      const { tally } = passed("tenant", {
        faults: FAULT_KINDS,
        tenant: true,
        moves: true,
        groups: 2,
      });
      for (const kind of ["rolled back", "over rate", "over quota"] as const)
        assert.ok(tally.of(kind) > 0, kind);
    });

    test("[T1 T2 T3 T4 T5] one side has a tenant's keys while commands move them, die and freeze", () => {
      const given = { migration: true, moves: true, groups: 2, nodes: 3, faults: FAULT_KINDS };
      const load = {
        clients: 1,
        lockClients: 0,
        ticks: 2_000,
        faultEveryMs: 600,
        delayUsMost: 1_000,
      };
      const total = new Tally();
      for (let run = 0; run < 10 && OF_MIGRATIONS.some((kind) => total.of(kind) === 0); run += 1)
        total.merge(passed(`back-${run}`, { ...given, ...load }).tally);
      for (const kind of OF_MIGRATIONS) assert.ok(total.of(kind) > 0, kind);
    });

    test("resent commands run at most once, under faults, moves and the loss of a group", () => {
      const given = { resends: true, short: true, moves: true, ticks: 1_000, clients: 2 };
      const { tally } = passed("resends", { ...given, faults: FAULT_KINDS, receiptKeptMs: 100 });
      tally.merge(passed("resends", { ...given, faults: [], recovery: "abandon" }).tally);
      for (const kind of ["stored replies", "copies below a horizon", "moves"] as const) {
        assert.ok(tally.of(kind) > 0, kind);
      }
    });

    test("history sinks hold every event or a gap, under faults and moves", () => {
      const given = { history: true, faults: FAULT_KINDS, moves: true, short: true };
      const { tally } = passed("history", { ...given, ticks: 1_500, clients: 1, lockClients: 3 });
      assert.ok(tally.of("history events") > 0);
    });

    test("a node with damaged files writes every row again, under faults and moves", () => {
      const given = {
        damage: true,
        faults: FAULT_KINDS,
        short: true,
        ticks: 1_500,
        lockClients: 6,
      };
      const total = passed("damage", {
        ...given,
        history: true,
        numbered: true,
        moves: true,
      }).tally;
      total.merge(passed("more damage", { ...given, polling: true, collections: true }).tally);
      assert.ok(total.of("damaged groups rewritten") > 0);
    });

    test("SET NX clients share the queues of lock clients, under faults and moves", () => {
      const { tally } = passed("polling", {
        polling: true,
        ticks: 1_000,
        faults: ["handover", "pause"],
        moves: true,
        short: true,
        clients: 1,
        lockClients: 3,
      });
      assert.ok(tally.of("SET NX granted in turn") > 0);
      assert.ok(tally.of("places used") > 0);
    });

    test("each lock holder keeps its client identity through faults, slot moves and replica moves", () => {
      const given = {
        identities: true,
        faults: FAULT_KINDS,
        clients: 3,
        lockClients: 4,
        ticks: 1_200,
      };
      const { tally } = passed("who", { ...given, moves: true, groups: 2 });
      assert.ok(tally.of("grants") > 0 && tally.of("locks granted at once") > 0);
      passed("whom", { ...given, placement: "bootstrap", nodes: 4, groups: 2 });
    });

    test("clients that wait for locks survive every kind of fault, and are granted their locks", () => {
      const total = new Tally();
      for (const seed of ["in turn", "in line", "in order", "in time"]) {
        total.merge(passed(seed, { faults: FAULT_KINDS, lockClients: 10 }).tally);
      }
      for (const kind of [
        "locks granted at once",
        "locks granted in turn",
        "locks granted together",
        "locks granted over groups",
        "packets of ties",
        "locks taken once more",
        "locks bound",
        "readers that wrote",
        "writers that read",
        "waits that timed out",
        "waits interrupted",
        "connections closed",
        "sessions resumed",
        "requests withdrawn",
        "tickets",
        "tickets claimed",
        "tickets cancelled",
        "walks through all locks",
      ] as const) {
        assert.ok(total.of(kind) > 0, `no run had any ${kind}`);
      }
    });

    test("slots move and groups are created under every kind of fault", () => {
      const total = new Tally();
      const given = { faults: FAULT_KINDS, moves: true, short: true, ticks: 1_000, clients: 2 };
      for (const seed of ["to", "and", "fro", "again"]) total.merge(passed(seed, given).tally);
      for (const kind of [
        "packets of moves",
        "packets of ties",
        "groups founded",
        "answers of moved",
        "pipelines",
      ] as const) {
        assert.ok(total.of(kind) > 0, `no run had any ${kind}`);
      }
    });

    test("nodes that restart with an empty disk are stopped, even a majority of the initial members", () => {
      for (const [nodes, addedNodes] of [
        [1, 2],
        [3, 2],
        [3, 0],
      ] as const) {
        const given = { nodes, addedNodes, emptyDisks: true, ticks: 5_000, clients: 1, groups: 1 };
        const { tally } = passed("lost", {
          ...given,
          faults: ["clock"],
          lockClients: 0,
          thinkMs: 30,
        });
        assert.ok(tally.of("emptied majorities") > 0, `${nodes} + ${addedNodes} nodes`);
        assert.ok(tally.of("emptied nodes stopped") > 0, `${nodes} + ${addedNodes} nodes`);
      }
    });

    test("[D6] every initial member is replaced under faults, while the newest member leads", () => {
      for (const placement of ["off", "bootstrap"] as const) {
        const given = { turnover: true, short: true, placement, nodes: 3, clients: 2 };
        const replayed = { pageEntries: 4, keptEntries: 8_192, faults: FAULT_KINDS };
        assert.is(passed("turnover", { ...given, ...replayed }).tally.of("complete turnovers"), 1);
      }
    });

    test("holders of hashes and sorted sets keep their tokens through crashes and slot moves", () => {
      const given = {
        collections: true,
        moves: true,
        groups: 2,
        nodes: 3,
        clients: 1,
        lockClients: 0,
      };
      const { tally } = passed("collections", { ...given, faults: ["crash", "handover"] });
      assert.ok(tally.of("collection grants") > 20);
      assert.ok(tally.of("rows moved") > 0);
    });

    test("hash fields keep their TTLs and tokens through crashes and slot moves", () => {
      const given = { fields: true, moves: true, groups: 2, nodes: 3 };
      const load = { clients: 1, lockClients: 0, ticks: 4_000 };
      const { tally } = passed("fields-2", { ...given, ...load, faults: ["crash", "handover"] });
      assert.ok(tally.of("field reads") > 10);
      assert.ok(tally.of("expired fields taken") > 0);
      assert.ok(tally.of("rows moved") > 0);
    });

    test("late numbered requests are rejected through crashes and slot moves", () => {
      const given = { numbered: true, moves: true, groups: 2, nodes: 3, cycles: false };
      const load = { clients: 1, lockClients: 6, ticks: 1_500 };
      const { tally } = passed("numbered", { ...given, ...load, faults: ["crash", "handover"] });
      assert.ok(tally.of("late requests rejected") > 5);
      assert.ok(tally.of("rows moved") > 0);
    });

    test("Redlock clients exclude each other while nodes are added and replaced", () => {
      const given = { redlock: true, ticks: 4_000, clients: 1, groups: 2, nodes: 3, thinkMs: 30 };
      const run = (seed: string): Tally =>
        passed(seed, { ...given, faults: ["clock"], lockClients: 0 }).tally;
      const tally = run("votes");
      tally.merge(run("ports-2"));
      assert.ok(tally.of("member changes") > 0);
      assert.ok(tally.of("Redlock lists changed") > 0);
      assert.ok(tally.of("Redlock locks changed ports") > 0);
      assert.ok(tally.of("Redlock tokens") > 0);
    });

    test("nodes serve groups that they do not host, while replicas move under faults", () => {
      const cluster = { placement: "bootstrap", nodes: 5, groups: 3, ticks: 1_500 } as const;
      const clients = { clients: 1, lockClients: 4, cycles: false, scripts: false, thinkMs: 30 };
      const { tally } = passed("remote", {
        ...cluster,
        ...clients,
        faults: ["network", "handover"],
      });
      for (const kind of ["writes", "watches", "queries", "events"] as const) {
        assert.ok(tally.of(`remote ${kind}`) > 0, `no remote ${kind}`);
      }
    });

    test("the same seed reproduces a run exactly, and a different seed gives a different run", () => {
      for (const seed of ["again", "and again"]) {
        assert.is(passed(seed).digest, passed(seed).digest);
      }
      assert.is.not(passed("again").digest, passed("and again").digest);
    });

    test("a minimised failing run still fails in the same way", () => {
      const given = { driftPpm: 20_000, driftFactor: DRIFT_BEYOND, faults: FAULT_KINDS };
      const run = options("drift", given);
      const failed = runOnce(run);
      if (failed.kind === "passed") throw new Error("it must fail");
      const small = minimise(run, failed, 12);
      assert.ok(small.kinds.length < FAULT_KINDS.length, small.kinds.join(","));
      const again = runOnce({
        ...run,
        given: { ...run.given, faults: small.kinds },
        without: small.without,
      });
      assert.is(again.kind === "failed" ? again.exit : EXIT.ok, failed.exit);
    });
  },
  { timeoutMs: 60_000 },
);
