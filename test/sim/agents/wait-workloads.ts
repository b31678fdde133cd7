/** The simulated applications that wait: for a lock, for an element or for a change. */
import type { Application, Steps, Workload } from "./application.ts";
import { expect, LEASE_MARGIN_MS, readAll } from "./checks.ts";
import type { Command, Result } from "./connection.ts";
import { Counter, isFailure, isUncertain } from "./ledger.ts";

/** Long enough for a hold to outlast the grace period after which a former node undoes its copy. */
const LEASE_MS = 8_000;

const KEY = "queued";
const SECOND_KEY = "{queued}2";

function checkTimeout(app: Application, sentAtMs: number, waitMs: number): void {
  if (app.nowMs < sentAtMs + waitMs - LEASE_MARGIN_MS)
    app.world.disturbed(`a wait of ${app.name} for ${waitMs} ms ended early`);
}

/** Sends a wait, sometimes between two writes. */
function* pipelined(app: Application, counter: Counter, wait: Command): Steps<Result> {
  const write = (): Command[] => (app.random.chance(1, 3) ? [["INCR", counter.key]] : []);
  const commands = [...write(), wait, ...write()];
  const results = yield commands;
  for (const [at, command] of commands.entries())
    if (command !== wait) counter.incremented(results[at]);
  return results[commands.indexOf(wait)];
}

function ownersOf(queue: Result): string[] {
  const waiters = Array.isArray(queue) ? (queue as readonly (readonly unknown[])[]) : [];
  return waiters.map((fields) => String(fields[fields.indexOf("owner") + 1]));
}

/** Takes one lock or two, with or without a wait. */
export function queueing(app: Application): Workload {
  const { random, ledger, world } = app;
  const counter = new Counter(`{b}${app.name}`);
  let blocksMs = 0;

  function* hold(owner: string, token: number, untilMs: number): Steps {
    world.tally.add("agent locks");
    ledger.granted(KEY, owner, app.nowMs, untilMs);
    const overtaken = ledger.queue.granted(owner, token);
    if (overtaken !== undefined) world.disturbed(`${owner} and ${overtaken} changed places`);
    yield random.between(1, 60);
    ledger.queue.saw(ownersOf((yield [["LOCK.QUEUE", KEY]])[0]));
    yield random.pick([1, 1, 1, 1, 100, 300, 300, 2_500]);
    ledger.releasing(KEY, owner);
  }

  return {
    get blocksMs() {
      return blocksMs;
    },
    *round() {
      const [owner, sentAtMs] = [app.unique(), app.nowMs];
      const keys = random.chance(1, 4) ? [KEY, SECOND_KEY] : [KEY];
      const waitMs = random.pick([0, 300, 1_500, 4_000]);
      const isReentrant = keys.length === 1 && random.chance(1, 2);
      blocksMs = waitMs;
      const result = yield* pipelined(app, counter, [
        ...(keys.length === 1 ? ["LOCK.ACQUIRE"] : ["LOCK.ACQUIREALL", "2"]),
        ...[...keys, owner, String(LEASE_MS), "WAIT", String(waitMs)],
        ...(isReentrant ? ["REENTRANT"] : []),
      ]);
      blocksMs = 0;
      const untilMs = sentAtMs + LEASE_MS - LEASE_MARGIN_MS;
      if (result === null) checkTimeout(app, sentAtMs, waitMs);
      if (Array.isArray(result)) {
        expect(keys.length > 1 || result[2] === 1, app, "a first hold", result);
        yield* hold(owner, Number(result.flat(2)[keys.length - 1]), untilMs);
      }
      for (const released of yield keys.map((key) => ["LOCK.RELEASE", key, owner])) {
        if (result === null) expect(released !== 1, app, "the release after nil", released);
        else if (Array.isArray(result))
          expect(released !== 0 || app.nowMs >= untilMs, app, "the release", released);
      }
    },
    audit: () => readAll([counter]),
  };
}

/** Follows the changes of the lock. */
export function watching(app: Application): Workload {
  const counter = new Counter(`{b}${app.name}`);
  const blocksMs = 1_000;
  let version = 0;
  return {
    blocksMs,
    *round() {
      const sentAtMs = app.nowMs;
      const watch = ["LOCK.WATCH", KEY, String(version), "WAIT", String(blocksMs)];
      const result = yield* pipelined(app, counter, watch);
      if (result === null) checkTimeout(app, sentAtMs, blocksMs);
      if (Array.isArray(result)) version = Number(result[0]);
    },
    audit: () => readAll([counter]),
  };
}

/** Closes its connection while it waits for a lock that is never free. None of its waiters may remain. */
export function deserting(app: Application): Workload {
  const key = `{${KEY}}${app.name}`;
  const forever = String(3_600_000);
  return {
    blocksMs: 1_500,
    *round() {
      if ((yield [["SET", key, "holder", "PX", forever]]).some(isFailure)) return;
      app.closeIn(app.random.between(1, 1_500));
      yield [["LOCK.ACQUIRE", key, app.unique(), forever, "WAIT", forever]];
    },
    *audit() {
      const [queue] = yield [["LOCK.QUEUE", key]];
      return Array.isArray(queue) && queue.length === 0;
    },
  };
}

/** Waits for the elements of `producing`. */
export function consuming(app: Application): Workload {
  const counter = new Counter(`{b}${app.name}`);
  const blocksMs = app.random.pick([400, 3_000]);
  return {
    blocksMs,
    *round() {
      const sentAtMs = app.nowMs;
      const { cancelsWaits } = app.world;
      const keys = app.random.chance(1, 4) ? ["{jobs}none", "jobs"] : ["jobs"];
      const result = yield* pipelined(app, counter, ["BLPOP", ...keys, String(blocksMs / 1_000)]);
      if (result === undefined ? !cancelsWaits : isUncertain(result)) app.ledger.uncertainPops += 1;
      if (result === null) checkTimeout(app, sentAtMs, blocksMs);
      if (!Array.isArray(result)) return;
      app.world.tally.add("agent elements");
      app.ledger.popped(String(result[1]));
    },
    audit: () => readAll([counter]),
  };
}
