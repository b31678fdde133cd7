/**
 * The test runner: `run.ts <what> [file or part of a path]…`. The end of a file's name says its kind:
 * `*.test.ts` is quick, `*.long.ts` computes for long, `*.e2e.ts` starts processes, `*.clients.ts` other languages.
 *
 * - `quick` is `npm test`: format, lint and types, a build, every `*.test.ts`, and the files in `SMOKE`.
 *   The simulator's unit tests run in the background.
 * - `long` is `npm run test:long`: all other tests, except those of `release`.
 * - `all` is `npm run test:all`: both in one run. It is faster, because the unit tests in `PURE` run in the background too.
 * - `release` is the first part of `npm run test:release`: the files that match `RELEASE`.
 * - `verify`: format, lint and types, the tests of `test/tidy`. Writes nothing but caches.
 * - `unit`: the other `*.test.ts`, and each `*.long.ts` that is named.
 * - `smoke`, `e2e`: a build, then the files in `SMOKE`, or every `*.e2e.ts`.
 * - `clients`: a build, then every `*.clients.ts`, one at a time: libraries come from their registries.
 *
 * `*.test.ts` and `*.long.ts` run in a few worker processes that share the list of files, each
 * `*.e2e.ts` in one of its own. End-to-end tests run in three phases. Meanwhile, background files such as `*.long.ts`
 * use the idle CPU at the lowest priority.
 *
 * 1. Timed files that need much CPU run one at a time.
 * 2. Timed files that mostly wait run one or two at a time. Untimed files use the idle CPU, at a low priority.
 * 3. The remaining untimed files run two at a time, and three once the background files have finished.
 *
 * All of them are built first, as `bundle.ts` does, and run without tsx.
 *
 * Each process leads a process group, which is killed when no test settles for longer than its
 * suite allows, and nothing of which may outlive the file. Of the output of what passes only lines
 * with `summary: ` are shown, that of what fails in full. The last line is always
 * `N passed, N failed[, N skipped]`, over all processes and steps; the exit code is 0 only if
 * something passed and nothing failed.
 */
