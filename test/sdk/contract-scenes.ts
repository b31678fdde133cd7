/** One scene or more for each row of the contract in `docs/writing-a-client.md`. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { untilWith } from "../support/until.ts";
import type { Job } from "./driver.ts";
import { kindsOf, secondKey } from "./kinds.ts";
import { LEASE_MS, takeTurns, untilQueued, WAIT_MS, type Play, type Scene } from "./stage.ts";

const until = untilWith({ limitMs: 30_000, everyMs: 25 });

async function isFree({ observer }: Scene, key: string): Promise<boolean> {
  return ((await observer.info(key))?.holders.length ?? 0) === 0;
}

/** Plays with each kind of lock, right after the grant and once its holder listens. No renewal can reveal anything. */
function withHolders(play: (scene: Scene, holder: Job) => Promise<void>): Play {
  return async (scene) => {
    const acquire = scene.driver.client(LEASE_MS.unrenewed, scene.urls);
    for (const { name, terms, hasTwoKeys } of kindsOf(scene.driver)) {
      for (const delayMs of [0, 300]) {
        const key = `${scene.key}-${name}-${delayMs}`;
        const job = acquire(hasTwoKeys ? [secondKey(key), key] : key, 0, terms);
        await new Promise((resolve) => scene.driver.listen(job, resolve));
        await sleep(delayMs);
        await play({ ...scene, key }, job);
      }
    }
  };
}

