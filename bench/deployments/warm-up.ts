/** Runs a closed loop on a system, so that measurements run on compiled code. */
import type { Testbed } from "../faults/testbed.ts";
import { isSteady, isTrendFlat } from "../peers/warm-up.ts";
import { runLoad, type Settings } from "./load.ts";
import { closedLoad, type Load } from "./plan.ts";
import type { Subject } from "./systems.ts";

const WINDOW_SECONDS = 3.5;
const WINDOWS_MAX = 30;
const DELAYED = { workers: 300, seconds: 20 };

const hasJit = ({ system }: Testbed<Subject>): boolean => system.client !== "etcd";

/** Delays limit the throughput, which therefore does not show the end of the warm-up. */
export async function warmUpWithDelays(testbed: Testbed<Subject>, run: Settings): Promise<void> {
  const { workers, seconds } = DELAYED;
  if (hasJit(testbed)) await runLoad(testbed, closedLoad("simple", workers), { ...run, seconds });
}

/** Runs until the throughput stops rising. Returns false if it was still rising at the time limit. */
export async function warmUp(
  testbed: Testbed<Subject>,
  load: Load,
  run: Omit<Settings, "seconds"> & { readonly progress: (line: string) => void },
): Promise<boolean> {
  const rates: number[] = [];
  while (rates.length < WINDOWS_MAX) {
    const { completed, seconds } = await runLoad(testbed, load, {
      ...run,
      seconds: WINDOW_SECONDS,
    });
    rates.push(completed / seconds);
    run.progress(`  ${load.lock} lock: ${Math.round(completed / seconds)} pairs/s`);
    if (isSteady(rates) && (!hasJit(testbed) || isTrendFlat(rates))) return true;
  }
  return false;
}