import { spawn } from "node:child_process";
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { availableParallelism, constants, getPriority, setPriority, tmpdir } from "node:os";
import { join, relative, resolve, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { SIMULATOR_NODE } from "../sim/simulator-node.ts";
import { bundleAll, bundled } from "./bundle.ts";
import { ownClockMs } from "./own-clock.ts";
import { Progress } from "./progress.ts";
import { ResultsReader, Tally, type TestRecord } from "./results.ts";

/** The end-to-end tests of `npm test`: one node, three nodes, the first steps of a client. */
const SMOKE = [
  "test/support/paxlock-process.e2e.ts",
  "test/cluster/three-nodes.e2e.ts",
  "test/clients/ioredis.e2e.ts",
];

/** Planted bugs and benchmark smoke tests check the tests and tools, so they run only before a release. */
const RELEASE = /\/mutation\.long\.ts$|^test\/bench\/(?!cost\.).*\.e2e\.ts$/;

/** Folders of tests that ask what is done, not how fast; their servers have ports of their own. */
const BESIDE = new Set([
  "bench",
  "cli",
  "clients",
  "commands",
  "crash",
  "differential",
  "docker",
  "http",
  "resp",
  "script",
  "storage",
  "support",
  "transport",
]);

/** Files of those folders that do measure time: that of a job to stop, and that of commits, for an alert. */
const ALONE = new Set(["test/cli/exec.e2e.ts", "test/docker/operations.e2e.ts"]);

/** Timed files that wait far more than they compute. Two of them together still leave a core free. */
const MOSTLY_WAITING = new Set([
  "test/cli/exec.e2e.ts",
  "test/client/client.e2e.ts",
  "test/client/faults.e2e.ts",
  "test/client/rolling-restart.e2e.ts",
  "test/cluster/late-requests.e2e.ts",
  "test/cluster/lock-queue.e2e.ts",
  "test/languages/conformance.e2e.ts",
  "test/server/tracking.e2e.ts",
]);

/** Timed files that need about half of a core, and run alone because they measure short times. */
const LIGHT = new Set([
  "test/cluster/lock-storm.e2e.ts",
  "test/server/hostile-clients.e2e.ts",
  "test/server/lock-log.e2e.ts",
  "test/server/locks.e2e.ts",
  "test/server/pubsub.e2e.ts",
]);

/** Folders of untimed tests that write little, so that they do not delay the fsyncs of a timed test. */
const LITTLE_DISK = new Set(["clients", "commands", "differential", "http", "resp", "script"]);

/** Untimed files that take long and often wait. They start first, so that the run does not end with idle cores. */
const SLOW = new Set([
  "test/cli/locks.e2e.ts",
  "test/crash/crash.e2e.ts",
  "test/docker/docker.e2e.ts",
  "test/storage/damage.e2e.ts",
  "test/storage/folder-storage.e2e.ts",
]);

/** Files that contact a package registry, in addition to `*.clients.ts`. */
const ONLINE = new Set([
  "test/languages/conformance.e2e.ts",
  "test/cli/install.e2e.ts",
  "test/docker/build-stage.e2e.ts",
]);

/** Folders whose unit tests use only virtual time, so that they pass however little CPU they get. */
const PURE = new Set(["cluster", "group", "machine", "paxos", "replica", "router", "sim"]);

/** These tests allocate much and have no hot loop. A larger heap and less inlining save a tenth of their CPU time. */
const PURE_FLAGS = [
  "--min-semi-space-size=32",
  "--max-semi-space-size=32",
  "--initial-old-space-size=256",
  "--max-inlined-bytecode-size=100",
  "--max-inlined-bytecode-size-cumulative=200",
];

/** Nice values. A process at `low` still gets a tenth of a contended core, so its servers stay responsive. */
const NICE = { normal: 0, low: 10, lowest: constants.priority.PRIORITY_LOW } as const;

const root = fileURLToPath(new URL("../../", import.meta.url));
const worker = fileURLToPath(new URL("unit-worker.ts", import.meta.url));
/** What loading, and winding up, may take beyond a test's own bound. */
const graceMs = Number(process.env["PAXLOCK_TEST_GRACE_MS"] ?? 30_000);
/** For a step that is no test. */
const stepLimitMs = 300_000;
const pollMs = 100;
/** For killed processes to be gone, which on a busy machine takes a while. */
const leftoverLimitMs = 6_000;
const workers = Math.min(4, availableParallelism());

const progress = new Progress();
const groups = new Set<number>();
/** Numbers of the processes at work, by which `ports.ts` keeps them apart. */
const busyLanes = new Set<number>();
const scratch = mkdtempSync(join(tmpdir(), "paxlock-run-"));
mkdirSync(join(root, ".tmp"), { recursive: true });
/** Of the tests, in the checkout, whose packages they use. */
const bundles = mkdtempSync(join(root, ".tmp", "tests-"));
let processes = 0;

interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** Null, or why the runner ended the process group. */
  readonly killed: string | null;
  /** Processor time of the process and of those that it has waited for. */
  readonly computedMs: number;
}

interface Command {
  readonly args: readonly string[];
  readonly output: string;
  readonly results: string;
  /** Called now and then; a sentence ends the process group. */
  readonly watch: (pid: number) => string | null;
  /** One of {@link NICE}. */
  readonly nice?: number;
  /** The Node binary, if it is not the runner's. */
  readonly node?: string;
  /** True if the process connects to a package registry. */
  readonly isOnline?: boolean;
}

/** Runs `node <args>` in a process group of its own, its output in a file. */
async function run(command: Command): Promise<Ended> {
  const { args, output, results, watch, nice = 0, node = process.execPath } = command;
  let lane = 0;
  while (busyLanes.has(lane)) lane += 1;
  busyLanes.add(lane);
  const fd = openSync(output, "a");
  const child = spawn(node, args, {
    cwd: root,
    detached: true,
    stdio: ["ignore", fd, fd],
    env: {
      ...process.env,
      // With this variable, every Node process parses all root certificates at startup, which takes up to 100 ms.
      ...(command.isOnline !== true && { NODE_EXTRA_CA_CERTS: undefined }),
      PAXLOCK_TEST_RESULTS: results,
      PAXLOCK_TEST_LANE: String(lane),
      FORCE_COLOR: "0",
    },
  });
  closeSync(fd);
  const group = child.pid;
  if (group === undefined) throw new Error("no process could be started");
  groups.add(group);
  if (nice > 0) lowerPriority(group, nice);
  const ended = await new Promise<Ended>((resolveEnded) => {
    let killed: string | null = null;
    const poll = setInterval(() => {
      killed ??= watch(group);
      if (killed !== null) killGroup(group);
    }, pollMs);
    child.once("exit", (code, signal) => {
      clearInterval(poll);
      resolveEnded({ code, signal, killed, computedMs: computedSinceLastMs() });
    });
  });
  const left = ended.killed === null ? await leftovers(group) : [];
  killGroup(group);
  groups.delete(group);
  busyLanes.delete(lane);
  return left.length === 0 ? ended : { ...ended, killed: `left running: ${left.join(", ")}` };
}

