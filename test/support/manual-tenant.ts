/** The example tenant of `docs/tenants.md`, with which every tested library must work. */
import { printed } from "../sdk/printed.ts";
import { taken } from "./moves.ts";
import type { PaxlockCluster } from "./paxlock-cluster.ts";

/** The options of its `TENANT SET`. */
export const [MANUAL_LIMITS = ""] = printed("tenants.md", /(?<=TENANT SET orders )RATE .*/g);

export const TENANT_LOGIN = { LOCK_USER: "orders-app", LOCK_PASSWORD: "s3cret" } as const;

const { LOCK_USER: user, LOCK_PASSWORD: password } = TENANT_LOGIN;

/** Creates the tenant and its user. */
export async function addManualTenant(cluster: PaxlockCluster): Promise<void> {
  const admin = await cluster.node(1).client();
  await taken(admin, "TENANT", "SET", "orders", ...MANUAL_LIMITS.split(" "));
  const rules = ["on", `>${password}`, "~*", "&*", "+@all", "tenant=orders"];
  await taken(admin, "ACL", "SETUSER", user, ...rules);
}
