/** Passes the input and output of tenants' connections through the pacer, the gates and the accounts of CPU time. */
import type { Millis } from "../../base/ids.ts";
import { TENANT_FREE_CPU_MS, TENANT_REQUEST_BYTES, TENANT_SLICE_MS } from "../../base/limits.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";
import type { Connection } from "../connection.ts";
import type { GateHost } from "./tenant-gate.ts";
import { TenantGate } from "./tenant-gate.ts";
import { TenantPacer } from "./tenant-pacer.ts";
import type { TenantTime } from "./tenant-time.ts";

export class TenantTraffic {
  readonly #host: GateHost;
  readonly #time: TenantTime;
  readonly #gates = new Map<number, TenantGate>();
  /** The time that each tenant's subscribers have taken in the current round of socket writes. */
  readonly #flushedMs = new Map<number, Millis>();
  #round = 0;

  constructor(parts: Omit<GateHost, "pacer"> & { readonly time: TenantTime }) {
    const { clock, scheduler, port, time } = parts;
    time.rateOf = (db) => port.tenants.rate(db);
    this.#time = time;
    this.#host = {
      ...parts,
      pacer: new TenantPacer(clock, scheduler, time.rateOf),
      dispatch: (args, connection) => {
        const { db } = connection.session;
        const mark = time.start();
        parts.dispatch(args, connection);
        time.stop(db, mark, TENANT_FREE_CPU_MS);
      },
    };
  }

  /** True if the connection belongs to a tenant with a RATE. Only such connections may be passed to the other methods. */
  limits({ session: { db, isVisitor } }: Connection): boolean {
    return isTenantDatabase(db) && !isVisitor && this.#time.rateOf(db) !== Infinity;
  }

  inputCame({ session, input }: Connection, bytes: number): void {
    // Small input may be a renewal, so it is throttled only once its command is known.
    const throttled = bytes < TENANT_REQUEST_BYTES ? null : input;
    this.#host.pacer.spend(session.db, throttled, bytes / TENANT_REQUEST_BYTES);
  }

  submit(args: readonly string[], connection: Connection): void {
    const { db } = connection.session;
    let gate = this.#gates.get(db);
    if (gate === undefined) {
      gate = new TenantGate(db, this.#host);
      this.#gates.set(db, gate);
    }
    gate.submit(args, connection);
  }

  /** See {@link TenantGate.waitedMs}. Accepts any connection. */
  waitedMs(connection: Connection): Millis {
    return this.#gates.get(connection.session.db)?.waitedMs(connection) ?? 0;
  }

  /**
   * Writes output that contains push messages. RATE covers replies, but one message can cause thousands of writes, so those are
   * charged. Returns false if the write must wait for the next `round`.
   */
  flush(connection: Connection, round: number): boolean {
    if (round !== this.#round) this.#flushedMs.clear();
    this.#round = round;
    const { db } = connection.session;
    const usedMs = this.#flushedMs.get(db) ?? 0;
    if (usedMs >= TENANT_SLICE_MS) return false;
    const mark = this.#time.start();
    connection.flush();
    this.#flushedMs.set(db, usedMs + this.#time.stop(db, mark));
    return true;
  }
}
