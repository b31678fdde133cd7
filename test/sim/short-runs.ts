/** Runs short simulations inside a test. */
import type { Passed } from "./outcome.ts";
import { runOnce } from "./outcome.ts";
import type { RunOptions } from "./simulation.ts";
import type { Swarm } from "./swarm.ts";

export const options = (seed: string, given: Partial<Swarm> = {}): RunOptions => ({
  seed,
  given: { ticks: 2_000, clients: 8, moves: false, emptyDisks: false, redlock: false, ...given },
  without: new Set(),
  trace: "off",
  write: () => undefined,
});

export function passed(seed: string, given: Partial<Swarm> = {}): Passed {
  const outcome = runOnce(options(seed, given));
  if (outcome.kind === "passed") return outcome;
  throw new Error(
    `${outcome.reason}\n${outcome.stack}\n` +
      `replay: npm run sim -- --seed=${seed} --ticks=2000 --clients=8 --no-moves ` +
      (given.redlock === true ? "--redlock " : "--no-redlock ") +
      (given.emptyDisks === true ? "--empty-disks" : "--no-empty-disks"),
  );
}
