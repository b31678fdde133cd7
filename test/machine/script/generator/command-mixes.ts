/** Generates commands from the argument descriptions in the command table, and the data that they run on. */
import {
  ENTRY_OPERATIONS_MAX,
  KEY_BYTES_MAX,
  OPERATION_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../../../../src/base/limits.ts";
import type { ArgumentSpec } from "../../../../src/commands/metadata.ts";
import type { CommandSpec } from "../../../../src/commands/spec.ts";
import { ALL } from "../../../../src/commands/table.ts";
import type { Choices } from "./choices.ts";

export type Words = readonly string[];

/** The commands that the state machine runs for scripts and transactions. */
export const COMMANDS = ALL.flatMap((spec) => spec.subcommands ?? [spec]).filter(
  (spec) =>
    !spec.flags.includes("noscript") && (spec.run ?? spec.parse ?? spec.script) !== undefined,
);

const INTEGERS =
  "0 0 1 1 -1 -1 2 100 5000 -5000 60000 60000 -100000 1000000 9223372036854775807".split(" ");
const DOUBLES = [
  "0",
  "1",
  "-inf",
  "+inf",
  "0.1",
  "(5",
  "1e308",
  "1e-4000",
  "nan",
  "1".repeat(4_000),
];
const PATTERNS = [
  "*",
  "*1",
  "none*",
  "*a*a*a*a*b",
  "?".repeat(500),
  `${"*".repeat(1_000)}b`,
  `*[${"b".repeat(1_000)}]`,
];
const LENGTHS = [0, 0, 0, 40, 1_000, 20_000, KEY_BYTES_MAX - 8];

/** Returns the words that add one element to a value, by the group of the commands that use such a value. */
const FILLS = new Map<string, (key: string, name: string, index: number) => Words>([
  ["hash", (key, name) => ["HSET", key, name, "1"]],
  ["leased hash", (key, name) => ["HSETEX", key, "PX", "60000", "FIELDS", "1", name, "1"]],
  ["list", (key, name) => ["RPUSH", key, name]],
  ["set", (key, name) => ["SADD", key, name]],
  ["sorted-set", (key, name, index) => ["ZADD", key, String((index % 97) / 7), name]],
  ["lock", (key, name) => ["LOCK.ACQUIRE", key, name, "60000", "SHARED"]],
  ["string", (key, name) => ["APPEND", key, name]],
  ["generic", (_, name) => ["SET", name, "1", "PX", "60000"]],
]);

function nameOf(choices: Choices, kind: "key" | "element", index: number): string {
  return String(index).padStart(choices.pick(`${kind} length`, LENGTHS), "a");
}

/** Returns the commands that fill 30 hashes with 8,000 leased fields each. The fields or the keys may last only 1 ms. */
export function fillManyHashes(choices: Choices): Words[] {
  const [fieldMs, keyMs] = choices.pick("leases", [
    ["60000", "60000"],
    ["1", "60000"],
    ["60000", "1"],
  ] as const);
  const pairs = Array.from({ length: 8_000 }, (_, index) => [String(index), "1"]).flat();
  return Array.from({ length: 30 }, (_, number) => nameOf(choices, "key", number)).flatMap(
    (key) => [
      ["HSETEX", key, "PX", fieldMs, "FIELDS", "8000", ...pairs],
      ["PEXPIRE", key, keyMs],
    ],
  );
}

/** Returns the commands that fill the two keys which {@link command} uses most. */
export function fill(choices: Choices, { group }: CommandSpec): Words[] {
  const isOther = group === "generic" || choices.oneIn("other type", 8);
  const type = group === "hash" && choices.oneIn("leased fields", 2) ? "leased hash" : group;
  const add = (isOther ? undefined : FILLS.get(type)) ?? choices.pick("type", [...FILLS.values()]);
  const bytes = nameOf(choices, "element", 0).length + nameOf(choices, "key", 0).length / 8 + 110;
  const size = Math.min(
    choices.pick("size", [0, 3, 990, 9_000]),
    Math.floor(VALUE_BYTES_MAX / bytes),
  );
  const step = choices.oneIn("equal elements", 6) ? 0 : 1;
  return [0, 1].flatMap((number) => {
    const key = nameOf(choices, "key", number);
    const elements = Array.from({ length: size }, (_, index) =>
      add(key, nameOf(choices, "element", step * index), index),
    );
    // A collection with a lease may be a library's lock.
    return choices.oneIn("lease", 3) ? [...elements, ["PEXPIRE", key, "60000"]] : elements;
  });
}

export function command(choices: Choices, label: string, spec: CommandSpec): Words {
  const countOf = (path: string, { name, multiple }: ArgumentSpec): number =>
    multiple === true ? choices.pick(`${path} ${name} count`, [1, 1, 2, 10, 100, 3_000]) : 1;
  const list = (path: string, specs: readonly ArgumentSpec[], offset: number): string[] =>
    specs.flatMap((argument, position) => {
      const name = `${path} ${argument.name}`;
      if (argument.optional === true && !choices.oneIn(`${name} present`, 3)) return [];
      const next = specs[position + 1];
      const token = argument.token === undefined ? [] : [argument.token];
      if (argument.name.startsWith("num") && next?.multiple === true)
        return [...token, String(countOf(path, next))];
      const count = countOf(path, argument);
      const step = count > 1 && choices.oneIn(`${name} equal`, 2) ? 0 : 1;
      return token.concat(
        ...Array.from({ length: count }, (_, index) => one(name, argument, offset + step * index)),
      );
    });
  const one = (
    name: string,
    { type, arguments: parts = [] }: ArgumentSpec,
    index: number,
  ): string[] => {
    switch (type) {
      case "pure-token":
        return [];
      case "block":
        return list(name, parts, index);
      case "oneof":
        return list(name, [choices.pick(name, parts)], index);
      case "key":
        return [nameOf(choices, "key", choices.below(name, 2) + index)];
      case "integer":
      case "unix-time":
        return [choices.pick(name, INTEGERS)];
      case "double":
        return [choices.pick(name, DOUBLES)];
      case "pattern":
        return [choices.pick(name, PATTERNS)];
      case "string":
        if (choices.oneIn(`${name} odd`, 3))
          return [choices.pick(name, ["0", "-1", "-", "+", "", "1".repeat(VALUE_BYTES_MAX)])];
        return [nameOf(choices, "element", index + choices.pick(name, [0, 500, 99_999]))];
    }
  };
  const words = [...spec.name.split("|"), ...list(label, spec.arguments ?? [], 0)];
  let room = OPERATION_BYTES_MAX / 2;
  return words.filter(({ length }) => (room -= length) > 0);
}

/** Returns a script that repeats the commands. If `varies` is set, it changes one argument on each pass. */
export function inScript(
  commands: readonly Words[],
  repeats: string,
  varies: number | null,
): Words {
  let end = 0;
  const calls = commands.map(
    ({ length }) => `result = redis.pcall(unpack(ARGV, ${end + 1}, ${(end += length)}))`,
  );
  const place = `ARGV[${2 + ((varies ?? 0) % Math.max(1, end - 1))}]`;
  const change = varies === null ? "" : `${place} = first .. (10000 + i) `;
  const body = `local first, result = ${place} for i = 1, ${repeats} do ${change}${calls.join(" ")} end return result`;
  return ["EVAL", body, "0", ...commands.flat()];
}

/** Repeats the commands, at most as often as a transaction allows. */
export function inTransaction(commands: readonly Words[], repeats: number): Words[] {
  const bytes = commands.flat().reduce((sum, { length }) => sum + length + 8, 0);
  const length = Math.min(
    repeats,
    ENTRY_OPERATIONS_MAX / commands.length,
    OPERATION_BYTES_MAX / bytes,
  );
  return Array.from({ length: Math.max(1, length) }, () => commands).flat();
}
