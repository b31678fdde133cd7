/** Tests of the guarantees that must hold under every fault. They run inside a lab (`lab.ts`). */
import * as assert from "uvu/assert";
import { RespError } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { EXTEND, UNLOCK, until } from "../libraries/support.ts";
import { Prng } from "../../src/base/prng.ts";
import type { ClusterOptions } from "./cluster.ts";
import { table, withTrial, type Felt, type Trial, type TrialOptions } from "./experiment.ts";
import { FAULT_KINDS, pause } from "./faults.ts";
import "./lab-rules.ts";
import { Lab } from "./lab.ts";
import { sufferPairs, sufferRound } from "./plan.ts";
import type { LoadOptions } from "./workload.ts";

const SEED = Number(process.env["CHAOS_SEED"] ?? 1);
const MINUTES = Number(process.env["CHAOS_MINUTES"] ?? 0);
/** Space for the preallocated log segments and the state. */
const DISK_BYTES = 160 * 1024 * 1024;
/** Limits the rounds per cluster, so that the history stays short enough to check. */
const ROUNDS_PER_TRIAL = 2;

const FULL_LOAD: LoadOptions = { lockers: 9, redlockers: 6, keepers: 5, probers: true };

/** Returns the options of a trial whose cluster supports every kind of fault. */
function options(name: string, nodes: number, seed: number): Omit<TrialOptions, "lab"> {
  const cluster: ClusterOptions = {
    nodes,
    groups: nodes,
    diskBytes: DISK_BYTES,
    movableClocks: true,
  };
  return { ...cluster, name, seed, load: FULL_LOAD };
}

async function inOwnLab(
  trial: Omit<TrialOptions, "lab">,
  body: (trial: Trial) => Promise<void>,
): Promise<Trial> {
  const lab = await Lab.create();
  try {
    return await withTrial({ ...trial, lab }, body);
  } finally {
    await lab.destroy();
  }
}

/** Runs trials with new seeds until the time is up. At least one trial runs. */
async function repeatedly(
  minutes: number,
  run: (seed: number) => Promise<readonly Felt[]>,
): Promise<readonly Felt[]> {
  const felt: Felt[] = [];
  const endMs = performance.now() + minutes * 60_000;
  for (let seed = SEED; felt.length === 0 || performance.now() < endMs; seed += 1) {
    felt.push(...(await run(seed)));
  }
  for (const row of table(felt)) console.log(`summary: ${row}`);
  return felt;
}

/** A run in which nothing happened proves nothing. */
function assertNotVacuous({ load, history, resource, felt }: Trial): void {
  const { answered: done, unknown } = history.count();
  const { ioredis, redlock4, redlock5 } = load.grants;
  assert.ok(done > 1_000 * felt.length, `only ${done} operations were acknowledged`);
  assert.ok(unknown > 0, "no operation was cut off");
  assert.ok(Math.min(ioredis, redlock4, redlock5) > 10 * felt.length, "hardly any lock was taken");
  assert.ok(resource.writes > 100 * felt.length, "the resource was hardly used");
  assert.ok(load.extensions > 0, "no lease was extended");
  assert.ok(load.deaths > 0, "no holder died");
  assert.ok(
    history.calls.some(({ node, outcome }) => node === 0 && outcome === "answered"),
    "no agent was used",
  );
  assert.ok(load.moves > 0, "no client had to move on");
}

function summary({ cluster, agents, load, history, resource }: Trial): void {
  const { answered, refused, unknown, reasons } = history.count();
  const { ioredis, redlock4, redlock5 } = load.grants;
  const why = [...reasons].map(([reason, count]) => `${count} ${reason}`).join(", ");
  console.log(
    `summary: ${cluster.nodes.length} nodes: ${answered} operations done, ${refused} refused, ` +
      `${unknown} unknown (${why.replaceAll(/\.(?=,|$)/g, "")})`,
  );
  console.log(`summary: ${agents.flatMap(({ switches }) => switches).length} switches of agents`);
  console.log(
    `summary: locks taken: ${ioredis} ioredis, ${redlock4} redlock 4, ${redlock5} redlock 5; ` +
      `${load.extensions} extended, ${load.deaths} holders died; guarded resource: ` +
      `${resource.visits} visits, ${resource.writes} writes, ${resource.fenced} fenced, 0 violations`,
  );
}

suite(
  "chaos/three nodes",
  (test) => {
    test("during any fault on one node, all guarantees hold and every group resumes its writes", async () => {
      const felt = await repeatedly(MINUTES / 2, async (seed) => {
        const random = new Prng(`plan ${seed}`);
        const trial = await inOwnLab(options("three", 3, seed), async (running) => {
          await sufferRound(running, random);
          if (MINUTES > 0) {
            for (let more = 1; more < ROUNDS_PER_TRIAL; more += 1) {
              await sufferRound(running, random);
            }
          }
        });
        summary(trial);
        assertNotVacuous(trial);
        return trial.felt;
      });

      for (const kind of FAULT_KINDS) {
        assert.ok(
          felt.some(({ kinds }) => kinds.includes(kind)),
          `no ${kind} was tried`,
        );
      }
    });
  },
  { timeoutMs: 600_000 + MINUTES * 60_000 },
);

