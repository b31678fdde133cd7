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
  /** Its first process. */
  readonly pid: number;
  /** Its session: one of its own, led by `pid`, or that of `paxlock` where they share a terminal. */
  readonly session: number;
  /** `NAME=value` in its environment, which tells its processes from others of a shared session. */
  readonly mark: string;
}

/** A clock that all processes of a machine share, that nobody sets and that counts a suspend, in ms. */
export function machineMs(): number {
  // Elsewhere the monotonic clock runs on while the machine is suspended.
  return process.platform === "linux" ? uptime() * 1000 : Number(process.hrtime.bigint()) / 1e6;
}

/** The job with this mark, by its oldest process; null when there is none, or no /proc. */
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
 * Sends a signal to the job. With a session of its own that goes to the group of its first process, unless `isGroupTold`,
 * and to the leaders of others, for `timeout` passes it on; SIGKILL, which nobody can pass on, to each process.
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
      // It has just ended, or runs as another user.
    }
  }
}

/**
 * True while a process of the job still runs.
 *
 * `kill` also finds those that have ended and that their parent has not asked for. In a container
 * without an init nobody ever asks for the orphans of a command, so on Linux they are told apart.
 * Elsewhere they count as running: whoever waits for the end of a job needs a bound.
 */
export function jobRuns(job: Job): boolean {
  const all = members(job);
  if (all.length > 0 || !isAlone(job)) return all.some(({ isOver }) => !isOver);
  // Where /proc shows nobody, there may still be some.
  try {
    process.kill(-job.pid, 0);
    return true;
  } catch (thrown) {
    // Otherwise it may not be signalled, for it runs as another user.
    return (thrown as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** How much of the job stands still because a signal has stopped it. */
export function stoppedPart(job: Job): "all" | "some" | "none" {
  const left = members(job).filter(({ isOver }) => !isOver);
  const stopped = left.filter(({ isStopped }) => isStopped).length;
  if (stopped === left.length) return "all";
  return stopped > 0 ? "some" : "none";
}

/** The session of this process; 0 where /proc does not tell. */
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
  /** Its number may be another's later, but not with the same start. */
  readonly identity: string;
}

function members(job: Job): Member[] {
  if (process.platform !== "linux") return isAlone(job) ? [] : firstProcess(job);
  const all = readdirSync("/proc").flatMap((name): Candidate[] => {
    if (!/^[0-9]+$/.test(name)) return [];
    const fields = statOf(name);
    if (Number(fields[FIELD.session]) !== job.session) return [];
    // The first thread of a process may end before the others, which work on.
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
 * The processes of a shared session that belong to the job: by its mark, or by their parents, for `env -i` takes
 * the mark away. A parent may end before its child, so who was found once still belongs to it.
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

/** All that can be known of a shared session without /proc. */
function firstProcess({ pid }: Job): Member[] {
  try {
    process.kill(pid, 0);
    // Ctrl-Z has stopped it together with us, as far as anybody can know.
    return [{ pid, group: pid, isOver: false, isStopped: true }];
  } catch {
    return [];
  }
}

function isMarked(pid: number, mark: string): boolean {
  try {
    return readFileSync(`/proc/${pid}/environ`, "latin1").split("\0").includes(mark);
  } catch {
    // It has just gone, or runs as another user.
    return false;
  }
}

/** Places in /proc/<pid>/stat, see proc(5), counted from behind the name. */
const FIELD = { state: 0, parent: 1, group: 2, session: 3, threads: 17, start: 19 } as const;

function statOf(pid: string): string[] {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "latin1");
    // The name is in brackets and may have some of its own.
    return text.slice(text.lastIndexOf(")") + 2).split(" ");
  } catch {
    // It has just gone.
    return [];
  }
}
