/** The applications whose password and permissions change, so that one node accepts a command that the next rejects. */
import { Violation } from "../checkers/checker.ts";
import type { Application, Workload } from "./application.ts";
import type { Command, Result } from "./connection.ts";
import { isFailure, isUncertain } from "./ledger.ts";
import { consuming } from "./wait-workloads.ts";

const USER = "changing";
const PASSWORDS = ["one", "two"];

/** No other team uses these databases. */
export const LOGIN_DATABASES = ["7", "8"] as const;

/** `LOGIN`, `SELECT` and `WRITE` get random arguments. */
const PIPELINES = [
  "LOGIN WRITE",
  "WRITE LOGIN WRITE WRITE",
  "LOGIN SELECT WRITE",
  "SELECT WRITE LOGIN WRITE",
  "SELECT WRITE WRITE",
  "MULTI WRITE EXEC",
  "MULTI WRITE EXEC WRITE",
  "LOGIN MULTI WRITE EXEC",
  "MULTI WRITE SELECT EXEC WRITE",
  "MULTI LOGIN EXEC WRITE",
];

function login({ random }: Application): Command {
  return ["AUTH", USER, random.pick(PASSWORDS)];
}

function administering({ random }: Application): Workload {
  return {
    isPinned: true,
    *round() {
      const denied = ["-select", "-multi"].filter(() => random.chance(1, 2));
      const valid = random.chance(1, 2) ? PASSWORDS : [random.pick(PASSWORDS)];
      const rules = [...valid.map((password) => `>${password}`), "~*", "+@all", ...denied];
      yield [["ACL", "SETUSER", USER, "on", "resetpass", ...rules]];
    },
  };
}

/** Each write increments a key of its own, in whichever database and transaction it ends up. */
function redirecting(app: Application): Workload {
  const { random } = app;
  /** The lowest and highest number of times that each write may have run. */
  const writes = new Map<string, readonly [number, number]>();
  const commandOf = (word: string): Command => {
    if (word === "LOGIN") return login(app);
    if (word === "SELECT") return ["SELECT", random.pick(LOGIN_DATABASES)];
    return word === "WRITE" ? ["INCR", `{a}${app.unique()}`] : [word];
  };
  const rangeOf = (result: Result, exec: Result): readonly [number, number] => {
    const outcome = result === "QUEUED" ? exec : result;
    if (isUncertain(outcome)) return [0, 1];
    return isFailure(outcome) ? [0, 0] : [1, 1];
  };
  return {
    isPinned: true,
    *round() {
      const words = random.pick(PIPELINES).split(" ");
      const commands = words.map(commandOf);
      const results = yield commands;
      const exec = results[words.indexOf("EXEC")];
      for (const [at, [name, key = ""]] of commands.entries())
        if (name === "INCR") writes.set(key, rangeOf(results[at], exec));
      // A refused EXEC or DISCARD could leave a transaction open.
      if (results.some(isUncertain)) app.closeIn(0);
    },
    *audit() {
      if (writes.size === 0) return true;
      const read = ["MGET", ...writes.keys()];
      const selected = LOGIN_DATABASES.flatMap((db) => [["SELECT", db], read]);
      const results = yield [["AUTH", "default", "any"], ...selected];
      if (results.some(isFailure)) return false;
      const databases = results.filter((result) => Array.isArray(result));
      for (const [at, [key, [least, most]]] of [...writes].entries()) {
        const runs = databases.reduce((sum, values) => sum + Number(values[at] ?? 0), 0);
        if (runs < least || runs > most)
          throw new Violation(
            "a command takes effect once, and its reply is true [S1]",
            `the increment of ${key} has run ${runs} times, not ${least} to ${most}`,
          );
      }
      return true;
    },
  };
}

/** A switch closes its connection if the password has changed. The element must then stay in the list. */
function consumingAsUser(app: Application): Workload {
  const consumer = consuming(app);
  return {
    ...consumer,
    isPinned: true,
    *round() {
      if (!(yield [login(app)]).some(isFailure)) yield* consumer.round();
    },
  };
}

/** A fault also delays the changes that go through the same agent, so there are several administrators. */
export const LOGIN_WORKLOADS = [
  ...[administering, administering, administering],
  ...[redirecting, redirecting, redirecting, redirecting, redirecting],
  ...[consumingAsUser, consumingAsUser],
];