suite(
  "chaos/five nodes",
  (test) => {
    test("during simultaneous faults on two nodes, all guarantees hold and every group resumes its writes", async () => {
      await repeatedly(MINUTES / 2, async (seed) => {
        const random = new Prng(`pairs ${seed}`);
        const trial = await inOwnLab({ ...options("five", 5, seed), leases: [2, 4] }, (running) =>
          sufferPairs(running, random, 5),
        );
        summary(trial);
        assertNotVacuous(trial);
        return trial.felt;
      });
    });
  },
  { timeoutMs: 600_000 + MINUTES * 60_000 },
);

suite(
  "chaos/stopped leader",
  (test) => {
    test("a stopped leader, with or without a lease, gives no stale reply when it resumes", async () => {
      const load: LoadOptions = { lockers: 6, redlockers: 4, keepers: 2, probers: true };
      const cluster = { nodes: 3, groups: 3, diskBytes: null, movableClocks: false };

      const trial = await inOwnLab(
        { ...cluster, leases: [1], name: "stopped", seed: SEED, load },
        async (running) => {
          for (let group = 0; group < cluster.groups; group += 1) await stopLeader(running, group);
        },
      );

      summary(trial);
    });
  },
  { timeoutMs: 120_000 },
);

/**
 * A client of the leader holds one lock with a long lease and one with a short lease. While the leader is
 * paused, the other nodes grant the expired lock to another client and release the long one. When the old
 * leader resumes, it must not serve the requests in its sockets from its stale state.
 */
async function stopLeader({ cluster, load }: Trial, group: number): Promise<void> {
  // No node knows a leader while the group returns to its preferred node.
  let leader = 0;
  await until(
    "the group has a leader",
    async () => {
      leader = (await cluster.leaders())[group] ?? 0;
      return leader !== 0;
    },
    15_000,
  );
  const stopped = cluster.node(leader);
  const other = cluster.node(cluster.ids.find((id) => id !== leader) ?? 0);
  const [short, long] = [`${load.tag(group)}:short`, `${load.tag(group)}:long`];
  const [old, sleeper, fresh] = [
    await stopped.client(),
    await stopped.client(),
    await other.client(),
  ];
  try {
    assert.is(await old.call("SET", short, "old", "NX", "PX", 1_000), "OK");
    assert.is(await old.call("SET", long, "old", "NX", "PX", 600_000), "OK");
    const oldToken = BigInt(String(await old.call("LOCK.TOKEN", short)));

    const fault = pause(cluster, leader);
    await fault.start();
    const answers = sleeper.pipeline([
      ["GET", short],
      ["GET", long],
      ["PTTL", long],
      ["SET", short, "late", "NX", "PX", 60_000],
      ["EVAL", EXTEND, 1, short, "old", 60_000],
      ["EVAL", UNLOCK, 1, long, "old"],
      ["GET", long],
    ]);
    // The promise is awaited below. Its rejection must not hide an earlier failure.
    answers.catch(() => undefined);
    await until(
      "the short lease ends",
      async () => {
        const reply = await fresh.call("SET", short, "new", "NX", "PX", 600_000);
        return reply === "OK";
      },
      10_000,
    );
    assert.is(await fresh.call("EVAL", UNLOCK, 1, long, "old"), 1);
    assert.is(await fresh.call("SET", long, "new", "NX", "PX", 600_000), "OK");
    const newToken = BigInt(String(await fresh.call("LOCK.TOKEN", short)));
    await fault.heal();

    assert.ok(newToken > oldToken, `token ${newToken} after ${oldToken}`);
    const [shortOwner, longOwner, left, late, extended, freed, atLast] = await answers;
    assertOneOf(shortOwner, ["new"]);
    assertOneOf(longOwner, ["new"]);
    if (!(left instanceof RespError)) assert.ok(Number(left) > 590_000, `${String(left)} ms left`);
    assertOneOf(late, [null]);
    assertOneOf(extended, [0]);
    assertOneOf(freed, [0]);
    assertOneOf(atLast, ["new"]);
    assert.is(await fresh.call("GET", short), "new");
    assert.is(await fresh.call("GET", long), "new");
    assert.is(await fresh.call("DEL", short, long), 2);
  } finally {
    for (const client of [old, sleeper, fresh]) client.close();
  }
}

/** Asserts that the reply is an allowed value or an error that reports unavailability. */
function assertOneOf(reply: unknown, allowed: readonly unknown[]): void {
  if (reply instanceof RespError) {
    assert.match(reply.message, /^(?:TRYAGAIN|CLUSTERDOWN|UNKNOWN) /);
    return;
  }
  assert.ok(allowed.includes(reply), `${String(reply)} instead of ${allowed.join(" or ")}`);
}
