/**
 * Runs multi-step workflows that are written as generators. Read `yield*` as `await`.
 *
 * Unlike a promise, a task resumes inside the callback that it waited for. No other event can come between a reply and
 * the next step, and simulations stay deterministic.
 */
import { gather } from "./gather.ts";
import type { Millis } from "../ids.ts";
import type { Scheduler } from "../ports.ts";

/** A task does nothing until it is passed to {@link run} or to `yield*`. It can run only once. */
export type Task<Result = void> = Generator<Wait, Result, unknown>;

export interface RunningTask {
  /** Resumes the task if it waits in {@link nextTick} or {@link until}. Its owner calls this on every tick. */
  tick(): void;
  /** Ends the task without a result, and runs its `finally` blocks. Requests that it has sent still take effect. */
  cancel(): void;
}

export interface Deadline {
  readonly scheduler: Scheduler;
  readonly ms: Millis;
}

/** Begins one wait of a task. Returns what a tick or a cancellation does to that wait. */
type Wait = (resume: (value?: unknown) => void) => Partial<RunningTask>;

/** Starts a task. `done` receives its result, possibly before this call returns. */
export function run<Result>(task: Task<Result>, done?: (result: Result) => void): RunningTask {
  /** Null while the generator is executing, and after it has ended. */
  let waiting: { hooks: Partial<RunningTask> } | null = null;
  let isCancelled = false;
  const close = (): void => void task.return(undefined as Result);
  const begin = (wait: Wait): void => {
    const current: typeof waiting = { hooks: {} };
    waiting = current;
    current.hooks = wait((value) => {
      if (waiting === current) advance(value);
    });
    if (isCancelled) current.hooks.cancel?.();
  };
  const advance = (value?: unknown): void => {
    waiting = null;
    const step = task.next(value);
    if (isCancelled) close();
    else if (step.done === true) done?.(step.value);
    else begin(step.value);
  };
  advance();
  return {
    tick: () => waiting?.hooks.tick?.(),
    cancel: () => {
      isCancelled = true;
      if (waiting === null) return;
      const { hooks } = waiting;
      waiting = null;
      hooks.cancel?.();
      close();
    },
  };
}

/** Waits for a callback. Only its first call counts. */
export function* wait<Value = void>(start: (resume: (value: Value) => void) => void): Task<Value> {
  return (yield (resume) => {
    start(resume);
    return {};
  }) as Value;
}

export function* sleep(scheduler: Scheduler, ms: Millis): Task {
  yield (resume) => ({ cancel: scheduler.after(ms, resume) });
}

/** Waits for the next call of {@link RunningTask.tick}. */
export function* nextTick(): Task {
  yield (resume) => ({ tick: resume });
}

/** Checks a condition now and on every tick, until it is true. */
export function* until(condition: () => boolean): Task {
  while (!condition()) yield* nextTick();
}

/**
 * Runs tasks concurrently, and returns their results in the order of the tasks. A task that misses the deadline is
 * cancelled, and has the result null.
 */
export function all<Result>(tasks: readonly Task<Result>[]): Task<Result[]>;
export function all<Result>(
  tasks: readonly Task<Result>[],
  deadline: Deadline,
): Task<(Result | null)[]>;
export function* all<Result>(
  tasks: readonly Task<Result>[],
  deadline?: Deadline,
): Task<(Result | null)[]> {
  const results = tasks.map((): Result | null => null);
  const children: RunningTask[] = [];
  yield (resume) => {
    const cancel = (): void => {
      cancelTimer?.();
      for (const child of children) child.cancel();
    };
    const finish = (): void => {
      cancel();
      resume();
    };
    const cancelTimer = deadline?.scheduler.after(deadline.ms, finish);
    const start = ([index, task]: [number, Task<Result>], resolve: () => void): void => {
      const child = run(task, (result) => {
        results[index] = result;
        resolve();
      });
      children.push(child);
    };
    gather<[number, Task<Result>]>([...tasks.entries()], start, finish);
    return { cancel, tick: () => children.forEach((child) => child.tick()) };
  };
  return results;
}
