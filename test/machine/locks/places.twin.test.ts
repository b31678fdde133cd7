/** Runs random polling clients and lock requests on the machine and on the reference model, and restores checkpoints. */
// runner: slow
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
} from "../../../src/machine/locks/lock-operation.ts";
import { isCall } from "../../../src/machine/replies/results.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { Comparison } from "../../twin/lock-comparison.ts";
import { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import { Disk } from "../machine-fixture.ts";
import { commandOf, CommandRig } from "./command-rig.ts";
import { asking, askingAll, permits, SHARED, withOptions } from "./lock-rig.ts";

const RUNS = Number(process.env["PLACES_TWIN_RUNS"] ?? 8);
const KEYS = ["j", "k"];

type Request = LockAcquireOperation | LockAcquireAllOperation;

/** Picks a random next step. `attempts` lists the NX requests so far, and a new one is appended to it. */
function draw(random: Prng, attempts: Request[]): Operation {
  const [key, value] = [random.pick(KEYS), random.pick(["a", "b", "c", "d", "e"])];
  const terms = {
    ttlMs: random.pick([200, 2_000]),
    waitMs: random.pick([0, 50, 400]),
    node: random.between(1, 2),
  };
  const last = attempts.at(-1);
  if (random.chance(2, 5) || last === undefined) {
    const more = { ...terms, session: `nx-${attempts.length}` };
    const request = value === "e" ? askingAll(KEYS, value, more) : asking(key, value, more);
    attempts.push(request);
    return request;
  }
  if (random.chance(2, 3))
    return commandOf(random.pick([`set ${key} ${value} nx px 300`, `del ${key}`]));
  const { session, node, boot, request } = last;
  return random.pick<Operation>([
    asking(key, value, terms),
    asking(key, value, {
      ...terms,
      ...random.pick([SHARED, permits(1, 2), { priority: 1, delayMs: 40 }]),
    }),
    withOptions(key, {
      maxWaiters: random.pick([0, 0, 3]),
      policy: random.pick(["fifo", "priority"] as const),
    }),
    { kind: "lock-node-lost", node, boot, graceMs: random.pick([0, 33]) },
    {
      kind: "lock-withdraw",
      session,
      node,
      boot,
      request: last.kind === "lock-acquire" ? request : 0,
    },
  ]);
}

function check(seed: number): void {
  const [random, rig, disk] = [new Prng(`places ${seed}`), new CommandRig(0), new Disk()];
  const [twin, comparison] = [new LockMachineTwin(), new Comparison()];
  const attempts: Request[] = [];
  let called: Request | undefined;
  for (let step = 0; step < 400; step += 1) {
    rig.pass(random.below(random.chance(1, 40) ? 2_500 : 30));
    const operation =
      called !== undefined && random.chance(2, 3)
        ? { ...called, request: 1e9 + step }
        : draw(random, attempts);
    const replies = [rig.apply(operation)];
    const outcomes = rig.outcomes.splice(0);
    twin.begin({ nowMs: rig.nowMs, wallMs: rig.wallMs, level: FEATURE_LEVEL });
    comparison.answers(
      [operation],
      { replies, outcomes },
      { replies: [twin.run(operation)], outcomes: twin.takeOutcomes() },
    );
    for (const key of KEYS) {
      for (const read of [commandOf(`lock.info ${key}`), commandOf(`lock.queue ${key}`)]) {
        comparison.reply(
          rig.read(read),
          twin.read(read, rig),
          `seed ${seed}, step ${step}, ${key}`,
        );
      }
    }
    const call = outcomes.find(({ reply }) => isCall(reply));
    called = attempts.find(({ session }) => session === call?.session);
    if (step % 3 === 0) disk.slice(rig.machine, 2);
    if (step % 20 !== 0) continue;
    disk.write(rig.machine);
    const restored = disk.restore(rig.options);
    assert.is(restored.digest(), rig.machine.digest());
    assert.is(restored.inspect.stateBytes, rig.machine.inspect.stateBytes);
  }
  rig.after(10_000).after(10_000);
  assert.is(rig.machine.inspect.waiterCount, 0);
}

suite("machine/locks/places.twin", (test) => {
  test("[L18] replies and queues match the reference model, and survive checkpoints", () => {
    for (let seed = 0; seed < RUNS; seed += 1) check(seed);
  });
});
