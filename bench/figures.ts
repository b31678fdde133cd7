/**
 * Measures the cost of metrics. It compares lock/unlock pairs on a node whose `/metrics` is scraped every second with a
 * node that has no HTTP port. Both run the same load at the same time, in many short turns, so that background load
 * affects them equally.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { freePort } from "../test/support/ports.ts";
import { LockServer, paxlockSystem } from "./lock-server.ts";
import { processorSeconds } from "./machine.ts";
import { runPairs, type PairsOrder } from "./redis/pairs.ts";
import { reached, type LoadRow } from "./report.ts";
import { ratios, summarize } from "./statistics.ts";

export interface FiguresRun {
  /** An empty directory for the data of both nodes. */
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

const TURNS_PER_ROUND = 5;
const WORKERS = 50;
const SCRAPE_MS = 1_000;
const COST_MAX = 1.02;
const REQUESTS = 500;
const REQUESTS_SHORT = 20;

interface Turn {
  readonly pairsPerSecond: number;
  /** The node's CPU time per pair, in µs. */
  readonly micros: number;
}

export async function measureFigures(run: FiguresRun): Promise<LoadRow[]> {
  const { directory, rounds, short, progress } = run;
  const httpPort = await freePort();
  const plain = await LockServer.start(paxlockSystem(), directory);
  const read = await LockServer.start(
    paxlockSystem([], ["--http-port", String(httpPort)]),
    directory,
  ).catch(async (thrown: unknown) => {
    await plain.stop("SIGTERM");
    throw thrown;
  });
  const url = `http://127.0.0.1:${httpPort}/metrics`;
  const times = short ? { warmUpMs: 100, measureMs: 300 } : { warmUpMs: 500, measureMs: 4_000 };
  const turns = { plain: [] as Turn[], read: [] as Turn[] };
  let requestMs = NaN;
  try {
    await read.untilQuiet();
    requestMs = await measureRequest(read, url, short ? REQUESTS_SHORT : REQUESTS);
    for (let turn = 0; turn < rounds * TURNS_PER_ROUND; turn += 1) {
      const [one, other] = await Promise.all([
        measure(plain, times, null),
        measure(read, times, url),
      ]);
      turns.plain.push(one);
      turns.read.push(other);
      progress(
        `turn ${turn + 1}: ${describe(turns.plain.at(-1))}, read ${describe(turns.read.at(-1))}`,
      );
    }
  } finally {
    await Promise.all([plain.stop("SIGTERM"), read.stop("SIGTERM")]);
  }
  const rates = [turns.plain, turns.read].map((each) => each.map((one) => one.pairsPerSecond));
  const micros = [turns.plain, turns.read].map((each) => each.map((one) => one.micros));
  const cost = ratios(micros[1] ?? [], micros[0] ?? []);
  const shared = { clientMicros: null, target: null, reached: null } as const;
  const target = { relation: "at most", bound: COST_MAX } as const;
  return [
    {
      ...shared,
      name: "CPU time of a request for /metrics",
      ...{ unit: "ms" as const, value: summarize([requestMs]), serverMicros: null },
    },
    ...(["without metrics", "metrics scraped every second"] as const).map((name, index) => ({
      ...shared,
      name: `pairs, ${name}`,
      unit: "per second" as const,
      value: summarize(rates[index] ?? []),
      serverMicros: summarize(micros[index] ?? []).median,
    })),
    {
      ...{ name: "CPU time of a pair, with metrics / without", unit: "times", value: cost },
      ...{ target, reached: reached(cost.median, target, !short) },
      ...{ serverMicros: null, clientMicros: null },
    },
  ];
}

/** Measures the CPU time of an HTTP request on an otherwise idle node. */
async function measureRequest(server: LockServer, url: string, count: number): Promise<number> {
  const before = processorSeconds(server.pid) ?? NaN;
  for (let request = 0; request < count; request += 1) await (await fetch(url)).text();
  return (((processorSeconds(server.pid) ?? NaN) - before) * 1000) / count;
}

/** Runs one turn of load on a node, while scraping its metrics at `url`. */
async function measure(
  server: LockServer,
  times: Pick<PairsOrder, "warmUpMs" | "measureMs">,
  url: string | null,
): Promise<Turn> {
  const end = new AbortController();
  const reading = url === null ? null : readFigures(url, end.signal);
  const before = processorSeconds(server.pid) ?? NaN;
  const order = { version: 4, port: server.port, workers: WORKERS, ...times } as const;
  const { pairsPerSecond, pairsInAll } = await runPairs(order);
  const seconds = (processorSeconds(server.pid) ?? NaN) - before;
  end.abort();
  await reading;
  server.assertRunning();
  return { pairsPerSecond, micros: (seconds * 1e6) / pairsInAll };
}

async function readFigures(url: string, end: AbortSignal): Promise<void> {
  while (!end.aborted) {
    const answer = await fetch(url);
    if (!answer.ok) throw new Error(`${url} answers ${answer.status}`);
    await answer.text();
    await sleep(SCRAPE_MS, null, { signal: end }).catch(() => undefined);
  }
}

function describe(turn: Turn | undefined): string {
  return `${turn?.pairsPerSecond.toFixed(0)}/s at ${turn?.micros.toFixed(1)} µs`;
}
