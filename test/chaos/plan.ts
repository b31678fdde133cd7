/**
 * Schedules faults from the seed, so that a run can be repeated. Each round includes every kind of fault.
 * Faults hit only a minority at a time, usually including a leader.
 */
import type { Prng } from "../../src/base/prng.ts";
import type { Cluster } from "./cluster.ts";
import type { Trial } from "./experiment.ts";
import {
  clockJump,
  diskFull,
  kill,
  oneWay,
  partition,
  pause,
  rollingRestart,
  type Fault,
} from "./faults.ts";

/** Steps of wall clocks, in seconds: a minute, an hour, a day and more, forward and back. */
const CLOCK_STEPS = [60, -60, 3_600, -3_600, 90_000, -90_000];

/** Longer than a leader lease, an election and the detection of a silent link combined. */
const HOLD_MS = 3_500;
/** How long a killed node stays away. */
const AWAY_MS = 1_500;

/** One round: every kind of fault, in an order drawn from the seed. */
export async function sufferRound(trial: Trial, random: Prng): Promise<void> {
  const { cluster } = trial;
  const on = (fault: (id: number) => Fault, forMs = HOLD_MS) => {
    return async () => trial.suffer([fault(await victim(cluster, random))], forMs);
  };
  const steps: (() => Promise<unknown>)[] = [
    on((id) => kill(cluster, id), AWAY_MS),
    on((id) => kill(cluster, id), AWAY_MS),
    on((id) => pause(cluster, id)),
    on((id) => partition(cluster, [id])),
    on((id) => oneWay(cluster, { id, deaf: true, cut: "all" })),
    on((id) => oneWay(cluster, { id, deaf: false, cut: "all" })),
    on((id) => oneWay(cluster, { id, deaf: true, cut: "messages" })),
    on((id) => oneWay(cluster, { id, deaf: false, cut: "messages" })),
    on((id) => diskFull(cluster, id), AWAY_MS),
    async () => {
      await cluster.settled();
      await trial.suffer([rollingRestart(cluster)], 0);
    },
    async () => {
      await cluster.settled();
      await trial.suffer([clockJump(cluster, steppedClocks(cluster, random))], HOLD_MS);
    },
  ];
  for (const step of shuffled(steps, random)) await step();
}

/** Waits for a healthy cluster and usually picks a leader, because losing a follower has little effect. */
async function victim(cluster: Cluster, random: Prng): Promise<number> {
  const leader = random.pick(await cluster.settled());
  return random.chance(1, 5) ? random.pick(cluster.ids) : leader;
}

/** Injects two different kinds of fault into two of five nodes simultaneously. */
export async function sufferPairs(trial: Trial, random: Prng, count: number): Promise<void> {
  const { cluster } = trial;
  const kinds: ((id: number) => Fault)[] = [
    (id) => kill(cluster, id),
    (id) => pause(cluster, id),
    (id) => oneWay(cluster, { id, deaf: random.chance(1, 2), cut: "messages" }),
    (id) => diskFull(cluster, id),
  ];
  for (let round = 0; round < count; round += 1) {
    const first = await victim(cluster, random);
    const second = random.pick(cluster.ids.filter((id) => id !== first));
    if (round % 3 === 2) {
      await trial.suffer([partition(cluster, [first, second])], HOLD_MS);
      continue;
    }
    const [one, other] = shuffled(kinds, random);
    if (one === undefined || other === undefined) throw new Error("there are kinds enough");
    const clocks = clockJump(cluster, steppedClocks(cluster, random));
    await trial.suffer([one(first), other(second), clocks], HOLD_MS);
  }
}

function steppedClocks(cluster: Cluster, random: Prng): number[] {
  return cluster.ids.map(() => random.pick(CLOCK_STEPS));
}

function shuffled<Item>(items: readonly Item[], random: Prng): Item[] {
  const left = [...items];
  const drawn: Item[] = [];
  while (left.length > 0) drawn.push(...left.splice(random.below(left.length), 1));
  return drawn;
}
