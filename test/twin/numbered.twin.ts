/** The reference model of numbered requests [L17]: a plain list of acquisitions that is searched for everything. */
import type { Acquisition, Sequence } from "../../src/machine/locks/lock-operation.ts";
import type { TwinAcquisition, TwinHolder, TwinWaiter } from "./lock-state.twin.ts";
import type { LockStoreTwin } from "./lock-store.twin.ts";

const KEPT_MS = 600_000;

type Claim = Pick<Acquisition, "db" | "owner"> & { readonly sequence?: Sequence };

export class NumberedTwin {
  readonly #store: LockStoreTwin;

  constructor(store: LockStoreTwin) {
    this.#store = store;
  }

  /** Notes the number of a request for each of its keys. Returns false if the request has been overtaken. */
  admit(claim: Claim, keys: readonly string[], { id, number }: Sequence): boolean {
    const { db, owner } = claim;
    if (keys.some((key) => (this.find(claim, key)?.number ?? 0) >= number)) return false;
    for (const key of keys) {
      const known = this.find(claim, key);
      const one = known ?? { db, key, owner, id, number: 0, keptUntilMs: 0, holds: [] };
      if (known === undefined) this.#store.state.acquisitions.push(one);
      if (number !== one.number + 1) one.keptUntilMs = this.#store.nowMs + KEPT_MS;
      one.number = number;
    }
    return true;
  }

  find({ db, owner, sequence }: Claim, key: string): TwinAcquisition | undefined {
    return this.#store.state.acquisitions.find(
      (one) => one.db === db && one.key === key && one.owner === owner && one.id === sequence?.id,
    );
  }

  has(claim: Claim, key: string, token: number): boolean {
    return this.find(claim, key)?.holds.some((hold) => hold.token === token) === true;
  }

  waitersOf(acquisition: TwinAcquisition | undefined): TwinWaiter[] {
    if (acquisition === undefined) return [];
    const { db, key } = acquisition;
    return this.#store.queue(db, key).filter(({ claim }) => this.find(claim, key) === acquisition);
  }

  granted(claim: Claim, key: string, { token }: TwinHolder, isOwn: boolean): void {
    if (!this.has(claim, key, token)) this.find(claim, key)?.holds.push({ token, isOwn });
  }

  /** Drops the holds that have ended, and the acquisitions that have nothing left and expect no late request. */
  forget(): void {
    const { state, nowMs } = this.#store;
    for (const one of state.acquisitions) {
      const holder = this.#store
        .find(one.db, one.key)
        ?.holders.find(({ owner }) => owner === one.owner);
      one.holds = one.holds.filter(({ token }) =>
        [holder?.token, holder?.reader?.token].includes(token),
      );
      if (nowMs > one.keptUntilMs) one.keptUntilMs = 0;
    }
    state.acquisitions = state.acquisitions.filter(
      (one) => one.holds.length > 0 || one.keptUntilMs !== 0 || this.waitersOf(one).length > 0,
    );
  }
}
