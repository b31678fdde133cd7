/** Decides which end-to-end files run at the same time. A lane runs one file after another. */
import type { Tag, TestFile } from "./test-files.ts";

/**
 * Runs the files in three phases:
 *
 * 1. `timed` files run one at a time, with one background lane.
 * 2. `timed-light` files run two at a time. A second background lane starts.
 * 3. The other files run two at a time, and three once the background lanes have finished. `slow` files start first.
 */
export async function schedule(
  files: readonly TestFile[],
  run: (file: TestFile) => Promise<void>,
  backgroundLane: () => Promise<void>,
): Promise<void> {
  const order: readonly Tag[] = ["timed", "timed-light", "slow"];
  const tagged = (tag?: Tag): TestFile[] =>
    files.filter(({ tags }) => order.find((each) => tags.includes(each)) === tag);
  const lane = async (queue: TestFile[]): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) await run(next);
  };

  const timed = lane(tagged("timed"));
  const background = Promise.all([backgroundLane(), timed.then(backgroundLane)]);
  const light = tagged("timed-light");
  const allTimed = timed.then(async () => Promise.all([lane(light), lane(light)]));
  const untimed = [...tagged("slow"), ...tagged()];
  const starts = [allTimed, allTimed, Promise.all([allTimed, background])];
  await Promise.all(starts.map(async (start) => start.then(async () => lane(untimed))));
}
