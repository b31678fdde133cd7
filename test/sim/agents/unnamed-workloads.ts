/** The applications whose commands are not one operation with one receipt. A late copy of each must be harmless. */
import { isErrorReply } from "../../../src/resp/reply-parser.ts";
import { BATCH, CALL } from "../script-engine.ts";
import type { Application, Workload } from "./application.ts";
import { expect, readAll } from "./checks.ts";
import type { Command } from "./connection.ts";
import { Counter, isFailure, isUncertain } from "./ledger.ts";

/** Sends batches that the router splits by group, as it does with Redisson's renewals. */
function renewing(app: Application): Workload {
  const counters = ["a", "b", "lock"].map((tag) => new Counter(`{${tag}}${app.name}`));
  const keys = counters.map(({ key }) => key);
  return {
    // A resent batch returns UNKNOWN if its slots have moved.
    // Allowed by reference/errors.md: "a DEL or batch renewal across groups whose slots have moved"
    isPinned: true,
    *round() {
      const [result] = yield [["EVAL", BATCH, String(keys.length), ...keys, "30000", ...keys]];
      // An error of one part says nothing about the others.
      for (const [index, counter] of counters.entries())
        counter.incremented(Array.isArray(result) ? Number(result[index]) : undefined);
    },
    audit: () => readAll(counters),
  };
}

/** Undoes a destructive command with a later one. The result must last until the next round. */
function undoing(app: Application, destroy: Command, create: Command, read: Command): Workload {
  let exists = false;
  let mayRunLate = false;
  return {
    isPinned: true,
    *round() {
      const [found] = yield [read];
      expect(
        found !== null || !exists || mayRunLate,
        app,
        `${read[0]} after an acknowledged write`,
        found,
      );
      const [destroyed] = yield [destroy];
      // Allowed by failover.md: "So does FLUSHDB or an administrative write whose node fails."
      mayRunLate ||= isFailure(destroyed);
      if (mayRunLate)
        app.world.disturbed(`${app.name} got ${JSON.stringify(destroyed)} for ${destroy[0]}`);
      exists = !(yield [create]).some(isFailure);
    },
  };
}

function flushing(app: Application): Workload {
  return undoing(app, ["FLUSHDB"], ["SET", "a", "1"], ["GET", "a"]);
}

function administering(app: Application): Workload {
  const acl = (verb: string): Command => ["ACL", verb, app.name];
  return undoing(app, acl("DELUSER"), acl("SETUSER"), acl("GETUSER"));
}

/** Sends a command of any kind between two writes. It keeps reconnecting, because some commands pin a connection. */
function mixing(app: Application): Workload {
  const counter = new Counter(`{a}${app.name}`);
  const increment = ["INCR", counter.key];
  return {
    isPinned: true,
    *round() {
      const key = `{b}${app.unique()}`;
      const shortLease: Command = ["LOCK.ACQUIRE", key, "me", "100"];
      const command = app.random.pick([
        ["LOCK.ACQUIRE", key, "me", "0", "BIND"],
        ["LOCK.ACQUIRE", key, "me", "100", "WAIT", "50", "ASYNC"],
        shortLease,
        ["LOCK.TICKET", "0-999999"],
        ["LOCK.CANCEL", "0-999999"],
        ["LOCK.SESSION"],
        ["LOCK.WATCH", key, "0"],
        ["BLPOP", key, "0.05"],
        ["CLIENT", "REPLY", "ON"],
        ["CLIENT", "TRACKING", "ON", "OPTIN"],
        ["SCRIPT", "LOAD", CALL],
        ["PUBLISH", key, "text"],
      ]);
      const [before, result, after] = yield [increment, command, increment];
      counter.incremented(before);
      counter.incremented(after);
      // Allowed by failover.md: "It returns `UNKNOWN` instead if a later write of its pipeline has run in the lock's
      // group."
      const hasEnded = command === shortLease && isUncertain(result);
      // Allowed by failover.md: "An unanswered PUBLISH returns UNKNOWN."
      if (result !== undefined && isErrorReply(result) && command[0] !== "PUBLISH" && !hasEnded)
        app.world.disturbed(`${app.name} got ${result.text} for ${command[0]}`);
      app.closeIn(0);
    },
    audit: () => readAll([counter]),
  };
}

/** Each team with its database. No other team uses database 5. */
export const UNNAMED_TEAMS = [
  { database: "5", team: [flushing, administering] },
  { database: "tenant", team: [renewing, mixing, mixing] },
] as const;
