/** The TENANT subcommands that `paxlock migrate` and the relays use. See `machine/migration/README.md`. */
import {
  KEY_BYTES_MAX,
  MIGRATION_NAME_BYTES_MAX,
  MIGRATION_PAGE_KEYS,
  MIGRATION_PLAN_BYTES_MAX,
  MIGRATION_REPORT_BYTES_MAX,
  MIGRATION_WAIT_MS_MAX,
  WRITE_ARGUMENTS_MAX,
} from "../../base/limits.ts";
import type { KeyRecord, SideReply } from "../../base/migration.ts";
import { decodeKeyRecords, MIGRATION_PHASES, reportChannel } from "../../base/migration.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import { MOVED } from "../../machine/error-replies.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import type { DumpPage } from "../../machine/migration/dump.ts";
import type { MigrationAction, MigrationOperation } from "../../machine/migration/operation.ts";
import type { Migration } from "../../machine/migration/state.ts";
import { NO_TEXTS, requestError } from "../../machine/operations/fields.ts";
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer, firstError, mergeOk, mergeSum } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { oneOf, token } from "../spec.ts";

type Action = MigrationOperation["action"];

/** Marks a cursor that contains a key, which may itself be `0`. */
const CURSOR_PREFIX = ">";

/** Uses steps even for one read, because a transaction would run any other plan in the group of its keys. */
function inGroup0(tenant: string, action: Action, next: (reply: Reply) => Plan): Plan {
  const operation = { kind: "migration", tenant, action } as const;
  return { kind: "steps", first: { kind: "group", group: 0, operation }, next: ifDone(next) };
}

function inEveryGroup(
  tenant: string,
  action: Action,
  merge: (replies: readonly Reply[]) => Reply,
  next: (reply: Reply) => Plan = answer,
): Plan {
  const operation = { kind: "migration", tenant, action } as const;
  return { kind: "steps", first: { kind: "every-group", operation, merge }, next: ifDone(next) };
}

function ifDone(next: (reply: Reply) => Plan): (reply: Reply) => Plan {
  return (reply) => (isError(reply) ? answer(reply) : next(reply));
}

/** Decodes the reply of group 0, which is the migration and one more text. */
function decode(reply: Reply): readonly [Migration, string] {
  const [text, extra] = reply as readonly [string, string];
  return [JSON.parse(text) as Migration, extra];
}

/** A stored migration proves the level, which a new or unreachable group may not report yet. */
function levelError(server: ServerPort): ErrorReply | null {
  const isInUse =
    server.featureLevel() >= FEATURES.migrations ||
    server.tenants.records().some(([, record]) => record.has("migration"));
  return isInUse ? null : errors.migrationNeedsLevel(FEATURES.migrations);
}

function databaseOf(tenant: string, server: ServerPort): number | ErrorReply {
  const error = levelError(server) ?? server.foreign.tenantError(tenant);
  return error ?? server.tenants.database(tenant) ?? errors.unknownTenant(tenant);
}

function sizeError(what: string, { length }: string, bytesMax: number): ErrorReply | null {
  return length > bytesMax ? errors.overLimit(what, length, bytesMax) : null;
}

// --- for administrators ---

function planMigration([, , tenant = ""]: readonly string[], server: ServerPort): Plan {
  const db = databaseOf(tenant, server);
  if (typeof db !== "number") return answer(db);
  return inGroup0(tenant, { name: "show", withPlan: true }, (reply) => {
    if (reply === null) return answer(null);
    const [{ step, phase, owner, login }, plan] = decode(reply);
    return answer({ kind: "map", entries: Object.entries({ step, phase, owner, login, plan }) });
  });
}

function planMigrate(args: readonly string[], server: ServerPort): Plan {
  const [, , tenant = "", verb = "", stepText = ""] = args;
  const rest = args.slice(5);
  const db = databaseOf(tenant, server);
  if (typeof db !== "number") return answer(db);
  const step = parseInteger(stepText);
  if (typeof step !== "number" || step < 0) return answer(errors.NOT_AN_INTEGER);
  const word = verb.toLowerCase();
  if (word === "set" && rest.length === 6) return planSet(tenant, step, rest);
  if (word === "load") return planLoad(tenant, { db, step }, rest);
  if (word === "dump" && rest.length === 1) return planDump(tenant, { db, step }, rest[0] ?? "");
  if (word !== "clear" || rest.length > 0) return answer(errors.SYNTAX_ERROR);
  return inEveryGroup(tenant, { name: "clear", db, step }, mergeWrites);
}