let computedBeforeMs = 0;

/** What ended processes have computed since this was last asked, so what the last one has; Linux only, else 0. */
function computedSinceLastMs(): number {
  const beforeMs = computedBeforeMs;
  try {
    // The 16th and the 17th number, in hundredths of a second; the command may hold spaces and brackets.
    const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ") ?? [];
    computedBeforeMs = 10 * (Number(fields[13]) + Number(fields[14]));
  } catch {
    return 0;
  }
  return computedBeforeMs - beforeMs;
}

/**
 * Lowers the priority of a process. Threads and processes that it starts from here on inherit that.
 * Linux shares processors out among sessions first, and priorities count within one: a session has its own.
 */
function lowerPriority(session: number, nice: number): void {
  // Only root may raise a priority, and the runner itself may have been started with `nice`.
  setPriority(session, Math.max(nice, getPriority()));
  try {
    writeFileSync(`/proc/${session}/autogroup`, String(nice));
  } catch {
    // Nothing is shared out among sessions here.
  }
}

function killGroup(group: number): void {
  try {
    process.kill(-group, "SIGKILL");
  } catch {
    // Nobody is left in the group.
  }
}

/** Commands still running in a process group after a moment to wind up; Linux only, else empty. */
async function leftovers(group: number): Promise<string[]> {
  for (const endMs = performance.now() + leftoverLimitMs; ;) {
    const found = members(group);
    if (found.length === 0 || performance.now() > endMs) return found;
    await new Promise((done) => setTimeout(done, pollMs));
  }
}

function members(group: number): string[] {
  const found: string[] = [];
  let entries: string[] = [];
  try {
    entries = readdirSync("/proc");
  } catch {
    return found;
  }
  for (const pid of entries.filter((name) => /^\d+$/.test(name))) {
    try {
      // pid (command) state parent group …; the command may hold spaces and brackets.
      const line = readFileSync(`/proc/${pid}/stat`, "utf8");
      const close = line.lastIndexOf(")");
      const [state, , itsGroup] = line.slice(close + 2).split(" ");
      if (Number(itsGroup) === group && state !== "Z") {
        found.push(`${pid} ${line.slice(line.indexOf("(") + 1, close)}`);
      }
    } catch {
      // It ended meanwhile.
    }
  }
  return found;
}

/**
 * Bound on silence for one process: no record for longer than a test may take is a hang. What the
 * process waits for a processor does not count.
 */
class Watch {
  readonly #reader: ResultsReader;
  readonly #onRecord: (entry: TestRecord) => void;
  #lastMs = performance.now();
  #tally = new Tally();

  constructor(results: string, onRecord: (entry: TestRecord) => void) {
    this.#reader = new ResultsReader(results);
    this.#onRecord = onRecord;
  }

  /** Hands on what was recorded since the last call. */
  take(): boolean {
    const fresh = this.#reader.take();
    for (const entry of fresh) {
      if (entry.kind === "file") this.#tally = new Tally();
      this.#tally.add(entry);
      this.#onRecord(entry);
    }
    return fresh.length > 0;
  }

