/** What the simulated applications do. Each workload passes its replies to the checkers of `ledger.ts`. */
import { DB_OUT_OF_RANGE, SELECT_WAS_REFUSED } from "../../../src/commands/error-replies.ts";
import { Violation } from "../checkers/checker.ts";
import { CALL } from "../script-engine.ts";
import type { Application, Steps, Workload } from "./application.ts";
import { expect, LEASE_MARGIN_MS, readAll } from "./checks.ts";
import type { Command, Result } from "./connection.ts";
import { Counter, isFailure, isUncertain, Subscription } from "./ledger.ts";
import { consuming, deserting, queueing, watching } from "./wait-workloads.ts";

const RELEASE = `if redis.call("get",KEYS[1]) == ARGV[1] then
    return redis.call("del",KEYS[1])
else
    return 0
end`;

export const LEASE_MS = 3_000;

const CHANNELS = ["news:0", "news:1"] as const;
const PATTERN = "news:*";

/** The keys, or their hash tags, whose slots are worth moving. */
export const KEYS = ["a", "b", "lock", "queued", "shared", "jobs", "news"];

/** Increments and reads two keys, one command at a time or in pipelines. */
function counting(app: Application): Workload {
  const { random } = app;
  const counters = ["a", "b"].map((tag) => new Counter(`{${tag}}${app.name}`));
  return {
    *round() {
      for (let burst = random.pick([1, 1, 4]); burst > 0; burst -= 1) {
        const steps = Array.from({ length: random.pick([1, 1, 3, 8]) }, () => ({
          verb: random.pick(["INCR", "INCR", "INCR", "GET", "ECHO"]),
          counter: random.pick(counters),
        }));
        const results = yield steps.map(({ verb, counter }) => [verb, counter.key]);
        for (const [index, { verb, counter }] of steps.entries()) {
          const result = results[index];
          if (verb === "INCR") counter.incremented(result);
          else if (verb === "GET") counter.read(result);
          else expect(isFailure(result) || result === counter.key, app, verb, result);
        }
      }
    },
    audit: () => readAll(counters),
  };
}

/** Sends more than the windows of a stream and the output buffer of a node hold. */
function flooding(app: Application): Workload {
  const counter = new Counter(`{a}${app.name}`);
  return {
    // The application itself takes this long to write the pipeline.
    blocksMs: 300,
    *round() {
      yield app.random.between(500, 2_000);
      const text = app.unique().padEnd(40_000, ".");
      const echoes = Array.from({ length: app.random.pick([2, 10, 45]) }, () => ["ECHO", text]);
      const results = yield [["INCR", counter.key], ...echoes, ["INCR", counter.key]];
      counter.incremented(results[0]);
      counter.incremented(results.at(-1));
      for (const echo of results.slice(1, -1))
        expect(isFailure(echo) || echo === text, app, "ECHO", echo);
    },
    audit: () => readAll([counter]),
  };
}

function* holding(
  app: Application,
  key: string,
  owner: string,
  sentAtMs: number,
  release: Command,
): Steps {
  const untilMs = sentAtMs + LEASE_MS - LEASE_MARGIN_MS;
  app.world.tally.add("agent locks");
  app.ledger.granted(key, owner, app.nowMs, untilMs);
  yield app.random.between(1, 60);
  app.ledger.releasing(key, owner);
  const [result] = yield [release];
  expect(result !== 0 || app.nowMs >= untilMs, app, "the release", result);
}

/** Takes a lock as the Redlock libraries do. */
function locking(app: Application): Workload {
  return {
    *round() {
      const [owner, sentAtMs] = [app.unique(), app.nowMs];
      const [result] = yield [["SET", "lock", owner, "NX", "PX", String(LEASE_MS)]];
      if (result === "OK")
        return yield* holding(app, "lock", owner, sentAtMs, ["EVAL", RELEASE, "1", "lock", owner]);
      if (isUncertain(result)) return;
      const [holder] = yield [["GET", "lock"]];
      expect(holder !== owner, app, "a SET NX that took the lock", result);
    },
  };
}

/** Waits for a lock in an explicit session. Its node withdraws the request if the connection leaves [S8]. */
function inSession(app: Application): Workload {
  return {
    isPinned: true,
    *round() {
      const [owner, sentAtMs] = [app.unique(), app.nowMs];
      const [, result] = yield [
        ["LOCK.SESSION"],
        ["LOCK.ACQUIRE", "{queued}tied", owner, String(LEASE_MS), "WAIT", "300"],
      ];
      if (Array.isArray(result))
        yield* holding(app, "{queued}tied", owner, sentAtMs, [
          "LOCK.RELEASE",
          "{queued}tied",
          owner,
        ]);
    },
  };
}

