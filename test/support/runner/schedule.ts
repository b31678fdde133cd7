/** Decides which end-to-end files run at the same time. A lane runs one file after another. */
import type { Tag, TestFile } from "./test-files.ts";

/**
 * End-to-end files start after `unitTests`, in three phases:
 *
 * 1. `timed` files run alone.
 * 2. `timed-light` files run two at a time, with one background lane.
 * 3. The other files run in three lanes, of which two finish the background work first. `slow` files start first.
 *
 * These numbers are for each pair of cores. Only `timed` files always run one at a time, because they share the disk.
 * Without such files, the first background lane starts during `unitTests`.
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

  const timed = tagged("timed");
  if (timed.length > 0) await unitTests.then(() => lane(timed));
  const lightEnded = unitTests.then(() => perPair(2, () => lane(light)));
  const untimedLane = async (): Promise<void> => lightEnded.then(() => lane(untimed));
  await Promise.all([
    perPair(1, () => backgroundLane().then(untimedLane)),
    perPair(1, () => lightEnded.then(backgroundLane).then(untimedLane)),
    perPair(1, untimedLane),
  ]);
}
