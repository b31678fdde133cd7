/**
 * Finds and signals all processes of a `paxlock exec` job: the command and its descendants in the same
 * session.
 *
 * Process groups are not sufficient for this, because interactive shells and `timeout` create their own
 * groups.
 */
import { readdirSync, readFileSync } from "node:fs";
import { uptime } from "node:os";

export interface Job {
  /** The job's first process. */
  readonly pid: number;
  /** The job's own session, led by `pid`, or the session of `paxlock` if they share a terminal. */
  readonly session: number;
  /** An environment entry, `NAME=value`, that identifies the job's processes in a shared session. */
  readonly mark: string;
}

/** Reads a monotonic clock, in ms, that all processes share and that includes the time of a system suspend. */
export function machineMs(): number {
  // On other systems, the monotonic clock keeps running while the machine is suspended.
  return process.platform === "linux" ? uptime() * 1000 : Number(process.hrtime.bigint()) / 1e6;
}

/**
 * Finds a job by the oldest process that has the environment entry `mark`. Returns null if there is none, or without
 * /proc.
 */
export function findJob(mark: string, sessionOfPaxlock: number): Job | null {
  const [oldest] = (process.platform === "linux" ? readdirSync("/proc") : [])
    .filter((name) => isMarked(Number(name), mark))
    .map((name) => ({ pid: Number(name), fields: statOf(name) }))
    .filter(({ fields }) => fields.length > 0)
    .sort((one, other) => Number(one.fields[FIELD.start]) - Number(other.fields[FIELD.start]));
  if (oldest === undefined) return null;
  const session = Number(oldest.fields[FIELD.session]);
  return { pid: session === sessionOfPaxlock ? oldest.pid : session, session, mark };
}

/**
 * Sends a signal to the job. If the job has its own session, the signal goes to its first process group, unless
 * `isGroupTold` is set. In other groups only the leader receives it, because `timeout` forwards signals. SIGKILL cannot
 * be forwarded, so it goes to every process.
 */
export function signalJob(job: Job, signal: NodeJS.Signals, isGroupTold = false): void {
  const all = members(job);
  const hasGroup = isAlone(job);
  const isTarget = ({ pid, group }: Member): boolean => {
    if (!hasGroup) return true;
    if (group === job.pid) return false;
    return signal === "SIGKILL" || pid === group || !all.some((other) => other.pid === group);
  };
  const targets = all.filter(isTarget).map(({ pid }) => pid);
  if (hasGroup && !isGroupTold) targets.unshift(-job.pid);
  for (const target of targets) {
    try {
      process.kill(target, signal);
    } catch {
      // The process has just exited, or belongs to another user.
    }
  }
}

/**
 * True while any process of the job is running.
 *
 * `kill` also finds zombie processes. A container without an init process never reaps orphans, so zombies are ignored
 * on Linux. On other systems they count as running, so a caller that waits for the job needs a timeout.
 */
export function jobRuns(job: Job): boolean {
  const all = members(job);
  if (all.length > 0 || !isAlone(job)) return all.some(({ isOver }) => !isOver);
  // Processes may exist even if /proc lists none.
  try {
    process.kill(-job.pid, 0);
    return true;
  } catch (thrown) {
    // Any error other than ESRCH means that a process exists, but belongs to another user.
    return (thrown as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** Reports whether all, some or none of the job's processes are suspended by a signal. */
export function stoppedPart(job: Job): "all" | "some" | "none" {
  const left = members(job).filter(({ isOver }) => !isOver);
  const stopped = left.filter(({ isStopped }) => isStopped).length;
  if (stopped === left.length) return "all";
  return stopped > 0 ? "some" : "none";
}

/** Returns the session id of this process, or 0 without /proc. */
export function ownSession(): number {
  return Number(statOf("self")[FIELD.session] ?? 0);
}

function isAlone({ pid, session }: Job): boolean {
  return session === pid;
}

interface Member {
  readonly pid: number;
  readonly group: number;
  readonly isOver: boolean;
  readonly isStopped: boolean;
}

interface Candidate extends Member {
  readonly parent: number;
  /** The pid and the start time, which identify a process even if its pid is reused. */
  readonly identity: string;
}

function members(job: Job): Member[] {
  if (process.platform !== "linux") return isAlone(job) ? [] : firstProcess(job);
  const all = readdirSync("/proc").flatMap((name): Candidate[] => {
    if (!/^[0-9]+$/.test(name)) return [];
    const fields = statOf(name);
    if (Number(fields[FIELD.session]) !== job.session) return [];
    // The main thread of a process may exit while its other threads keep running.
    const isOver = /^[ZX]$/.test(fields[FIELD.state] ?? "") && fields[FIELD.threads] === "1";
    const isStopped = fields[FIELD.state] === "T";
    const [parent, group] = [Number(fields[FIELD.parent]), Number(fields[FIELD.group])];
    const identity = `${name} ${fields[FIELD.start]}`;
    return [{ pid: Number(name), group, isOver, isStopped, parent, identity }];
  });
  return isAlone(job) ? all : ownMembers(job, all);
}

/** The processes of a job that were found in a shared session. */
const found = new WeakMap<Job, Set<string>>();

/**
 * Selects the job's processes in a shared session, by the environment entry that marks them or by their ancestors,
 * because `env -i` removes the mark. A parent may exit before its child, so a process that was found once stays part of
 * the job.
 */
function ownMembers(job: Job, all: readonly Candidate[]): Member[] {
  const before = found.get(job);
  const own = new Map<number, Candidate>();
  const add = (member: Candidate): void => {
    if (own.has(member.pid)) return;
    own.set(member.pid, member);
    for (const child of all) if (child.parent === member.pid) add(child);
  };
  for (const member of all) {
    const { pid, identity } = member;
    if (pid === job.pid || before?.has(identity) || isMarked(pid, job.mark)) add(member);
  }
  found.set(job, new Set([...own.values()].map(({ identity }) => identity)));
  return [...own.values()];
}

/** Without /proc, only the job's first process can be found in a shared session. */
function firstProcess({ pid }: Job): Member[] {
  try {
    process.kill(pid, 0);
    // The state is unknown, so assume that Ctrl-Z has suspended the process together with `paxlock`.
    return [{ pid, group: pid, isOver: false, isStopped: true }];
  } catch {
    return [];
  }
}

function isMarked(pid: number, mark: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/environ`, "latin1").split("\0").includes(mark);
  } catch {
    // The process has just exited, or belongs to another user.
    return false;
  }
}

/** Field positions in /proc/<pid>/stat, counted from the field after the command name. See proc(5). */
const FIELD = { state: 0, parent: 1, group: 2, session: 3, threads: 17, start: 19 } as const;

function statOf(pid: string): string[] {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "latin1");
    // The command name is in parentheses, and may itself contain parentheses.
    return text.slice(text.lastIndexOf(")") + 2).split(" ");
  } catch {
    // The process has just exited.
    return [];
  }
}
