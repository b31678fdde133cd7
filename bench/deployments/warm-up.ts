/** Runs a closed loop on a system until its throughput stops rising. */
import type { Testbed } from "../faults/testbed.ts";
import { isSteady, isTrendFlat } from "../peers/warm-up.ts";
import { runLoad, type Settings } from "./load.ts";
import type { Load } from "./plan.ts";
import type { Subject } from "./systems.ts";

const WINDOW_SECONDS = 3.5;
const WINDOWS_MAX = 30;

/** Returns false if the throughput was still rising at the time limit. */
export async function warmUp(
  testbed: Testbed<Subject>,
  load: Load,
  run: Omit<Settings, "seconds"> & { readonly progress: (line: string) => void },
): Promise<boolean> {
  const hasJit = testbed.system.client !== "etcd";
  const rates: number[] = [];
  while (rates.length < WINDOWS_MAX) {
    const { completed, seconds } = await runLoad(testbed, load, {
      ...run,
      seconds: WINDOW_SECONDS,
    });
    rates.push(completed / seconds);
    run.progress(`  ${load.lock} lock: ${Math.round(completed / seconds)} pairs/s`);
    if (isSteady(rates) && (!hasJit || isTrendFlat(rates))) return true;
  }
  return false;
}
