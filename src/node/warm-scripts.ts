/**
 * Lets V8 optimise the Lua interpreter before a tenant uses it. V8 cannot replace WebAssembly code while it runs, so the
 * first long script would otherwise take about twice as long as later ones, and other tenants would wait for it.
 */
import { createHash } from "node:crypto";
import type { Scheduler } from "../base/ports.ts";
import { OK } from "../base/reply.ts";
import type { NodeCore } from "../core/node-core.ts";
import { FEATURE_LEVEL } from "../machine/feature-level.ts";
import type { ScriptEngine } from "../machine/script/port.ts";

const BODY = `local t = {}
for i = 1, 50 do
  t[#t + 1] = KEYS[1] .. tostring(i)
  redis.call('set', t[i], 'value')
end
for i = 1, 2000 do end
xpcall(function() return math.floor(t) end, tostring)
return cjson.encode(t)`;

/** Each run takes about a millisecond. */
const RUNS = 100;
const INTERVAL_MS = 10;

/** Starts once the cluster has a tenant. The script's commands go nowhere. */
export function warmScriptsForTenants(
  core: Pick<NodeCore, "catalog" | "events">,
  engine: ScriptEngine,
  scheduler: Pick<Scheduler, "after">,
): void {
  const sha = createHash("sha1").update(BODY).digest("hex");
  const script = {
    sha,
    body: BODY,
    keys: ["key"],
    args: [],
    readOnly: false,
    level: FEATURE_LEVEL,
  };
  let runs = 0;
  const run = (): void => {
    engine.run(script, { call: () => OK });
    runs += 1;
    if (runs < RUNS) scheduler.after(INTERVAL_MS, run);
  };
  const check = (): void => {
    if (core.catalog.tenantNames().length === 0) return;
    unsubscribe();
    scheduler.after(INTERVAL_MS, run);
  };
  const unsubscribe = core.events.subscribe({ kinds: ["record", "gap"], group: 0 }, check);
  check();
}
