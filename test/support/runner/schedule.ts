/** Decides which end-to-end files run at the same time. A lane runs one file after another. */
import type { Tag, TestFile } from "./test-files.ts";

/**
 * Runs one background lane during `unitTests`. Three phases follow:
 *
 * 1. `timed` files run one at a time, with one background lane.
 * 2. `timed-light` files run two at a time. A second background lane starts.
 * 3. The other files run two at a time, and three once the background lanes have finished. `slow` files start first.
 *
 * These numbers are for each pair of cores. Only `timed` files always run one at a time, because they share the disk.
 */
export async function schedule(
  files: readonly TestFile[],
  run: (file: TestFile) => Promise<void>,
  backgroundLane: () => Promise<void>,
  corePairs = 1,
  unitTests: Promise<unknown> = Promise.resolve(),
): Promise<void> {
  const order: readonly Tag[] = ["timed", "timed-light", "slow"];
  const tagged = (tag?: Tag): TestFile[] =>
    files.filter(({ tags }) => order.find((each) => tags.includes(each)) === tag);
  const lane = async (queue: TestFile[]): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) await run(next);
  };

  const perPair = (count: number, start: () => Promise<void>): Promise<unknown> =>
    Promise.all(Array.from({ length: count * corePairs }, start));
  const light = tagged("timed-light");
  const untimed = [...tagged("slow"), ...tagged()];

  const timed = unitTests.then(() => lane(tagged("timed")));
  const background = Promise.all([
    perPair(1, backgroundLane),
    timed.then(() => perPair(1, backgroundLane)),
  ]);
  const allTimed = timed.then(() => perPair(2, () => lane(light)));
  await Promise.all([
    allTimed.then(() => perPair(2, () => lane(untimed))),
    Promise.all([allTimed, background]).then(() => perPair(1, () => lane(untimed))),
  ]);
}
