/** Runs bundled test files in child processes, and reports their results. */
import { mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { SIMULATOR_NODE } from "../../sim/simulator-node.ts";
import { bundled } from "../bundle.ts";
import type { Tally } from "../results.ts";
import { failureOf, runNode } from "./process-group.ts";
import { progress } from "./progress.ts";
import { isPure, nameOf, type TestFile } from "./test-files.ts";
import { Watch } from "./watch.ts";
import { bundles, scratch, scratchFiles } from "./workspace.ts";

export const UNIT_WORKER = fileURLToPath(new URL("unit-worker.ts", import.meta.url));

/** Tests allocate heavily, so a larger heap saves CPU time. */
const HEAP_FLAGS = [
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  "--initial-old-space-size=256",
];

/** Tests of pure code have no hot loop, so inlining costs more time than it saves. */
const PURE_FLAGS = [
  ...HEAP_FLAGS,
  "--max-inlined-bytecode-size=100",
  "--max-inlined-bytecode-size-cumulative=200",
  // Keeps compiled code through the garbage collections between two tests that need it.
  "--no-flush-bytecode",
  "--retain-maps-for-n-gc=1000",
];

const isLong = ({ kind }: TestFile): boolean => kind === "long";
const keepsNode = ({ tags }: TestFile): boolean =>
  tags.includes("smoke") || tags.includes("same-node");

/**
 * Returns a function that runs the files in a worker process until none is left, and replaces a worker that dies.
 * Concurrent calls share the files.
 */
export function workerLane(files: readonly TestFile[]): () => Promise<void> {
  // Each batch needs its own Node options.
  const others = files.filter((file) => !isPure(file) && !isLong(file));
  const batches = [others, files.filter(isPure), files.filter(isLong)].map((batch) => ({
    batch,
    claims: mkdtempSync(join(scratch, "claims-")),
  }));
  return async () => {
    for (const { batch, claims } of batches) {
      while (readdirSync(claims).length < batch.length) await unitWorker(claims, batch);
    }
  };
}

/** The file that a worker is running. */
interface OpenFile {
  readonly title: string;
  readonly tally: Tally;
  readonly outputFrom: number;
}

async function unitWorker(claims: string, files: readonly TestFile[]): Promise<void> {
  const { output, results } = scratchFiles();
  const outputBetween = (from: number, to?: number): string =>
    readFileSync(output).subarray(from, to).toString("utf8");
  const state: { open: OpenFile | null; anyFailed: boolean } = { open: null, anyFailed: false };
  const watch = new Watch(results, (entry) => {
    const { open } = state;
    if (entry.kind === "file") {
      const title = nameOf(entry.file);
      state.open = { title, tally: progress.begin(title), outputFrom: entry.outputFrom };
    } else if (entry.kind === "file-end" && open !== null) {
      state.open = null;
      open.tally.close();
      if (entry.leaked.length > 0) open.tally.fail(`left open: ${entry.leaked.join(", ")}`);
      state.anyFailed ||= open.tally.failed > 0;
      progress.end(open.title, () => outputBetween(open.outputFrom, entry.outputTo));
    } else {
      open?.tally.add(entry);
    }
  });
  // Some long tests load sources that they have changed.
  const loader = files.every(isLong) ? ["--import", "tsx"] : [];
  const onlyComputes = files.every(isPure) || files.every(isLong);
  const flags = onlyComputes ? PURE_FLAGS : HEAP_FLAGS;
  const paths = files.map(({ path }) => path);
  const args = [...flags, ...loader, ...program(UNIT_WORKER), claims, bundles, ...paths];
  const node = onlyComputes ? SIMULATOR_NODE : process.execPath;
  const ended = await runNode({ args, output, results, watch: () => watch.check(), node });
  watch.take();
  const why = failureOf(ended);
  const { open, anyFailed } = state;
  if (open !== null) {
    open.tally.close();
    open.tally.fail(why ?? "the process ended early");
    progress.end(open.title, () => outputBetween(open.outputFrom));
  } else if (why !== null && !(anyFailed && ended.code === 1 && ended.killed === null)) {
    const title = "unit test process";
    progress.begin(title).fail(why);
    progress.end(title, () => outputBetween(0));
  }
}

export async function runInOwnProcess(file: TestFile): Promise<void> {
  const { output, results } = scratchFiles();
  const title = file.name;
  const tally = progress.begin(title);
  const watch = new Watch(results, (entry) => {
    tally.add(entry);
  });
  const ended = await runNode({
    args: program(file.path),
    output,
    results,
    watch: () => watch.check(),
    isOnline: file.tags.includes("online"),
    env: {
      PAXLOCK_TEST_CODE_CACHE: join(scratch, "code-cache"),
      ...(keepsNode(file) && { SERVER_NODE: undefined }),
    },
  });
  watch.take();
  tally.close();
  const why = failureOf(ended);
  if (why !== null && (tally.failed === 0 || ended.killed !== null)) tally.fail(why);
  progress.end(title, () => readFileSync(output, "utf8"), ended.computedMs);
}

/** Node arguments that run the bundle of a source file. */
function program(source: string): string[] {
  return ["--enable-source-maps", bundled(source, bundles)];
}
