/** Tracks the connections that have run MONITOR, and sends them each command. */
import { status } from "../../base/reply.ts";
import type { MonitorPort } from "../../commands/server-port.ts";
import type { Session } from "../../commands/session.ts";
import { encodeReply } from "../../resp/encoder.ts";
import type { Connection } from "../connections/connection.ts";

export class Monitors implements MonitorPort {
  readonly #connectionWith: (id: number) => Connection | undefined;
  readonly #monitors = new Set<Connection>();

  constructor(connectionWith: (id: number) => Connection | undefined) {
    this.#connectionWith = connectionWith;
  }

  get isOn(): boolean {
    return this.#monitors.size > 0;
  }

  start({ id }: Pick<Session, "id">): void {
    const connection = this.#connectionWith(id);
    if (connection === undefined) return;
    connection.session.isMonitor = true;
    this.#monitors.add(connection);
  }

  stop({ id }: Pick<Session, "id">): void {
    const connection = this.#connectionWith(id);
    if (connection === undefined || !this.#monitors.delete(connection)) return;
    connection.session.isMonitor = false;
  }

  show(line: string, { id }: Pick<Session, "id">): void {
    const reply = status(line);
    const bytes = encodeReply(reply, 2);
    for (const monitor of this.#monitors) {
      if (monitor.session.id !== id) monitor.push({ reply, bytes: () => bytes });
    }
  }
}
