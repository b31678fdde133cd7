/** Runs Node in its own process group, and ensures that no member of the group outlives it. */
import { spawn } from "node:child_process";
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import { root } from "./test-files.ts";

const pollMs = 100;
/** How long killed processes may take to exit on a busy machine. */
const leftoverLimitMs = 6_000;

const groups = new Set<number>();

export function killAllGroups(): void {
  for (const group of groups) killGroup(group);
}

// This also covers a closed output pipe, which ends the runner early.
process.once("exit", killAllGroups);

interface Ended {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  /** Null, or why the runner ended the process group. */
  readonly killed: string | null;
  /** The CPU time of the process and of the children that it has waited for. */
  readonly computedMs: number;
}

interface Command {
  readonly args: readonly string[];
  readonly output: string;
  readonly results: string;
  /** Polled. Returns the reason to kill the process group, or null. */
  readonly watch: () => string | null;
  /** The Node binary, if it is not the runner's. */
  readonly node?: string;
  /** True if the process connects to a package registry. */
  readonly isOnline?: boolean;
  /** Overrides inherited variables. */
  readonly env?: NodeJS.ProcessEnv;
}

/** Runs `node <args>` in a process group of its own, its output in a file. */
export async function runNode(command: Command): Promise<Ended> {
  const { args, output, results, watch, node = process.execPath } = command;
  const fd = openSync(output, "a");
  const child = spawn(node, args, {
    cwd: root,
    detached: true,
    stdio: ["ignore", fd, fd],
    env: {
      ...process.env,
      ...command.env,
      // With this variable, every Node process parses all root certificates at startup, which takes up to 100 ms.
      ...(command.isOnline !== true && { NODE_EXTRA_CA_CERTS: undefined }),
      PAXLOCK_TEST_RESULTS: results,
      FORCE_COLOR: "0",
    },
  });
  closeSync(fd);
  const group = child.pid;
  if (group === undefined) throw new Error("no process could be started");
  groups.add(group);
  const ended = await new Promise<Ended>((resolveEnded) => {
    let killed: string | null = null;
    const poll = setInterval(() => {
      killed ??= watch();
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
  return left.length === 0 ? ended : { ...ended, killed: `left running: ${left.join(", ")}` };
}

let computedBeforeMs = 0;

/** CPU time of the child processes that have exited since the last call. Always 0 outside Linux. */
function computedSinceLastMs(): number {
  const beforeMs = computedBeforeMs;
  try {
    // Fields 16 and 17, in hundredths of a second. The command name may contain spaces and parentheses.
    const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ") ?? [];
    computedBeforeMs = 10 * (Number(fields[13]) + Number(fields[14]));
  } catch {
    return 0;
  }
  return computedBeforeMs - beforeMs;
}

function killGroup(group: number): void {
  try {
    process.kill(-group, "SIGKILL");
  } catch {
    // The process group is already empty.
  }
}

/** Returns the commands still running in a process group after a grace period. Empty outside Linux. */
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
      // The process has already exited.
    }
  }
  return found;
}

/** Why a process failed, or null if it succeeded. */
export function failureOf({ code, signal, killed }: Ended): string | null {
  if (killed !== null) return killed;
  if (code === 0) return null;
  return signal === null ? `exit code ${code ?? "none"}` : `ended by ${signal}`;
}