/** The longest scenes come first. */
export const CONTRACT = {
  stuckHolder: {
    title: "close returns although a holder does not end, and never releases the lock under it",
    async play(scene) {
      const { driver, key, urls, observer } = scene;
      const acquire = driver.client(LEASE_MS.faults, urls);
      const holder = acquire(key, 0, driver.language === "java" ? { reentrant: true } : {});
      const token = await holder.token();

      assert.is(await acquire.close().until("ended"), "done", key);

      await holder.until("notified");
      // Go has no blocks, so its lease ends.
      if (driver.language === "go") await until(`${key} expires`, async () => isFree(scene, key));
      else assert.ok(await observer.check(key, token), key);
      assert.is(await holder.end(), "lost", key);
      assert.ok(await isFree(scene, key), key);
    },
  },

  stuckHandle: {
    title: "close stops renewing a handle, which can still be released after close has returned",
    async play(scene) {
      const { driver, key, urls, observer } = scene;
      // The Python drivers run blocks. `lock-objects.py` checks their handles.
      if (/^(python|asyncio|cli)/.test(driver.language)) return;
      const terms = driver.language === "typescript" ? ({ handle: true } as const) : {};
      const acquire = driver.client(LEASE_MS.unrenewed, urls);
      const holder = acquire(key, 0, terms);
      const expiring = acquire(`${key}-short`, 0, { ...terms, ttl: LEASE_MS.faults });
      const [token] = await Promise.all([holder.token(), expiring.token()]);

      assert.is(await acquire.close().until("ended"), "done", key);

      await holder.until("notified");
      await until(`${key} expires`, async () => isFree(scene, `${key}-short`));
      assert.ok(await observer.check(key, token), key);
      assert.equal([await holder.end(), await expiring.end()], ["lost", "lost"], key);
      assert.ok(await isFree(scene, key), key);
    },
  },

  lease: {
    title: "a lock has its own lease, and is renewed with it",
    async play({ driver, key, urls, observer }) {
      const holder = driver.client(LEASE_MS.unrenewed, urls)(key, 0, { ttl: LEASE_MS.faults });
      await holder.token();
      for (const delayMs of [0, LEASE_MS.faults]) {
        await sleep(delayMs);
        const remainingMs = (await observer.info(key))?.holders[0]?.remainingMs;
        assert.ok(remainingMs && remainingMs <= LEASE_MS.faults, `${key}: ${remainingMs} ms`);
      }
      await takeTurns([holder]);
    },
  },

  maxHold: {
    title: "after the maximum hold, the holder is signalled and its lock is released or expires",
    async play(scene) {
      const { driver, key, urls, observer } = scene;
      const acquire = driver.client(LEASE_MS.unrenewed, urls);
      const hung = acquire(`${key}-hung`, 0, { ttl: LEASE_MS.short, hold: 1_500 });
      const slow = acquire(key, 0, { hold: 1_500 });
      await Promise.all([hung.until("notified"), slow.until("notified")]);

      assert.ok(await observer.check(key, await slow.token()), key);
      assert.equal([await slow.check(), await slow.end()], ["lost", "lost"], key);
      assert.ok(await isFree(scene, key), key);
      await until(`${key} expires`, async () => isFree(scene, `${key}-hung`));
      assert.is(await hung.end(), "lost", key);
    },
  },

  break: {
    title: "a holder learns of a break without a renewal",
    play: withHolders(async ({ key, observer }, holder) => {
      assert.is(await observer.break(key), 1, key);
      await holder.until("notified");
      assert.equal([await holder.check(), await holder.end()], ["lost", "lost"], key);
    }),
  },

  oneHolder: {
    title: "a revocation or a break by token spares the other holders",
    async play({ driver, urls, key, observer }) {
      const acquire = driver.client(LEASE_MS.unrenewed, urls);
      const [target, other] = [1, 2].map(() => acquire(key, 0, { shared: true })) as [Job, Job];
      const [token] = await Promise.all([target.token(), other.token()]);
      assert.is(await observer.revoke(key, { token }), 1);
      await target.until("revoked");
      // A holder that begins to listen late reads the notice.
      await sleep(500);
      assert.is(await observer.break(key, { token }), 1);
      await target.until("notified");
      assert.equal([other.seen("revoked"), other.seen("notified")], [[], []]);
      await takeTurns([other]);
    },
  },

  revoke: {
    title: "a holder learns of a revocation without a renewal, and keeps its lock",
    play: withHolders(async ({ key, observer }, holder) => {
      assert.is(await observer.revoke(key), 1, key);
      await holder.until("revoked");
      await takeTurns([holder]);
    }),
  },

  close: {
    title: "close ends waits, signals holders, waits for their releases and fails later calls",
    async play(scene) {
      const { driver, key, urls, observer } = scene;
      const acquire = driver.client(LEASE_MS.unrenewed, urls);
      const busy = `${key}-busy`;
      const rival = await observer.acquire(busy);
      const holder = acquire(key);
      const token = await holder.token();
      const waiters = [acquire(busy, WAIT_MS), acquire(busy, Infinity, { candidate: "standby" })];
      await untilQueued(observer, busy, waiters.length);

      const closing = acquire.close();

      await holder.until("notified");
      assert.is(await holder.check(), "lost", key);
      assert.ok(await observer.check(key, token), `${key} is released under its holder`);
      assert.equal(closing.seen("ended"), [], key);
      assert.is(await holder.end(), "lost", key);
      assert.is(await closing.until("ended"), "done", key);
      assert.ok(await isFree(scene, key), key);
      assert.equal(await observer.queue(busy), [], key);
      await rival.release();
      for (const job of [...waiters, acquire(key), acquire.setLimit(key, 1)])
        assert.is(await job.until("ended"), "closed", job.name);
      assert.ok(await isFree(scene, busy), key);
      assert.is(await acquire.close().until("ended"), "done", key);
    },
  },

  deadlock: {
    title: "of two owners that wait for each other, the later one fails",
    async play({ driver, key, urls, observer }) {
      const acquire = driver.client(LEASE_MS.long, urls);
      const [left, right] = [`${key}-left`, `${key}-right`];
      const [ann, ben] = [{ owner: `${key}-ann` }, { owner: `${key}-ben` }];
      const [annHolds, benHolds] = [acquire(left, 0, ann), acquire(right, 0, ben)];
      await Promise.all([annHolds.token(), benHolds.token()]);
      const annWaits = acquire(right, WAIT_MS, ann);
      await untilQueued(observer, right, 1);

      assert.is(await acquire(left, WAIT_MS, ben).until("ended"), "deadlock", key);

      await takeTurns([benHolds, annWaits]);
      await takeTurns([annHolds]);
      await takeTurns([acquire(left, 0, ben)]);
    },
  },

  proclaim: {
    title: "a leader replaces its data and keeps its token, until it has lost",
    async play({ driver, key, urls, observer }) {
      const client = driver.client(LEASE_MS.long, urls);
      const leader = client(key, 0, { candidate: "host", data: "first" });
      const token = await leader.token();
      const watcher = client.observe(key);
      assert.is(await watcher.until("leader"), `host ${token} first`, key);

      assert.is(await leader.proclaim("second"), "done", key);

      assert.is((await observer.info(key))?.holders[0]?.data, "second", key);
      assert.is(await watcher.until("leader", 1), `host ${token} second`, key);
      assert.match(await leader.proclaim("x".repeat(100_000)), /LIMIT|bytes/, key);
      assert.is(await leader.check(), "held", key);
      await observer.break(key, { token });
      assert.is(await leader.proclaim("third"), "lost", key);
      assert.is(await leader.end(), "lost", key);
    },
  },

  limit: {
    title: "a limit that a client has set overrides those of old and new clients",
    async play({ driver, key, urls }) {
      const acquire = driver.client(LEASE_MS.long, urls);
      const permit = (limit: number) => acquire(key, 0, { permits: 1, limit });
      await permit(2).token();
      assert.match(await permit(3).until("ended"), "LIMITDIFFERS", key);

      assert.is(await acquire.setLimit(key, 3).until("ended"), "done", key);

      await permit(3).token();
      await permit(2).token();
      assert.is(await permit(9).until("ended"), "not-acquired", key);
    },
  },
} satisfies Record<string, { readonly title: string; readonly play: Play }>;
