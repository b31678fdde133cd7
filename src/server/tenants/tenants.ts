/** Implements `TenantPort`: the settings of the tenants, and their usage. */
import type { TenantPort } from "../../commands/server-port.ts";
import type { FlowStatistics, StoredUsage, TenantUsage } from "../../commands/statistics.ts";
import type { Catalog } from "../../group/catalog.ts";
import type { EventSource } from "../../group/subscriptions.ts";
import type { TenantRecord } from "../../machine/access/tenants.ts";
import { databaseOf } from "../../machine/access/tenants.ts";
import type { TenantTraffic } from "../admission/tenant-traffic.ts";

type TenantSource = Pick<Catalog, "tenant" | "tenantNames">;

interface TenantSettings {
  readonly name: string;
  readonly rate: number;
  readonly nxWait: ReturnType<TenantPort["nxWait"]>;
}

const NO_NX_WAIT = { waitMs: null, keys: null };

export class Tenants implements TenantPort {
  readonly #source: TenantSource;
  readonly #traffic: Pick<TenantTraffic, "load" | "flows">;
  readonly #held: (db: number) => StoredUsage;
  #isStale = true;
  readonly #limits = new Map<number, TenantSettings>();

  /** `held` returns a database's keys, waiters and bytes, summed over all groups. */
  constructor(
    source: TenantSource,
    parts: {
      readonly events: Pick<EventSource, "subscribe">;
      readonly traffic: Pick<TenantTraffic, "load" | "flows">;
      readonly held: (db: number) => StoredUsage;
    },
  ) {
    this.#source = source;
    this.#traffic = parts.traffic;
    this.#held = parts.held;
    parts.events.subscribe({ kinds: ["record", "gap"], group: 0, stage: "invalidate" }, () => {
      this.#isStale = true;
    });
  }

  rate(db: number): ReturnType<TenantPort["rate"]> {
    return this.#limitOf(db) ?? null;
  }

  nxWait(db: number): TenantSettings["nxWait"] {
    return this.#limitOf(db)?.nxWait ?? NO_NX_WAIT;
  }

  exist(): boolean {
    this.#refreshLimits();
    return this.#limits.size > 0;
  }

  database(name: string): number | null {
    const record = this.#source.tenant(name);
    return record === null ? null : databaseOf(record);
  }

  usage(db: number): TenantUsage {
    return { ...this.#traffic.load(db), ...this.#held(db) };
  }

  flows(): readonly (readonly [{ tenant: string } | { user: string }, FlowStatistics])[] {
    return [...this.#traffic.flows.all()].flatMap((flow) => {
      const { id } = flow;
      const tenant = typeof id === "number" ? this.#limitOf(id)?.name : undefined;
      if (typeof id === "number" && tenant === undefined) return [];
      return [[tenant === undefined ? { user: String(id) } : { tenant }, flow] as const];
    });
  }

  records(): readonly (readonly [string, TenantRecord])[] {
    const source = this.#source;
    return source.tenantNames().flatMap((name) => {
      const record = source.tenant(name);
      return record === null ? [] : [[name, record] as const];
    });
  }

  #limitOf(db: number): TenantSettings | undefined {
    this.#refreshLimits();
    return this.#limits.get(db);
  }

  #refreshLimits(): void {
    if (!this.#isStale) return;
    this.#isStale = false;
    this.#limits.clear();
    for (const [name, record] of this.records()) {
      const rate = Number(record.get("rate") ?? Infinity);
      const waitMs = record.has("nxwait") ? Number(record.get("nxwait")) : null;
      const nxWait = { waitMs, keys: record.get("nxwaitkeys") ?? null };
      this.#limits.set(databaseOf(record), { name, rate, nxWait });
    }
  }
}
