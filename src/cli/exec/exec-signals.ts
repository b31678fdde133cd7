/**
 * Handles the signals that `paxlock exec` receives.
 *
 * `paxlock` renews the job's lock, so no catchable signal may terminate or suspend `paxlock` without also
 * doing so to the job.
 */
import { hasTerminalStream, onHangup } from "../output/terminal.ts";

/**
 * - `stop`: forwards the signal, and kills the job after --kill-after.
 * - `pass`: only forwards the signal.
 * - `resume`: forwards the signal, or ignores it if the job has not started.
 * - `shared`: does not forward the signal, because the terminal sends it to both processes and Node does not report
 *   the sender. A duplicate would terminate a command that asks for confirmation at the first Ctrl-C.
 * - `suspend`: suspends `paxlock` once the job is suspended.
 */
type Effect = "stop" | "pass" | "resume" | "shared" | "suspend";

/**
 * The effect of each signal without a terminal, and with one. Node ignores the other signals, or crashes (SIGSEGV,
 * SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS). After a crash, the guard process stops the job (`job-guard.ts`).
 */
export const EFFECTS = {
  SIGTERM: ["stop", "stop"],
  SIGINT: ["stop", "shared"],
  SIGQUIT: ["pass", "shared"],
  // Only the session leader receives SIGHUP when the terminal closes.
  SIGHUP: ["pass", "pass"],
  SIGABRT: ["pass", "pass"],
  SIGALRM: ["pass", "pass"],
  SIGVTALRM: ["pass", "pass"],
  // Node reserves this signal for its profiler during debugging.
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

export type SignalReceiver = (signal: NodeJS.Signals, effect: Effect) => void;

/** Applies the default action of SIGTSTP, which does nothing if no shell could resume this process. */
export function suspendSelf(): void {
  uncaught("SIGTSTP", () => process.kill(process.pid, "SIGTSTP"));
}

/** Runs `action` with the signal's default handling. */
function uncaught<T>(signal: NodeJS.Signals, action: () => T): T {
  const listeners = process.listeners(signal);
  process.removeAllListeners(signal);
  const result = action();
  for (const listener of listeners) process.on(signal, listener);
  return result;
}

/**
 * With `stty tostop`, a background write raises SIGTTOU and is retried until the writer is suspended. A process that
 * catches the signal would loop forever.
 */
function stopAtRefusedWrites(stream: NodeJS.WriteStream): void {
  const write = stream.write.bind(stream) as (...args: unknown[]) => boolean;
  stream.write = (...args: unknown[]) => uncaught("SIGTTOU", () => write(...args));
}

/** Listens for the whole lifetime of `paxlock exec`, so that no signal is missed when the job starts. */
export class ExecSignals {
  /** The current signal handler. */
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