/** The caller must not repeat a write that a group has found stale, whatever the other groups did. */
function mergeWrites(replies: readonly Reply[]): Reply {
  return replies.find((one) => isError(one) && isFinal(one)) ?? mergeOk(replies);
}

function isFinal({ text }: ErrorReply): boolean {
  return !/^(TRYAGAIN|UNKNOWN|CLUSTERDOWN|MISCONF) /.test(text);
}

function planSet(tenant: string, expected: number, args: readonly string[]): Plan {
  const [name = "", given = "", login = "", plan = "", ...times] = args;
  const phase = MIGRATION_PHASES.find((one) => one === name.toLowerCase());
  if (phase === undefined) return answer(errors.SYNTAX_ERROR);
  const [patienceMs = -1, floorMs = -1] = times.map((text) => Number(parseInteger(text) ?? -1));
  if ([patienceMs, floorMs].some((ms) => ms < 0 || ms > MIGRATION_WAIT_MS_MAX))
    return answer(errors.outOfBounds("each duration", 0, MIGRATION_WAIT_MS_MAX));
  const error =
    sizeError("an owner", given, MIGRATION_NAME_BYTES_MAX) ??
    sizeError("a login", login, MIGRATION_NAME_BYTES_MAX) ??
    sizeError("a plan", plan, MIGRATION_PLAN_BYTES_MAX);
  if (error !== null) return answer(error);
  // Only an owner has a deadline, without which the relays could wait for ever.
  const isPause = phase === "draining" || phase.startsWith("leaving-");
  if (isPause && given === "") return answer(errors.phaseNeedsOwner(phase));
  const owner = phase === "done" ? "" : given;
  const request = { expected, phase, owner, login, plan, patienceMs, floorMs };
  return decide(tenant, { name: "set", ...request, isChecked: false });
}

function decide(tenant: string, request: MigrationAction<"set">): Plan {
  return inGroup0(tenant, request, (reply) => {
    if (reply === null) {
      return inEveryGroup(tenant, { name: "check", step: request.expected }, firstError, () =>
        decide(tenant, { ...request, isChecked: true }),
      );
    }
    const [migration, id] = decode(reply);
    // Group 0 has the step already, so no error may say that nothing was done.
    const merge = (replies: readonly Reply[]): Reply =>
      mergeOk(replies.every(isError) ? [OK, ...replies] : replies);
    return inEveryGroup(tenant, { name: "adopt", id, migration }, merge, () =>
      answer(migration.step),
    );
  });
}

interface Target {
  readonly db: number;
  readonly step: number;
}

function planLoad(tenant: string, target: Target, texts: readonly string[]): Plan {
  if (texts.length > WRITE_ARGUMENTS_MAX) return answer(errors.TOO_MANY_WRITE_ARGUMENTS);
  const records = decodeKeyRecords(texts);
  if (records?.every(isWellFormed) !== true) return answer(errors.MALFORMED_KEY_RECORD);
  if (records.length > MIGRATION_PAGE_KEYS)
    return answer(errors.outOfBounds("the number of keys", 0, MIGRATION_PAGE_KEYS));
  const error = requestError(NO_TEXTS, texts);
  if (error !== null) return answer(error);
  return inEveryGroup(tenant, { name: "load", ...target, records }, (replies) => {
    if (replies.some(isError)) return mergeWrites(replies);
    return mergeSum(replies) === records.length ? OK : MOVED;
  });
}

/** The commands check the values. This keeps arguments from being read as options, and a TTL from deleting its key. */
function isWellFormed({ key, ttl, command, args, fieldTtls }: KeyRecord): boolean {
  const isTtl = (text: string): boolean => /^[1-9]\d*$/.test(text);
  if (key.length > KEY_BYTES_MAX || (ttl !== "" && !isTtl(ttl))) return false;
  if (command === "set" && args.length !== 1) return false;
  if (command === "zadd" && /^(nx|xx|gt|lt|ch|incr)$/i.test(args[0] ?? "")) return false;
  if (fieldTtls.length === 0) return true;
  const fields = new Set(args.filter((_, at) => at % 2 === 0));
  const arePairs = fieldTtls.every((text, at) => (at % 2 === 0 ? fields.has(text) : isTtl(text)));
  return command === "hset" && fieldTtls.length % 2 === 0 && arePairs;
}