/** Replaces the value of a shared key under WATCH, and counts its successes in the same transaction. */
function transacting(app: Application): Workload {
  const { random } = app;
  const counter = new Counter(`{shared}${app.name}`);
  return {
    *round() {
      const [watched, value] = yield [
        ["WATCH", "shared"],
        ["GET", "shared"],
      ];
      if (isFailure(watched) || isFailure(value) || value === undefined)
        return void (yield [["UNWATCH"]]);
      yield random.between(1, 80);
      const commands = [
        ["MULTI"],
        ["SET", "shared", app.unique()],
        ["INCR", counter.key],
        ["EXEC"],
      ];
      const results: Result[] = [];
      while (commands.length > 0) {
        results.push(...(yield commands.splice(0, random.pick([1, 2, 4]))));
        if (commands.length > 0) yield random.between(1, 40);
      }
      for (const [index, usual] of ["OK", "QUEUED", "QUEUED"].entries())
        expect(
          isFailure(results[index]) || results[index] === usual,
          app,
          "queueing",
          results[index],
        );
      const result = results.at(-1);
      if (!Array.isArray(result)) return void (result === null || counter.incremented(result));
      app.world.tally.add("agent transactions");
      app.ledger.replaced(value);
      counter.incremented(result[1] as Result);
    },
    audit: () => readAll([counter]),
  };
}

/** Publishes from scripts, as the unlock of Redisson does. */
function publishing(app: Application): Workload {
  return {
    *round() {
      const [text, channel] = [app.unique(), app.random.pick(CHANNELS)];
      const message = { text, channel, sentAtMs: app.nowMs, confirmedAtMs: Infinity };
      app.ledger.messages.set(text, message);
      const [result] = yield [["EVAL", CALL, "1", "news", "publish", channel, text]];
      if (!isFailure(result)) message.confirmedAtMs = app.nowMs;
    },
  };
}

/** Keeps one subscription, and switches two others on and off. */
function listening(app: Application): Workload {
  const { random, world, ledger } = app;
  const subscriptions = new Map<string, Subscription>();
  const missing = (name: string, beforeMs: number): string | undefined => {
    const matching = [...ledger.messages.values()].filter(
      ({ channel }) => name === PATTERN || name === channel,
    );
    return subscriptions.get(name)?.missing(matching, beforeMs)?.text;
  };
  return {
    *round() {
      const isSubscribed = subscriptions.has(CHANNELS[0]);
      if (isSubscribed) yield random.between(100, 2_500);
      const name = isSubscribed ? random.pick([CHANNELS[1], PATTERN]) : CHANNELS[0];
      const verb = `${name === PATTERN ? "p" : ""}${subscriptions.has(name) ? "un" : ""}subscribe`;
      const [result] = yield [[verb, name]];
      if (isFailure(result)) return;
      expect(Array.isArray(result) && result[0] === verb && result[1] === name, app, verb, result);
      if (!subscriptions.delete(name))
        subscriptions.set(name, new Subscription(`${app.name} on ${name}`, app.nowMs));
    },
    message(name, text) {
      const [subscription, message] = [subscriptions.get(name), ledger.messages.get(text)];
      if (subscription === undefined || message === undefined)
        throw new Violation(
          "a subscriber gets only its messages",
          `${app.name} got ${text} on ${name}`,
        );
      world.tally.add("agent messages");
      subscription.received(message);
      world.waited(app.nowMs - message.confirmedAtMs, () => `${app.name} for the message ${text}`);
      const skipped = world.keepsMessageOrder ? missing(name, message.sentAtMs) : undefined;
      if (skipped !== undefined)
        throw new Violation("no gap is hidden [S5]", `${app.name} got ${text}, but not ${skipped}`);
    },
    disconnected: () => subscriptions.clear(),
    *audit() {
      yield 1;
      return [...subscriptions.keys()].every((name) => missing(name, Infinity) === undefined);
    },
  };
}

const CANCEL_MS = 12_000;

export function producing(app: Application): Workload {
  let deadlineMs: number | null = null;
  return {
    *round() {
      const element = app.unique();
      if (!(yield [["RPUSH", "jobs", element]]).some(isFailure)) app.ledger.pushed(element);
    },
    *audit() {
      const [rest] = yield [["LRANGE", "jobs", "0", "-1"]];
      if (!Array.isArray(rest)) return false;
      // An agent may still have to find a node, and to cancel the pop of a closed connection.
      deadlineMs ??= app.nowMs + CANCEL_MS;
      if (app.ledger.lacksElements(rest.map(String)) && app.nowMs < deadlineMs) return false;
      for (const element of rest) app.ledger.popped(String(element));
      app.ledger.checkElements();
      return true;
    },
  };
}

/** Ignores a refused SELECT. Once its connection is restricted, no switch may lift that. */
function misdirected(app: Application): Workload {
  return {
    expectedErrors: [DB_OUT_OF_RANGE.text, SELECT_WAS_REFUSED.text],
    *round() {
      yield [["SELECT", "99"]];
      const isRestricted = JSON.stringify(yield [["GET", "a"]]).includes(SELECT_WAS_REFUSED.text);
      yield app.random.between(100, 2_500);
      const [result] = yield [["GET", "a"]];
      expect(!isRestricted || isFailure(result), app, "GET after a refused SELECT", result);
    },
  };
}

/** The applications of one team use the same database. */
export const TEAMS: readonly (readonly ((app: Application) => Workload)[])[] = [
  [counting, counting, misdirected],
  [counting, flooding],
  [locking, locking, locking],
  [inSession, inSession],
  [queueing, queueing, queueing, queueing, watching, deserting],
  [transacting, transacting],
  [publishing, listening, listening],
  [producing, consuming, consuming],
];