  /** A sentence when the process `pid` has said nothing for too long. */
  check(pid: number): string | null {
    const nowMs = ownClockMs(pid);
    if (this.take()) this.#lastMs = nowMs;
    const { unsettled, timeoutMs } = this.#tally;
    const silentMs = Math.round(nowMs - this.#lastMs);
    if (silentMs <= graceMs + (unsettled > 0 ? timeoutMs : 0)) return null;
    return unsettled > 0
      ? `killed: no test settled for ${silentMs} ms`
      : `killed: did not end within ${silentMs} ms of its last test`;
  }
}

/** How Node runs a source that was built, with the lines of the source in what it reports. */
function program(source: string): string[] {
  return ["--enable-source-maps", bundled(source, bundles)];
}

function scratchFiles(): { output: string; results: string } {
  processes += 1;
  const output = join(scratch, `${processes}.output`);
  const results = join(scratch, `${processes}.results`);
  writeFileSync(results, "");
  return { output, results };
}

/** One check that is not a test file; it counts as one test. */
async function step(title: string, args: readonly string[]): Promise<boolean> {
  const files = scratchFiles();
  const startedMs = performance.now();
  const tally = progress.begin(title);
  const { code, killed, computedMs } = await run({
    args,
    ...files,
    watch: (pid) => (ownClockMs(pid) - startedMs > stepLimitMs ? "killed: took too long" : null),
  });
  if (killed !== null) tally.fail(killed);
  else if (code === 0) tally.passed += 1;
  else tally.fail(`exit code ${code ?? "none"}`);
  progress.end(title, () => readFileSync(files.output, "utf8"), computedMs);
  return code === 0 && killed === null;
}

function ending({ code, signal, killed }: Ended): string | null {
  if (killed !== null) return killed;
  if (code === 0) return null;
  return signal === null ? `exit code ${code ?? "none"}` : `ended by ${signal}`;
}

/** Takes checks, then unit test files, in a few lanes; a worker that dies is replaced. */
async function compute(
  { checks, files }: { readonly checks: readonly Check[]; readonly files: readonly string[] },
  { lanes = workers, nice = 0 } = {},
): Promise<void> {
  // Pure tests get their own workers, because these have other V8 flags.
  const batches = [files.filter((file) => !isPure(file)), files.filter(isPure)].map((batch) => ({
    batch,
    claims: mkdtempSync(join(scratch, "claims-")),
  }));
  const ahead = [...checks];
  const lane = async (): Promise<void> => {
    for (let next = ahead.shift(); next !== undefined; next = ahead.shift()) await next();
    for (const { batch, claims } of batches) {
      while (readdirSync(claims).length < batch.length) await unitWorker(claims, batch, nice);
    }
  };
  const count = Math.min(lanes, checks.length + files.length);
  await Promise.all(Array.from({ length: count }, lane));
}

/** The file a worker is at. */
interface OpenFile {
  readonly title: string;
  readonly tally: Tally;
  readonly outputFrom: number;
}

async function unitWorker(claims: string, files: readonly string[], nice: number): Promise<void> {
  const { output, results } = scratchFiles();
  const outputBetween = (from: number, to?: number): string =>
    readFileSync(output).subarray(from, to).toString("utf8");
  const state: { open: OpenFile | null; anyFailed: boolean } = { open: null, anyFailed: false };
  const watch = new Watch(results, (entry) => {
    const { open } = state;
    if (entry.kind === "file") {
      const title = name(entry.file);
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
  // Some of what computes for long loads sources that it has changed.
  const loader = files.some(isLong) ? ["--import", "tsx"] : [];
  const flags = files.every(isPure) ? PURE_FLAGS : [];
  const args = [...flags, ...loader, ...program(worker), claims, bundles, ...files];
  const node = files.every(isLong) ? SIMULATOR_NODE : process.execPath;
  const ended = await run({ args, output, results, watch: (pid) => watch.check(pid), nice, node });
  watch.take();
  const why = ending(ended);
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

/** Runs one test file in a process of its own. */
async function alone(file: string, nice: number = NICE.normal): Promise<void> {
  const { output, results } = scratchFiles();
  const title = name(file);
  const tally = progress.begin(title);
  const watch = new Watch(results, (entry) => {
    tally.add(entry);
  });
  const ended = await run({
    args: program(file),
    output,
    results,
    watch: (pid) => watch.check(pid),
    nice,
    isOnline: ONLINE.has(title) || file.endsWith(".clients.ts"),
  });
  watch.take();
  tally.close();
  const why = ending(ended);
  if (why !== null && (tally.failed === 0 || ended.killed !== null)) tally.fail(why);
  progress.end(title, () => readFileSync(output, "utf8"), ended.computedMs);
}

/** Runs files one after another at the lowest priority. */
async function inBackground(files: readonly string[]): Promise<void> {
  for (const some of [files.filter((file) => !isLong(file)), files.filter(isLong)]) {
    await compute({ checks: [], files: some }, { lanes: 1, nice: NICE.lowest });
  }
}

/** Runs files with real processes, while the background files use the idle CPU. */
async function endToEnd(files: readonly string[], background: readonly string[]): Promise<void> {
  const besides = files.filter(mayRunBeside);
  const lane = async (): Promise<void> => runQueue(besides);
  const timed = files.filter((file) => !mayRunBeside(file));
  const light = timed.filter((file) => LIGHT.has(name(file)));
  const paired = timed.filter((file) => MOSTLY_WAITING.has(name(file)));
  const heavy = timed.filter((file) => !light.includes(file) && !paired.includes(file));
  const second = { isRunning: light.length + paired.length > 0 };
  const backgroundLane = async (): Promise<void> => {
    while (second.isRunning) {
      const at = besides.findIndex((file) => LITTLE_DISK.has(folderOf(file)));
      const [next] = at === -1 ? [] : besides.splice(at, 1);
      if (next === undefined) return;
      await alone(next, NICE.low);
    }
  };
  const waitingFiles = async (): Promise<void> => {
    await runQueue(light);
    await Promise.all([runQueue(paired), runQueue(paired)]);
    second.isRunning = false;
  };
  const measuring = async (): Promise<void> => {
    await runQueue(heavy);
    // Files at a low priority must end before the third phase, in which they would starve.
    await Promise.all([backgroundLane(), backgroundLane(), waitingFiles()]);
    besides.sort((one, other) => Number(SLOW.has(name(other))) - Number(SLOW.has(name(one))));
  };
  const measured = measuring();
  const computed = inBackground(background);
  const waiting = [measured.then(lane), measured.then(lane)];
  await Promise.all([...waiting, Promise.all([measured, computed]).then(lane)]);
}

/** Runs files one after another until the queue is empty. Several calls may share a queue. */
async function runQueue(queue: string[]): Promise<void> {
  for (let next = queue.shift(); next !== undefined; next = queue.shift()) await alone(next);
}

function isLong(file: string): boolean {
  return file.endsWith(".long.ts");
}

function isPure(file: string): boolean {
  return file.endsWith(".test.ts") && PURE.has(folderOf(file));
}

function mayRunBeside(file: string): boolean {
  if (file.endsWith(".clients.ts") || ALONE.has(name(file))) return false;
  return BESIDE.has(folderOf(file));
}

/** The folder below `test` that contains a file. */
function folderOf(file: string): string {
  return name(file).split(sep)[1] ?? "";
}

function name(file: string): string {
  const path = relative(root, file);
  return path.startsWith("..") ? file : path;
}

/** Test files of every kind; `patterns` are files, or parts of a path. */
function find(patterns: readonly string[], kinds = /\.(test|long|e2e)\.ts$/): string[] {
  const named = patterns.filter(isFile).map((path) => resolve(path));
  const parts = patterns.filter((path) => !isFile(path));
  const found = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" })
    .filter((path) => kinds.test(path))
    .map((path) => join(root, "test", path))
    .filter((path) => parts.some((part) => name(path).includes(part)) || patterns.length === 0);
  return [...new Set([...named, ...found])].sort();
}

function isFile(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false })?.isFile() ?? false;
}

type Check = () => Promise<unknown>;

const TSC = "node_modules/typescript7/bin/tsc";

/** No end-to-end test is run without it. */
const build: Check = async () => {
  const npm = process.env["npm_execpath"];
  const byShell = [
    "-e",
    "require('child_process').execSync('npm run build', { stdio: 'inherit' })",
  ];
  const args = npm ? [npm, "run", "build"] : byShell;
  if (await step("build", args)) process.env["PAXLOCK_TEST_BUILT"] = "1";
};

const typesOfSource: Check = () =>
  step("types of src", [
    TSC,
    "-p",
    "src",
    "--noEmit",
    "--incremental",
    "false",
    "--tsBuildInfoFile",
    "null",
  ]);

/** Format, lint and types; those of `src` are checked by `ofSource`. */
function checks(ofSource: Check): readonly Check[] {
  const lint = ["node_modules/oxlint/bin/oxlint", "--deny-warnings"];
  return [
    () => step("lint", lint),
    ofSource,
    () => step("types", [TSC, "-p", "tsconfig.json", "--noEmit"]),
    () => step("types of the pure folders", [TSC, "-p", "src/tsconfig.pure.json", "--noEmit"]),
    () => step("format", ["node_modules/oxfmt/bin/oxfmt", "--check"]),
  ];
}

interface Plan {
  /** Run first, in the lanes in which unit tests run. */
  readonly checks: readonly Check[];
  readonly unit?: readonly string[];
  readonly endToEnd?: readonly string[];
  /** Run at the lowest priority, during the end-to-end tests. */
  readonly background?: readonly string[];
}

function planOf(what: string, patterns: readonly string[]): Plan | null {
  const isSplit = ["long", "all", "release"].includes(what);
  const files = find(patterns).filter(
    (file) => !isSplit || RELEASE.test(name(file)) === (what === "release"),
  );
  const isTidy = (file: string): boolean => name(file).startsWith(join("test", "tidy", ""));
  const isSmoke = (file: string): boolean => SMOKE.includes(name(file));
  const quick = files.filter((file) => file.endsWith(".test.ts"));
  const long = files.filter(isLong);
  const endToEnd = files.filter((file) => !quick.includes(file) && !long.includes(file));
  const isBuilt = Boolean(process.env["PAXLOCK_TEST_BUILT"]);
  const building = isBuilt ? [] : [build];
  switch (what) {
    case "quick":
      return {
        checks: checks(isBuilt ? typesOfSource : build),
        unit: quick.filter((file) => folderOf(file) !== "sim"),
        endToEnd: endToEnd.filter(isSmoke),
        background: quick.filter((file) => folderOf(file) === "sim"),
      };
    case "release":
    case "long":
      return {
        checks: building,
        endToEnd: endToEnd.filter((file) => !isSmoke(file)),
        background: long,
      };
    case "all": {
      const unit = quick.filter((file) => !isPure(file));
      const first = checks(isBuilt ? typesOfSource : build);
      return { checks: first, unit, endToEnd, background: [...quick.filter(isPure), ...long] };
    }
    case "verify":
      return { checks: checks(typesOfSource), unit: quick.filter(isTidy) };
    case "unit": {
      const named = files.filter((file) => !file.endsWith(".e2e.ts"));
      return { checks: [], unit: patterns.length > 0 ? named : quick.filter((f) => !isTidy(f)) };
    }
    case "smoke":
      return { checks: building, endToEnd: endToEnd.filter(isSmoke) };
    case "e2e":
      return { checks: building, endToEnd };
    case "clients": {
      // Whole names: `c` is a part of every path.
      const named = patterns.map((part) => (isFile(part) ? part : `${sep}${part}.clients.ts`));
      return { checks: building, endToEnd: find(named, /\.clients\.ts$/) };
    }
    default:
      return null;
  }
}

async function main(): Promise<void> {
  const [what = "quick", ...patterns] = process.argv.slice(2);
  const plan = planOf(what, patterns);
  if (plan === null) {
    progress.total.fail(
      `${what} is unknown: give quick, long, all, release, verify, unit, smoke, e2e or clients`,
    );
    return;
  }
  const { checks: first, unit = [], endToEnd: started = [], background = [] } = plan;
  progress.plan(first.length + unit.length + started.length + background.length);
  await bundleAll([worker, ...unit, ...started, ...background], bundles);
  await compute({ checks: first, files: unit });
  if (started.length === 0 || process.env["PAXLOCK_TEST_BUILT"])
    await endToEnd(started, background);
  else console.log("end-to-end tests not run: the build failed");
}

function finish(): void {
  for (const made of [scratch, bundles]) rmSync(made, { recursive: true, force: true });
  progress.close();
}

// Also when nobody reads the output any more, which ends this process in the middle.
process.once("exit", () => {
  for (const group of groups) killGroup(group);
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.once(signal, () => {
    progress.total.fail(`stopped by ${signal}`);
    finish();
    process.exit(1);
  });
}

try {
  await main();
} catch (thrown) {
  console.log(thrown);
  progress.total.fail("the runner itself failed");
}
finish();
