/**
 * The time added to each command and to each lock event once `/metrics` has been requested.
 *
 * `node --import tsx bench/micro/figures.ts`
 */
import type { ServerPort } from "../../src/commands/server-port.ts";
import { Metrics, type CommandListener } from "../../src/http/metrics.ts";
import { Subscriptions } from "../../src/group/subscriptions.ts";
import type { LockEvent } from "../../src/machine/events.ts";
import { lockEvent } from "../../test/support/events.ts";
import { measureCases } from "../measure.ts";

const BATCH = 50;

let command: CommandListener = () => undefined;
const table = new Subscriptions();

const metrics = new Metrics({
  // This stub supplies only the clock and the values that are read during a scrape.
  server: {
    monotonicMs: () => performance.now(),
    nodes: () => 1,
    groupStatistics: () => [],
    statistics: () => ({
      diskWorks: true,
      isDiskDamaged: false,
      damagedFiles: 0,
      commitMicroseconds: 0,
      commits: 0,
    }),
    memory: () => ({ state: 0, stateMax: 0 }),
    locks: { statistics: () => ({ waiters: 0, deadlocks: 0 }) },
    sessions: () => [],
  } as unknown as ServerPort,
  onAnswered: (listener) => {
    command = listener;
    return () => undefined;
  },
  events: table,
});
// The first scrape installs the listeners, even if it fails.
await metrics.text().catch(() => undefined);

const events = Array.from({ length: BATCH }, (_, index) =>
  lockEvent({ key: `lock:${index}`, owner: `owner-${index}` }),
);
const ends = events.map((event): LockEvent => ({ ...event, kind: "released" }));

console.log(
  measureCases([
    {
      name: "a command",
      operations: BATCH,
      run: () => {
        for (let index = 0; index < BATCH; index += 1) command("SET", index / 10_000);
      },
    },
    {
      name: "a lock that is taken and freed",
      operations: BATCH,
      run: () => {
        table.deliver("notify", events);
        table.deliver("notify", ends);
      },
    },
  ]),
);
metrics.close();
// prom-client never stops monitoring the event loop, so exit explicitly.
process.exit();
