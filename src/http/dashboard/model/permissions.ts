/** Predicts the server's permission checks, so that the page offers only what the user may do. */
import type { LockName, Me } from "./responses.ts";
import { matcherOf } from "./search.ts";

export function mayChange(me: Me, { tenant, key }: LockName): boolean {
  const { changeableKeys = ["*"], changesAllTenants = true } = me;
  return (tenant === (me.tenant ?? "") || changesAllTenants) && matcherOf(changeableKeys)(key);
}
