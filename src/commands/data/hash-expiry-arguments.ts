/** Parses the commands of `hash-expiry.ts`. Arguments with several faults get the same error as in Redis. */
import type { Millis, WallMillis } from "../../base/ids.ts";
import { FIELD_EXPIRY_MS_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { isWord, parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { ExpiryOption } from "./set.ts";
import { expiryOptionOf, modeOf, unitOf } from "./set.ts";

/** For HEXPIRE and its variants, the option of SET that has the same kind of time. */
export const EXPIRE_FORMS: ReadonlyMap<string, ExpiryOption> = new Map([
  ["hexpire", "ex"],
  ["hpexpire", "px"],
  ["hexpireat", "exat"],
  ["hpexpireat", "pxat"],
]);

const EXPIRE_CONDITIONS = ["nx", "xx", "gt", "lt"] as const;
const SET_CONDITIONS = ["fnx", "fxx"] as const;

const COUNT_MAX = 2 ** 31 - 1;

/** A new TTL, which has already passed unless it is positive. `none` removes the current TTL. */
export type FieldTtl = Millis | "none" | "keep";

interface FieldRequest<Condition, Ttl = FieldTtl> {
  /** The field names. For HSETEX, names and values alternate. */
  readonly fields: readonly string[];
  readonly condition: Condition | "always";
  readonly ttl: Ttl;
}

/** Parses `FIELDS count field…` for the commands without options. `args` follow the key. */
export function parseFields(args: readonly string[]): readonly string[] | ErrorReply {
  if (!isWord(args[0] ?? "", "fields")) return errors.FIELDS_MISPLACED;
  const count = parseInteger(args[1] ?? "");
  if (count === null || count < 1) return errors.FIELD_COUNT_NOT_POSITIVE;
  return Number(count) === args.length - 2 ? args.slice(2) : errors.FIELD_COUNT_DIFFERS;
}

/** Parses HEXPIRE or a variant. `args` follow the key. */
export function parseExpire(
  name: string,
  args: readonly string[],
  wallMs: WallMillis,
): FieldRequest<(typeof EXPIRE_CONDITIONS)[number], Millis> | ErrorReply {
  const ttl = parseTtl(name, EXPIRE_FORMS.get(name) ?? "", args[0] ?? "", wallMs);
  if (typeof ttl !== "number") return ttl;
  const conditions = new Set<(typeof EXPIRE_CONDITIONS)[number]>();
  let fields: readonly string[] | null = null;
  for (let index = 1; index < args.length; index += 1) {
    const option = args[index] ?? "";
    const condition = EXPIRE_CONDITIONS.find((word) => isWord(option, word));
    if (condition !== undefined) {
      conditions.add(condition);
      continue;
    }
    if (!isWord(option, "fields")) return errors.unknownArgument(option);
    if (fields !== null) return errors.FIELDS_REPEATED;
    if (index + 2 >= args.length) return errors.FIELDS_EMPTY;
    const counted = countedAt(args, index + 1, 1) ?? errors.FIELD_COUNT_NOT_ABOVE_ZERO;
    if ("text" in counted) return counted;
    fields = counted;
    index += 1 + counted.length;
  }
  if (fields === null) return errors.FIELDS_MISSING;
  if (conditions.size > 1) return errors.SEVERAL_CONDITIONS;
  return { fields, ttl, condition: [...conditions][0] ?? "always" };
}

/** The differences between the options of HGETEX and HSETEX. `flag` is the option that replaces a time. */
const SYNTAX = {
  hgetex: { width: 1, conditions: [], flag: "persist", flagTtl: "none", defaultTtl: "keep" },
  hsetex: {
    width: 2,
    conditions: SET_CONDITIONS,
    flag: "keepttl",
    flagTtl: "keep",
    defaultTtl: "none",
  },
} as const;

/** Parses HGETEX or HSETEX. `args` follow the key. */
export function parseGetOrSet(
  name: keyof typeof SYNTAX,
  args: readonly string[],
  wallMs: WallMillis,
): FieldRequest<(typeof SET_CONDITIONS)[number]> | ErrorReply {
  const { width, conditions, flag, flagTtl, defaultTtl } = SYNTAX[name];
  let fields: readonly string[] | null = null;
  let condition: (typeof SET_CONDITIONS)[number] | undefined;
  let ttl: FieldTtl | undefined;
  for (let index = 0; index < args.length; index += 1) {
    const option = args[index] ?? "";
    const form = expiryOptionOf(option);
    if (isWord(option, "fields")) {
      if (fields !== null) return errors.FIELDS_REPEATED;
      if (index + 1 === args.length) return errors.wrongArity(name);
      const counted = countedAt(args, index + 1, width) ?? errors.FIELD_COUNT_INVALID;
      if ("text" in counted) return counted;
      fields = counted;
      index += 1 + counted.length;
    } else if (form !== "" || isWord(option, flag)) {
      if (ttl !== undefined) return errors.onlyOneOf(`EX, PX, EXAT, PXAT or ${flag.toUpperCase()}`);
      const parsed = form === "" ? flagTtl : parseTtl(name, form, args[(index += 1)], wallMs);
      if (typeof parsed === "object") return parsed;
      ttl = parsed;
    } else {
      const named = conditions.find((word) => isWord(option, word));
      if (named === undefined) return errors.unknownArgument(option);
      if (condition !== undefined) return errors.onlyOneOf("FXX or FNX");
      condition = named;
    }
  }
  if (fields === null) return errors.FIELDS_MISSING;
  return { fields, condition: condition ?? "always", ttl: ttl ?? defaultTtl };
}

/** Returns the TTL that a command requests for hash fields, or 0 for any other or invalid command. */
export function requestedFieldTtl(command: readonly string[], wallMs: WallMillis): Millis {
  const name = (command[0] ?? "").toLowerCase();
  const hasOptions = name === "hgetex" || name === "hsetex";
  if (!hasOptions && !EXPIRE_FORMS.has(name)) return 0;
  const args = command.slice(2);
  const request = hasOptions ? parseGetOrSet(name, args, wallMs) : parseExpire(name, args, wallMs);
  return "ttl" in request && typeof request.ttl === "number" ? request.ttl : 0;
}

/** Returns the `width` arguments per field that follow the count at `index`, or null if the count is invalid. */
function countedAt(
  args: readonly string[],
  index: number,
  width: number,
): readonly string[] | ErrorReply | null {
  const count = Number(parseInteger(args[index] ?? "") ?? 0);
  if (count < 1 || count > COUNT_MAX) return null;
  const end = index + 1 + width * count;
  return end > args.length ? errors.TOO_FEW_FIELDS : args.slice(index + 1, end);
}

function parseTtl(
  name: string,
  form: ExpiryOption,
  text: string | undefined,
  wallMs: WallMillis,
): Millis | ErrorReply {
  if (text === undefined) return errors.EXPIRE_TIME_MISSING;
  const value = parseInteger(text);
  if (value === null) return errors.NOT_AN_INTEGER;
  if (value < 0) return errors.EXPIRE_TIME_NEGATIVE;
  const givenMs = Number(value) * (unitOf(form) === "s" ? 1000 : 1);
  const ttlMs = modeOf(form) === "after" ? givenMs : Math.ceil(givenMs - wallMs);
  return wallMs + ttlMs > FIELD_EXPIRY_MS_MAX ? errors.invalidExpireTime(name) : ttlMs;
}
