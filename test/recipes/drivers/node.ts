/** Runs the `withLock` of the module that its argument names. See `test/languages/driver.ts` for the protocol. */
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

type Guard = AbortSignal | (() => Promise<unknown>);

const { withLock } = (await import(process.argv[2] ?? "")) as {
  withLock: (key: string, work: (guard: Guard) => Promise<void>) => Promise<void>;
};
const releases = new Map<string, AbortController>();

async function hold(job: string, key: string): Promise<void> {
  const release = new AbortController();
  releases.set(job, release);
  try {
    await withLock(key, async (guard) => {
      console.log(`${job} granted`);
      while (await sleep(3_000, true, { signal: release.signal }).catch(() => false)) {
        if (guard instanceof AbortSignal) guard.throwIfAborted();
        else await guard();
      }
    });
    console.log(`${job} ended released`);
  } catch (thrown) {
    console.log(`${job} ended ${String(thrown)}`);
  }
}

for await (const line of createInterface(process.stdin)) {
  const [command, job = "", , key = ""] = line.split(" ");
  if (command === "acquire") void hold(job, key);
  if (command === "release") releases.get(job)?.abort();
}
