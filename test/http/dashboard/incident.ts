/** An incident on one lock: a release, an expiry, a timeout, a revocation and a break. It ends with a holder and a queue. */
import { setTimeout as sleep } from "node:timers/promises";
import type { HistoryAnswer } from "../../../src/base/history-query.ts";
import { until } from "../../support/until.ts";
import type { Stage } from "./stage.ts";

export const INCIDENT_KEY = "invoice:4711";

/** Takes about 50 steps, and returns once all events are stored. Their order is the same for any `stepMs`. */
export async function playIncident(stage: Stage, stepMs: number): Promise<void> {
  const key = INCIDENT_KEY;
  const operator = await stage.client("on-call");
  const clients = await Promise.all(
    [1, 2, 3, 4].map(async (id) => stage.client(`billing-pod-${id}`)),
  );
  const call = async (
    id: number,
    verb: string,
    ...args: readonly (string | number)[]
  ): Promise<unknown> => clients[id - 1]?.call(`LOCK.${verb}`, key, `worker-${id}`, ...args);
  const after = async (steps: number): Promise<void> => sleep(steps * stepMs);
  /** Returns once the request is queued. `granted` settles when its wait ends. */
  const queue = async (id: number): Promise<{ readonly granted: Promise<unknown> }> => {
    const granted = call(id, "ACQUIRE", 600_000, "WAIT", 600_000).catch(() => null);
    while (!JSON.stringify([await operator.call("LOCK.QUEUE", key)]).includes(`worker-${id}`))
      await sleep(5);
    return { granted };
  };

  await call(1, "ACQUIRE", 600_000);
  await after(2);
  const second = await queue(2);
  await after(3);
  const third = await queue(3);
  await after(3);
  await call(1, "RELEASE");
  await second.granted;
  await after(3);
  const first = await queue(1);
  await call(2, "RENEW", 6 * stepMs);
  await third.granted;
  await after(2);
  await call(4, "ACQUIRE", 600_000, "WAIT", 7 * stepMs);
  await after(3);
  await operator.call("LOCK.REVOKE", key, "REASON", "deploy");
  await after(6);
  await operator.call("LOCK.BREAK", key, "REASON", "worker-3 is stuck");
  await first.granted;
  await after(2);
  const again = await queue(2);
  await after(5);
  await call(1, "RELEASE");
  await again.granted;
  await after(2);
  await queue(4);
  await after(3);
  await queue(3);
  await after(3);
  // A timeline is built from several queries, which see different events while the export is running.
  await until("the incident is stored", async () => {
    const response = await fetch(`${stage.origin}/v1/history?key=${key}&at=now`);
    const { waiters = [] } = (await response.json()) as Partial<HistoryAnswer>;
    return waiters.map(({ owner }) => owner).join() === "worker-4,worker-3";
  });
}
