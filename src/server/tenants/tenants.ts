/** Implements `TenantPort`: enforces the tenants' rate limits on this node and reports their usage. */
import type { ErrorReply } from "../../base/reply.ts";
import { tenantAboveRate } from "../../commands/error-replies.ts";
import type { TenantPort } from "../../commands/server-port.ts";
import type { TenantUsage } from "../../commands/statistics.ts";
import type { Catalog } from "../../group/catalog.ts";
import type { EventSource } from "../../group/subscriptions.ts";
import type { TenantRecord } from "../../machine/tenants.ts";
import { databaseOf } from "../../machine/tenants.ts";
import type { TenantRates } from "./tenant-rates.ts";

type TenantSource = Pick<Catalog, "tenant" | "tenantNames">;

interface TenantSettings {
  readonly name: string;
  readonly rate: number;
  readonly nxWait: ReturnType<TenantPort["nxWait"]>;
}

const NO_NX_WAIT = { waitMs: null, keys: null };

export class Tenants implements TenantPort {
  readonly #source: TenantSource;
  readonly #rates: TenantRates;
  readonly #held: (db: number) => Omit<TenantUsage, "rate">;
  #isStale = true;
  readonly #limits = new Map<number, TenantSettings>();

  /** `held` returns a database's keys, waiters and bytes, summed over all groups. */
  constructor(
    source: TenantSource,
    parts: {
      readonly events: EventSource;
      readonly rates: TenantRates;
      readonly held: (db: number) => Omit<TenantUsage, "rate">;
    },
  ) {
    this.#source = source;
    this.#rates = parts.rates;
    this.#held = parts.held;
    parts.events.subscribe({ kinds: ["record", "gap"], group: 0, stage: "invalidate" }, () => {
      this.#isStale = true;
    });
  }

  request(db: number): ErrorReply | null {
    const limit = this.#limitOf(db);
    const retryMs = this.#rates.request(db, limit?.rate ?? Infinity);
    return retryMs === 0 || limit === undefined
      ? null
      : tenantAboveRate(limit.name, limit.rate, retryMs);
  }

  charge(db: number, requests: number): void {
    if (requests > 0) this.#rates.charge(db, this.rate(db), requests);
  }

  rate(db: number): number {
    return this.#limitOf(db)?.rate ?? Infinity;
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
    return { rate: this.#rates.demand(db), ...this.#held(db) };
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
