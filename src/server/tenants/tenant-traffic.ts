/** Passes the input and output of tenants' connections through the pacer, the gates and the accounts of CPU time. */
import type { Millis } from "../../base/ids.ts";
import { TENANT_FREE_CPU_MS, TENANT_REQUEST_BYTES } from "../../base/limits.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";
import type { Connection } from "../connection.ts";
import { PushWriter } from "./push-writer.ts";
import type { GateHost } from "./tenant-gate.ts";
import { TenantGate } from "./tenant-gate.ts";
import { TenantPacer } from "./tenant-pacer.ts";
import type { TenantTime } from "./tenant-time.ts";

export class TenantTraffic {
  readonly #host: GateHost;
  readonly #time: TenantTime;
  readonly #gates = new Map<number, TenantGate>();
  readonly #writers = new Map<number, PushWriter>();

  constructor(parts: Omit<GateHost, "pacer" | "random"> & { readonly time: TenantTime }) {
    const { clock, scheduler, port, time } = parts;
    time.rateOf = (db) => port.tenants.rate(db);
    this.#time = time;
    this.#host = {
      ...parts,
      random: Math.random,
      pacer: new TenantPacer(clock, scheduler, time.rateOf),
      dispatch: (args, connection) => {
        const { db } = connection.session;
        const commandBytes = args.reduce((sum, { length }) => sum + length, 0);
        const mark = time.start();
        parts.dispatch(args, connection);
        time.stop(db, mark, TENANT_FREE_CPU_MS);
        if (commandBytes > TENANT_REQUEST_BYTES) time.chargeBytes(db, commandBytes);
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

  /** Writes output that contains push messages, now or in a later slice. */
  flush(connection: Connection): void {
    const { db } = connection.session;
    let writer = this.#writers.get(db);
    if (writer === undefined) {
      writer = new PushWriter(db, this.#time, this.#host.scheduler);
      this.#writers.set(db, writer);
    }
    writer.write(connection);
  }
}
