/**
 * Delays the commands of this node's clients during CLIENT PAUSE.
 *
 * The pause is not replicated. Replication, lease expiry, lock queues and the clients of other nodes continue, and
 * commands that have already started complete.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import type { PausePort, ServerPort } from "../../commands/server-port.ts";
import { hasArity, lookup } from "../../commands/table.ts";
import { readShebang } from "../../machine/script/shebang.ts";
import type { Release } from "../connections/connection-input.ts";
import type { Connection } from "../connections/connection.ts";

/** The longest delay that a timer supports. */
const TIMER_MS_MAX = 2 ** 31 - 1;

type Scripts = Pick<ServerPort, "script">;

export class ClientPause implements PausePort {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<Scheduler, "after" | "defer">;
  /** Null while no pause is in effect. */
  #mode: "all" | "write" | null = null;
  #endMs: Millis = 0;
  #cancelTimer: () => void = () => undefined;
  /** The connections with a delayed command, in arrival order. */
  readonly #paused = new Map<Connection, Release>();

  constructor(clock: Pick<Clock, "monotonicMs">, scheduler: Pick<Scheduler, "after" | "defer">) {
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /** As in Redis, overlapping pauses combine to the later end and the stricter mode. */
  start(milliseconds: Millis, mode: "all" | "write"): void {
    if (milliseconds === 0 && this.#mode === null) return;
    if (this.#mode !== "all") this.#mode = mode;
    this.#endMs = Math.max(this.#endMs, this.#clock.monotonicMs() + milliseconds);
    this.#schedule();
  }

  end(): void {
    this.cancel();
    // The caller may be running a command, whose reply comes first.
    this.#scheduler.defer(() => {
      for (const [connection, release] of [...this.#paused]) {
        if (!this.#paused.delete(connection)) continue;
        connection.session.blocked = false;
        release();
      }
    });
  }

  /** Ends the pause without running the delayed commands, for a node that is stopping. */
  cancel(): void {
    this.#cancelTimer();
    this.#mode = null;
    this.#endMs = 0;
  }

  /** Returns true if the command must wait. It is then passed to `dispatch` when the pause ends. */
  delays(
    args: readonly string[],
    connection: Connection,
    scripts: Scripts,
    dispatch: (args: readonly string[], connection: Connection) => void,
  ): boolean {
    if (this.#mode === null || !this.#appliesTo(args, connection, scripts)) return false;
    connection.session.blocked = true;
    const release = connection.holdBack(() => {
      if (!connection.lifecycle.isEnding) dispatch(args, connection);
    });
    this.#paused.set(connection, release);
    return true;
  }

  get isOn(): boolean {
    return this.#mode !== null;
  }

  has(connection: Connection): boolean {
    return this.#paused.has(connection);
  }

  /** Drops the delayed commands of a client that has disconnected, so that a stale unlock never runs. */
  clientLeft(connection: Connection): void {
    if (this.#paused.delete(connection)) connection.destroy();
  }

  #appliesTo(args: readonly string[], connection: Connection, scripts: Scripts): boolean {
    const { session } = connection;
    // Redis Sentinel is a separate process, which a pause of the master does not affect.
    if (session.listener === "sentinel") return false;
    // As in Redis, a command that will be rejected gets its error at once.
    const command = lookup(args);
    if (command === null || !hasArity(command.spec, args.length)) return false;
    if (!command.beforeAuth && !connection.isLoggedIn) return false;
    if ((session.access?.denial(command.spec, args) ?? null) !== null) return false;
    if (this.#mode === "all") return true;
    const commands = command.spec.name === "exec" ? (session.transaction?.commands ?? []) : [args];
    return commands.some((one) => mayWrite(one, scripts));
  }

  #schedule(): void {
    this.#cancelTimer();
    const leftMs = Math.ceil(this.#endMs - this.#clock.monotonicMs());
    if (leftMs <= 0) {
      this.end();
      return;
    }
    this.#cancelTimer = this.#scheduler.after(Math.min(leftMs, TIMER_MS_MAX), () => {
      this.#schedule();
    });
  }
}

/** True for the commands that CLIENT PAUSE WRITE delays: writes, messages, and scripts without `no-writes`. */
function mayWrite(args: readonly string[], scripts: Scripts): boolean {
  const command = lookup(args);
  const name = command?.spec.name;
  if (name === "tenant|call") return lookup(args.slice(3))?.write === true;
  if (name !== "eval" && name !== "evalsha") return command?.mayWrite === true;
  const [, script = ""] = args;
  const shebang = readShebang(
    name === "eval" ? script : (scripts.script(script.toLowerCase()) ?? ""),
  );
  return "text" in shebang || !shebang.noWrites;
}
