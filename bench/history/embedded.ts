/** Measures the CPU time, memory and disk space of the embedded history database. */
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { startEmbedded } from "../../src/history/embedded/database.ts";
import { HistoryReader } from "../../src/history/postgres/reader.ts";
import { PostgresSink } from "../../src/history/postgres/sink.ts";
import { withTemporaryDirectory } from "../../test/support/temporary-directory.ts";
import type { LoadRow, Unit } from "../report.ts";
import { summarize } from "../statistics.ts";
import { ask, Schedule } from "./queries.ts";

const FULL = { holds: 100_000, days: 2, questions: 200 };
const SHORT = { holds: 1_000, days: 2, questions: 10 };
const HOLDS_PER_BATCH = 250;

/** Includes all threads, and so the sink and the reader. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

export async function measureEmbedded(short: boolean): Promise<LoadRow[]> {
  const size = short ? SHORT : FULL;
  const schedule = new Schedule(size);
  const rows: LoadRow[] = [];
  const add = (name: string, unit: Unit, value: number): void => {
    const rest = { target: null, reached: null, serverMicros: null, clientMicros: null };
    rows.push({ name, unit, value: summarize([value]), ...rest });
  };
  await withTemporaryDirectory(async (directory) => {
    const emptyBytes = process.memoryUsage.rss();
    let startMs = cpuMs();
    const database = await startEmbedded(directory, (error) => {
      if (error !== null) throw error;
    });
    add("CPU time of the first start", "ms", cpuMs() - startMs);
    const url = `postgres://postgres@localhost/postgres?host=${encodeURIComponent(database.socketDirectory)}`;
    const [sink, reader] = [new PostgresSink(url), new HistoryReader(url)];
    try {
      startMs = cpuMs();
      let after = await sink.cursor({ stream: "s", start: 0, confirmed: 0 });
      for (let first = 0; first < size.holds; first += HOLDS_PER_BATCH) {
        const events = Array.from({ length: HOLDS_PER_BATCH }, (_, n) =>
          schedule.events(first + n),
        );
        after = await sink.store({ cluster: "c", stream: "s", after, events: events.flat() });
      }
      const stored = `${after.toLocaleString("en-US")} events`;
      add(`storing ${stored}, per CPU second`, "per second", (after * 1_000) / (cpuMs() - startMs));
      startMs = cpuMs();
      const { wrong } = await ask(reader, schedule, size);
      add("holder at a random time: CPU time", "ms", (cpuMs() - startMs) / size.questions);
      add("holder at a random time: wrong answers", "times", wrong);
      add("added resident memory", "bytes", process.memoryUsage.rss() - emptyBytes);
      add("peak resident memory of the process", "bytes", process.resourceUsage().maxRSS * 1_024);
    } finally {
      await Promise.all([sink.close(), reader.close()]);
      await database.close();
    }
    const files = readdirSync(directory, { recursive: true, encoding: "utf8" });
    const bytes = files.reduce((sum, file) => sum + statSync(join(directory, file)).size, 0);
    add("disk space", "bytes", bytes);
  });
  return rows;
}
