/** The fair queue under random loads. `QUEUE_RUNS` sets the number of runs per test. */
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { suite } from "../support/suite.ts";
import {
  checkFairness,
  checkNoIdling,
  checkNoStarvation,
  checkTurns,
  SETTLED_MS,
} from "./fair-queue/checkers.ts";
import type { Load } from "./fair-queue/queue-run.ts";
import { QueueRun } from "./fair-queue/queue-run.ts";

const RUNS = Number(process.env["QUEUE_RUNS"] ?? 6);
const DURATION_MS = 3_500;

/** Runs the loads that `draw` returns, with the checkers that apply to every run. Loads that pause to think are light. */
function simulate(
  name: string,
  draw: (random: Prng, index: number) => readonly Load[],
  check: (run: QueueRun) => void,
): void {
  for (let index = 0; index < RUNS; index += 1) {
    const random = new Prng(`${name} ${index}`);
    const shape = {
      nodes: 1 + (index % 3),
      roundTripMs: random.between(1, 5),
      durationMs: DURATION_MS,
    };
    const loads = draw(random, index);
    const run = new QueueRun({ ...shape, loads }, name);
    checkNoIdling(run);
    checkNoStarvation(
      run,
      loads.filter(({ thinkMs }) => thinkMs !== undefined),
    );
    check(run);
  }
}

function light(flow: Load["flow"]): Load {
  return { flow, clients: 3, workMs: 0.05, thinkMs: 20 };
}

/** Returns the part of the log's time that a load has used, once the run has settled. */
function share({ sent }: QueueRun, load: Load | undefined): number {
  const own = sent.filter(
    (one) => one.load === load && one.answeredMs > SETTLED_MS && one.answeredMs < DURATION_MS,
  );
  return (own.length * (load?.workMs ?? 0)) / (DURATION_MS - SETTLED_MS);
}

suite(
  "sim/fair queue",
  (test) => {
    test("busy tenants and users get equal work, and a light flow is not held up", () => {
      const busy = (random: Prng, flow: Load["flow"]): Load => ({
        flow,
        clients: random.pick([60, 300]),
        workMs: random.pick([1, 1.5, 3]),
      });
      simulate(
        "fairness",
        (random) => [busy(random, 0), busy(random, "ann"), busy(random, "bob"), light(1)],
        (run) => checkFairness(run, run.shape.loads.slice(0, 3)),
      );
    });

    test("a flow that is alone keeps the log busy, whatever its commands cost", () => {
      simulate(
        "alone",
        (random, index) => [
          {
            flow: 0,
            clients: 60,
            workMs: [50, 5, 0.5, 20][index % 4] ?? 0,
            isUnique: random.chance(1, 2),
          },
        ],
        (run) => assert.ok(share(run, run.shape.loads[0]) > 0.95),
      );
    });

    test("long scripts are spaced out, and hold up neither other flows nor the short commands of their own", () => {
      simulate(
        "long",
        (random) => [
          {
            flow: "bug",
            clients: 30,
            workMs: random.pick([30, 100]),
            isUnique: random.chance(1, 2),
          },
          light("bug"),
          light(0),
        ],
        (run) => {
          const { loads, nodes } = run.shape;
          const used = share(run, loads[0]);
          // A node without a replica hears too late of a script that runs only once.
          const isSpaced = loads[0]?.isUnique !== true || nodes === 1;
          assert.ok(used > 0.15 && (used < 0.7 || !isSpaced), String(used));
        },
      );
    });

    test("the first burst of large reads or new scripts holds up no other flow", () => {
      simulate(
        "burst",
        (random, index) => [
          {
            flow: 0,
            clients: 200,
            workMs: random.pick([5, 30, 80]),
            isRead: index % 2 === 0,
            fromMs: SETTLED_MS + 100,
          },
          light(1),
        ],
        () => undefined,
      );
    });

    test("the nodes take turns for a flow's very long scripts, and each gets its turns", () => {
      simulate(
        "turns",
        (random) => [
          { flow: 0, clients: 6, workMs: random.pick([60, 100]), fromMs: 500 },
          light(0),
          light(1),
        ],
        (run) => {
          checkTurns(run);
          const served = run.sent.filter(
            ({ load, answeredMs }) => load === run.shape.loads[0] && answeredMs < DURATION_MS,
          );
          assert.is(new Set(served.map(({ node }) => node)).size, run.shape.nodes);
        },
      );
    });

    const besideOthers: Record<string, readonly [Load, Load]> = {
      "a user's long transactions do not slow down those of another user": [
        { flow: "ann", clients: 1, workMs: 90, thinkMs: 300, isTransaction: true },
        { flow: "bob", clients: 30, workMs: 0.05, thinkMs: 50, isTransaction: true },
      ],
      "one long script does not slow down a tenant's generated scripts": [
        { flow: 0, clients: 1, workMs: 12, thinkMs: 60_000, fromMs: SETTLED_MS },
        { flow: 0, clients: 30, workMs: 0.05, thinkMs: 50, isUnique: true },
      ],
    };
    for (const [title, [other, honest]] of Object.entries(besideOthers)) {
      test(title, () => {
        const loads = [other, honest, light(1)];
        const run = new QueueRun({ nodes: 3, roundTripMs: 5, durationMs: 5_000, loads }, title);
        const waits = run.sent.flatMap(({ load, sentMs, startedMs }) =>
          load === honest && sentMs > SETTLED_MS && startedMs < Infinity ? startedMs - sentMs : [],
        );
        assert.ok(waits.length > 1_000, `only ${waits.length} commands started`);
      });
    }

    test("a slow disk or network does not limit flows that leave the log idle", () => {
      const loads = [0, 1, 2].map((flow) => ({ flow, clients: 12, workMs: 2 }));
      const run = new QueueRun({ nodes: 3, roundTripMs: 500, durationMs: 6_000, loads }, "slow");
      const waits = run.sent.flatMap(({ sentMs, startedMs }) =>
        sentMs > SETTLED_MS && startedMs < Infinity ? startedMs - sentMs : [],
      );
      assert.ok(waits.length > 100);
      assert.ok(Math.max(...waits) < 100, `a command waited ${Math.max(...waits)} ms to start`);
    });

    test("the queue does not move into the log of slow, saturated nodes", () => {
      const loads = [{ flow: 0, clients: 600, workMs: 0.5 }, light(1)];
      const shape = { nodes: 3, roundTripMs: 2, durationMs: 12_000, slowness: 8, loads };
      const waits = new QueueRun(shape, "saturated").sent.flatMap(({ load, sentMs, answeredMs }) =>
        load === loads[1] && sentMs > 6_000 && answeredMs < Infinity ? answeredMs - sentMs : [],
      );
      assert.ok(waits.length > 0);
      assert.ok(Math.max(...waits) < 400, `a light flow waited ${Math.max(...waits)} ms`);
    });

    test("commands that wait for a failed group hold up no other flow", () => {
      simulate(
        "stuck",
        () => [{ flow: 0, clients: 60, workMs: 1, stuckFromMs: 2_000 }, light(1), light("ann")],
        () => undefined,
      );
    });
  },
  { timeoutMs: 120_000 },
);