function planDump(tenant: string, target: Target, cursor: string): Plan {
  const isValid = cursor === "0" || cursor.startsWith(CURSOR_PREFIX);
  if (!isValid || cursor.length > KEY_BYTES_MAX + 1) return answer(errors.INVALID_CURSOR);
  const after = cursor === "0" ? null : cursor.slice(1);
  return inEveryGroup(tenant, { name: "dump", ...target, after }, (replies) => {
    const error = firstError(replies);
    if (error !== null) return error;
    const pages = replies as readonly DumpPage[];
    // The page ends where the first group's part ends. The next page has the other groups' later keys.
    const [end] = pages.flatMap(([through]) => through ?? []).sort((a, b) => (a < b ? -1 : 1));
    const records = pages.flatMap(([, some]) =>
      some.filter(([key = ""]) => end === undefined || key <= end),
    );
    return [end === undefined ? "0" : CURSOR_PREFIX + end, records.flat()];
  });
}

// --- for the users of a tenant ---

/** Reads the migration of the connection's tenant from the leader of group 0. */
function withOwn(
  { db }: Session,
  server: ServerPort,
  next: (tenant: string, migration: Migration | null) => Reply,
): Plan {
  const error = levelError(server) ?? server.foreign.databaseError(db);
  const tenant = server.tenants.rate(db)?.name;
  if (error !== null || tenant === undefined) return answer(error ?? errors.USER_WITHOUT_TENANT);
  return inGroup0(tenant, { name: "show", withPlan: false }, (reply) =>
    answer(next(tenant, reply === null ? null : decode(reply)[0])),
  );
}

function planSide(_: readonly string[], session: Session, server: ServerPort): Plan {
  const { user } = session;
  return withOwn(session, server, (tenant, migration) => {
    if (migration === null) return errors.noMigration(tenant);
    const { step, phase, owner, login } = migration;
    return [tenant, user, step, phase, owner, login] satisfies SideReply;
  });
}

function planReport(
  [, , text = ""]: readonly string[],
  session: Session,
  server: ServerPort,
): Plan {
  const error = sizeError("a report", text, MIGRATION_REPORT_BYTES_MAX);
  if (error !== null) return answer(error);
  return withOwn(session, server, (tenant, migration) => {
    if ((migration?.owner ?? "") === "") return OK;
    const receivers = server.pubsub.publish(reportChannel(tenant), text, false);
    return receivers === null ? errors.TOO_MUCH_PUBLISHED : OK;
  });
}

const shape = { group: "paxos", since: "0.16.0", complexity: "O(1)" } as const;
const ofAdmins = { ...shape, flags: ["admin", "noscript"] } as const;
const ofRelays = { ...shape, flags: ["noscript"], allowed: ["tenant"], onSwitch: "plain" } as const;

const string = (name: string) => ({ name, type: "string" }) as const;
const integer = (name: string) => ({ name, type: "integer" }) as const;
const form = (word: string, ...rest: NonNullable<CommandSpec["arguments"]>) =>
  ({
    name: word.toLowerCase(),
    type: "block",
    arguments: [token(word), integer("step"), ...rest],
  }) as const;

export const tenantMigrateSpecs: readonly CommandSpec[] = [
  {
    ...ofAdmins,
    name: "tenant|migrate",
    arity: -5,
    onSwitch: ([, , , verb = ""]) => (verb.toLowerCase() === "dump" ? "plain" : "tied"),
    summary: "Internal: sent by paxlock migrate. DUMP returns the values of the tenant's keys",
    revealedKeys: () => "*",
    complexity: "O(N) in the number of the tenant's keys",
    arguments: [
      string("name"),
      oneOf("action", [
        form(
          "SET",
          ...["phase", "owner", "login", "plan"].map(string),
          ...["patience-ms", "floor-ms"].map(integer),
        ),
        form("CLEAR"),
        form("LOAD", { ...string("record"), multiple: true }),
        form("DUMP", string("cursor")),
      ]),
    ],
    plan: (args, _, server) => planMigrate(args, server),
  },
  {
    ...ofAdmins,
    name: "tenant|migration",
    arity: 3,
    onSwitch: "plain",
    summary: "Returns the state of a tenant's migration",
    arguments: [string("name")],
    plan: (args, _, server) => planMigration(args, server),
  },
  {
    ...ofRelays,
    name: "tenant|report",
    arity: 3,
    summary: "Sends a relay's report to paxlock migrate",
    arguments: [string("text")],
    plan: planReport,
  },
  {
    ...ofRelays,
    name: "tenant|side",
    arity: 2,
    summary: "Returns whether the locks of the connection's tenant are in Redis or in Paxlock",
    plan: planSide,
  },
];
