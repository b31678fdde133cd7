/** Fills PostgreSQL with ten million events through the history sink, and asks who held a lock at random times. */
import type { HistoryEvent } from "../../src/base/history-sink.ts";
import { Prng } from "../../src/base/prng.ts";
import { DAY_MS } from "../../src/history/postgres/partitions.ts";
import { HistoryReader } from "../../src/history/postgres/reader.ts";
import { PostgresSink } from "../../src/history/postgres/sink.ts";
import { withPostgres } from "../../test/support/postgres.ts";
import { uniqueOwner } from "../fill.ts";
import { reached, type LoadRow, type Target, type Unit } from "../report.ts";
import { quantile, summarize } from "../statistics.ts";

const FULL = { holds: 5_000_000, days: 30, questions: 1_000 };
const SHORT = { holds: 2_000, days: 2, questions: 20 };
const HOLDS_PER_BATCH = 2_000;
/** Every second hold is of one hot key. The others take turns among this many keys. */
const COLD_KEYS = 1_000;
const CLIENTS = Array.from({ length: 100 }, (_, n) => ({
  address: `10.0.0.${n}:40000`,
  name: `worker-${n}`,
  user: "default",
}));

interface Hold {
  readonly key: string;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Holds start at regular intervals, so the expected answers can be calculated. */
export class Schedule {
  readonly #startMs: number;
  readonly #stepMs: number;

  constructor({ holds, days }: typeof FULL) {
    this.#startMs = Date.now() - days * DAY_MS;
    this.#stepMs = Math.floor((days * DAY_MS) / holds);
  }

  hold(index: number): Hold {
    const isHot = index % 2 === 0;
    const fromMs = this.#startMs + index * this.#stepMs;
    const lengthMs = (index * 7_919) % (this.periodMs(index) - 1);
    return {
      key: isHot ? "hot" : `job:${index % (2 * COLD_KEYS)}`,
      fromMs,
      toMs: fromMs + lengthMs,
    };
  }

  /** The time from the start of a hold to the start of the same key's next hold. */
  periodMs(index: number): number {
    return 2 * this.#stepMs * (index % 2 === 0 ? 1 : COLD_KEYS);
  }

  /** A hold's grant and release. Its token is its index plus one. */
  events(index: number): HistoryEvent[] {
    const { key, fromMs, toMs } = this.hold(index);
    const granted: HistoryEvent = {
      ...{
        sequence: 2 * index + 1,
        kind: "granted",
        wallMs: fromMs,
        version: index,
        tenant: "",
        tenantId: "",
        db: 0,
      },
      ...{ key, owner: uniqueOwner(index), token: String(index + 1), mode: "exclusive" },
      ...{ leaseMs: 30_000, waitedMs: null, request: "", detail: "", actor: null },
      client: CLIENTS[index % CLIENTS.length] ?? null,
    };
    const sequence = granted.sequence + 1;
    return [granted, { ...granted, sequence, kind: "released", wallMs: toMs, leaseMs: null }];
  }
}

export async function measureHistoryQueries(run: {
  readonly short: boolean;
  readonly progress: (line: string) => void;
}): Promise<LoadRow[]> {
  const size = run.short ? SHORT : FULL;
  const schedule = new Schedule(size);
  const rows: LoadRow[] = [];
  const add = (name: string, unit: Unit, value: number, target: Target | null = null): void => {
    const verdict = { target, reached: reached(value, target, !run.short) };
    const cpu = { serverMicros: null, clientMicros: null };
    rows.push({ name, unit, value: summarize([value]), ...verdict, ...cpu });
  };
  await withPostgres(async (postgres) => {
    const sink = new PostgresSink(postgres.url());
    const reader = new HistoryReader(postgres.url());
    try {
      const startMs = performance.now();
      let after = await sink.cursor({ stream: "s", start: 0, confirmed: 0 });
      for (let first = 0; first < size.holds; first += HOLDS_PER_BATCH) {
        const events = Array.from({ length: HOLDS_PER_BATCH }, (_, n) =>
          schedule.events(first + n),
        );
        after = await sink.store({ cluster: "c", stream: "s", after, events: events.flat() });
        if (after % 1_000_000 === 0) run.progress(`${after.toLocaleString("en-US")} events stored`);
      }
      const stored = `${after.toLocaleString("en-US")} events`;
      add(`storing ${stored}`, "per second", (after * 1_000) / (performance.now() - startMs));
      const [used] = await postgres.query("SELECT pg_database_size(current_database()) AS bytes");
      add("disk space per event", "bytes", Number(used?.["bytes"]) / after);

      const { waitsMs, wrong } = await ask(reader, schedule, size);
      add("holder at a random time: wrong answers", "times", wrong, {
        relation: "at most",
        bound: 0,
      });
      add("holder at a random time: median", "ms", quantile(waitsMs, 0.5));
      add("holder at a random time: p99", "ms", quantile(waitsMs, 0.99), {
        relation: "at most",
        bound: 100,
      });
    } finally {
      await Promise.all([sink.close(), reader.close()]);
    }
  });
  return rows;
}

export async function ask(
  reader: HistoryReader,
  schedule: Schedule,
  { holds, questions }: typeof FULL,
): Promise<{ waitsMs: number[]; wrong: number }> {
  const random = new Prng("history");
  const waitsMs: number[] = [];
  let wrong = 0;
  while (waitsMs.length < questions) {
    const index = random.below(holds);
    const { key, fromMs, toMs } = schedule.hold(index);
    const atMs = fromMs + random.below(schedule.periodMs(index));
    const period = { cluster: "c", fromMs: atMs, toMs: atMs };
    const startMs = performance.now();
    const found = await reader.holds({ ...period, tenant: "", key, limit: 100 });
    await reader.gaps(period);
    waitsMs.push(performance.now() - startMs);
    if (found.map(({ token }) => token).join() !== (atMs <= toMs ? String(index + 1) : ""))
      wrong += 1;
  }
  return { waitsMs, wrong };
}
