/**
 * Lets systemd restart an agent that is frozen. Node.js cannot write to systemd's datagram socket, so a shell runs
 * `systemd-notify` for each line that the agent's event loop sends it.
 *
 * The agent arms the watchdog itself. With `WatchdogSec`, systemd would also kill an agent that starts slowly.
 */
import { spawn } from "node:child_process";
import type { Socket } from "node:net";
import type { Millis } from "../../base/ids.ts";
import { hasInheritedSockets } from "./listeners.ts";

/** A restart closes every connection, so a short overload must not cause one. */
const TIMEOUT_MS: Millis = 10_000;

const SIGNALS_PER_TIMEOUT = 4;

const UNSUPPORTED = 3;

/** Before version 246, which added `--no-block`, systemd loses the messages of a process that exits at once. */
const SCRIPT = `systemd-notify --help | grep -q no-block || exit ${UNSUPPORTED}
while read -r usec; do systemd-notify WATCHDOG_USEC="$usec" WATCHDOG=1; done`;

/** Does nothing unless the agent is the main process of a unit that accepts notifications. */
export function startWatchdog(warn: (text: string) => void): void {
  const { NOTIFY_SOCKET: socket, WATCHDOG_PID: pid, WATCHDOG_USEC: usec } = process.env;
  const isConfigured = Number(usec) > 0 && (pid === undefined || pid === String(process.pid));
  if (socket === undefined || !(isConfigured || hasInheritedSockets())) return;
  const timeoutMs = isConfigured ? Number(usec) / 1000 : TIMEOUT_MS;
  let input: Socket | null = null;
  const startShell = (): Socket => {
    const shell = spawn("/bin/sh", ["-c", SCRIPT], { stdio: ["pipe", "ignore", "ignore"] });
    shell.on("error", () => (input = null)).unref();
    shell.on("exit", (code) => {
      input = null;
      if (code !== UNSUPPORTED) return;
      clearInterval(timer);
      warn("systemd cannot restart a frozen agent without systemd-notify 246 or later");
    });
    return (shell.stdin as Socket).on("error", () => undefined).unref();
  };
  const signal = (): void => {
    try {
      (input ??= startShell()).write(`${Math.round(timeoutMs * 1000)}\n`);
    } catch {
      // The process is short of memory or file descriptors. The next signal tries again.
    }
  };
  const timer = setInterval(signal, timeoutMs / SIGNALS_PER_TIMEOUT).unref();
  signal();
}
