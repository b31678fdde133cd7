/** Runs 5,000 waiters in each client, with the usual limit of 1,024 open files. */
// runner: release
// runner: timed (the waiters load both cores, and a short lease must still be renewed)
// runner: online
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { untilWith } from "../support/until.ts";
import { TOOLCHAINS } from "./projects.ts";
import { LEASE_MS, programsOf, takeTurns, untilQueued, withScenes, type Scene } from "./stage.ts";

const WAITERS_OF_ONE_KEY = 4_000;
/** More keys than a client has connections for waiters. */
const OTHER_KEYS = 250;
const WAITERS_OF_OTHER_KEYS = 1_000;
const WAIT_MS = 600_000;

const until = untilWith({ limitMs: 240_000, everyMs: 100 });

async function play({ driver, urls, observer }: Scene): Promise<void> {
  const acquire = driver.client(LEASE_MS.unrenewed, urls);
  const others = Array.from({ length: OTHER_KEYS }, (_, index) => `other-${index}`);
  const [busy, quiet, ...rivals] = await Promise.all(
    ["busy", "quiet", ...others].map(async (key) =>
      observer.acquire(key, { ttlMs: LEASE_MS.unrenewed }),
    ),
  );
  const holder = acquire("held", 0, { ttl: LEASE_MS.faults });
  const token = await holder.token();
  const outcomes: string[] = [];
  const wait = (key: string): void => {
    const job = acquire(key, WAIT_MS);
    driver.listen(job, (event, detail) => {
      if (event === "granted") driver.send(`release ${job.name}`);
      if (event === "ended") outcomes.push(detail);
    });
  };

  for (let count = 0; count < WAITERS_OF_ONE_KEY; count += 1) wait("busy");
  // The busy key does not keep a waiter for another key out of its queue.
  const patient = acquire("quiet", WAIT_MS);
  await untilQueued(observer, "quiet", 1);
  await quiet?.release();
  await takeTurns([patient]);
  for (let count = 0; count < WAITERS_OF_OTHER_KEYS; count += 1)
    wait(`other-${count % OTHER_KEYS}`);
  // Even without a connection for it, a waiter gets a free lock.
  await takeTurns([acquire("free", WAIT_MS)]);
  await sleep(2 * LEASE_MS.faults);
  assert.equal(outcomes, []);
  for (const rival of [busy, ...rivals]) await rival?.release();
  await until(
    "all are served",
    () => outcomes.length === WAITERS_OF_ONE_KEY + WAITERS_OF_OTHER_KEYS,
  );

  assert.equal([...new Set(outcomes)], ["released"]);
  assert.ok(await observer.check("held", token));
  await takeTurns([holder]);
}

suite(
  "sdk/many-waiters",
  (test) => {
    for (const language of ["python", "asyncio", "go", "java", "typescript"]) {
      test(`${language}: 5,000 waiters cost no held lock, and all are served`, async () => {
        const program = (await programsOf("libraries"))[language];
        assert.ok(program);
        const args = ["-c", 'ulimit -n 1024 && exec "$0" "$@"', program.command, ...program.args];
        await withScenes({ [language]: { ...program, command: "sh", args } }, async (scenes) =>
          Promise.all(scenes.map(play)),
        );
      });
    }
  },
  { timeoutMs: 600_000, needs: TOOLCHAINS },
);
