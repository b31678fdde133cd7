/**
 * The time added to each command and to each event of a lock once somebody asks for `/metrics`.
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
  // Only figures that are read at a request come from it, and the time.
  server: {
    monotonicMs: () => performance.now(),
    nodes: () => 1,
    groupStatistics: () => [],
    statistics: () => ({ diskWorks: true, commitMicroseconds: 0, commits: 0 }),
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
// The listeners come with the first request, whatever becomes of that.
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
// prom-client watches the event loop as long as there is one.
process.exit();
