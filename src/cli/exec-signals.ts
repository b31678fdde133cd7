/**
 * Handles the signals that `paxlock exec` receives.
 *
 * `paxlock` renews the job's lock, so no catchable signal may terminate or suspend `paxlock` without also
 * doing so to the job.
 */
import { hasTerminalStream, onHangup } from "./terminal.ts";

/**
 * - `stop`: the job gets it, and has --kill-after to end.
 * - `pass`: the job gets it, and decides.
 * - `resume`: the job gets it; it means nothing while there is no job.
 * - `shared`: the terminal sends it to both. Node does not tell who sent a signal, so one that was sent
 *   to us alone cannot be told from Ctrl-C. To pass on both, as `timeout --foreground` does, would have
 *   a command that asks "really?" at the first Ctrl-C end at once.
 * - `suspend`: the terminal sends it to both, `kill` to us alone; we stop when the job has.
 */
type Effect = "stop" | "pass" | "resume" | "shared" | "suspend";

/**
 * The effect without a terminal, and on one. Other signals do nothing to Node, or report a fault that no
 * process survives (SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS): then the job is
 * ended by its guard, as after SIGKILL (`job-guard.ts`).
 */
export const EFFECTS = {
  SIGTERM: ["stop", "stop"],
  SIGINT: ["stop", "shared"],
  SIGQUIT: ["pass", "shared"],
  // Only the first process of a session hears that its terminal is gone.
  SIGHUP: ["pass", "pass"],
  SIGABRT: ["pass", "pass"],
  SIGALRM: ["pass", "pass"],
  SIGVTALRM: ["pass", "pass"],
  // Node keeps it for its profiler while it is being debugged.
  SIGPROF: ["pass", "pass"],
  SIGXCPU: ["pass", "pass"],
  SIGIO: ["pass", "pass"],
  SIGPWR: ["pass", "pass"],
  SIGSTKFLT: ["pass", "pass"],
  SIGUSR1: ["pass", "pass"],
  SIGUSR2: ["pass", "pass"],
  SIGCONT: ["resume", "resume"],
  SIGTSTP: ["resume", "suspend"],
  SIGTTIN: ["resume", "suspend"],
  SIGTTOU: ["resume", "suspend"],
} as const satisfies Partial<Record<NodeJS.Signals, readonly [Effect, Effect]>>;

/** Gets a signal, and what to do with it. */
export type SignalReceiver = (signal: NodeJS.Signals, effect: Effect) => void;

/** Does what SIGTSTP does to others, which is nothing where no shell could let this process go on. */
export function suspendSelf(): void {
  uncaught("SIGTSTP", () => process.kill(process.pid, "SIGTSTP"));
}

/** Lets a signal that comes of `action` do what it does to others. */
function uncaught<T>(signal: NodeJS.Signals, action: () => T): T {
  const listeners = process.listeners(signal);
  process.removeAllListeners(signal);
  const result = action();
  for (const listener of listeners) process.on(signal, listener);
  return result;
}

/**
 * A terminal may refuse what is written in the background (`stty tostop`): the system sends SIGTTOU and tries
 * again until the writer stops, so one that catches it would never come out of that.
 */
function stopAtRefusedWrites(stream: NodeJS.WriteStream): void {
  const write = stream.write.bind(stream) as (...args: unknown[]) => boolean;
  stream.write = (...args: unknown[]) => uncaught("SIGTTOU", () => write(...args));
}

/** Listens from the beginning to the end of `paxlock exec`, so that no signal falls in between. */
export class ExecSignals {
  /** Gets what comes from now on. */
  receiver: SignalReceiver = () => undefined;

  constructor() {
    const column = hasTerminalStream() ? 1 : 0;
    if (process.stderr.isTTY) stopAtRefusedWrites(process.stderr);
    for (const [name, effects] of Object.entries(EFFECTS)) {
      const signal = name as keyof typeof EFFECTS;
      const effect = effects[column];
      const hear = (): void => {
        this.receiver(signal, effect);
      };
      if (signal === "SIGHUP") onHangup(hear);
      else process.on(signal, hear);
    }
  }
}
