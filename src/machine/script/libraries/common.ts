/** The string-lock scripts of the Redis documentation and their variants, which many libraries and applications share. */
import { OK } from "../../../base/reply.ts";
import { compareAnd, type Action, type Answers } from "../native-programs.ts";
import type { Library, LibraryScript } from "./library.ts";

export const GET = 'redis.call("get", KEYS[1])';
export const SET = 'redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2])';
export const SETS_IF_FREE = [
  'redis.call("set", KEYS[1], ARGV[1], "NX", "PX", ARGV[2])',
  'redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2], "NX")',
];

const COMMANDS: readonly (readonly [Action, string])[] = [
  ["del", 'redis.call("del", KEYS[1])'],
  ["unlink", 'redis.call("unlink", KEYS[1])'],
  ["pexpire", 'redis.call("pexpire", KEYS[1], ARGV[2])'],
  ["expire", 'redis.call("expire", KEYS[1], ARGV[2])'],
  ["set", SET],
];
const CONDITIONS = [`${GET} == ARGV[1]`, `ARGV[1] == ${GET}`];

/** Returns one compare-and-act script for each command that releases or renews a lock. */
export function compareScripts(
  answers: Answers,
  sourcesOf: (command: string) => readonly string[],
): LibraryScript[] {
  return COMMANDS.map(([action, command]) => ({
    purpose: action === "del" || action === "unlink" ? "release" : "renew",
    sources: sourcesOf(command),
    program: compareAnd(action, answers),
    isUnlock: action === "del" && (answers.match ?? 1) === 1,
  }));
}

export const common: Library = {
  name: null,
  scripts: [
    ...compareScripts({ match: null, mismatch: 0, missing: 0 }, (command) => [
      ...CONDITIONS.flatMap((condition) => [
        `if ${condition} then return ${command} else return 0 end`,
        `if ${condition} then return ${command} end return 0`,
      ]),
      `local v = ${GET} if v == ARGV[1] then return ${command} else return 0 end`,
      `local v = ${GET} if v == ARGV[1] then return ${command} end return 0`,
      `if ${GET} ~= ARGV[1] then return 0 end return ${command}`,
      `if ${GET} ~= ARGV[1] then return 0 else return ${command} end`,
    ]),
    ...compareScripts({ match: 1, mismatch: 0, missing: 0 }, (command) => [
      ...CONDITIONS.flatMap((condition) => [
        `if ${condition} then ${command} return 1 else return 0 end`,
        `if ${condition} then ${command} return 1 end return 0`,
      ]),
      `local v = ${GET} if v == ARGV[1] then ${command} return 1 else return 0 end`,
      `local v = ${GET} if v == ARGV[1] then ${command} return 1 end return 0`,
      `if ${GET} ~= ARGV[1] then return 0 end ${command} return 1`,
    ]),
    ...compareScripts({ match: null, mismatch: null, missing: null }, (command) =>
      CONDITIONS.map((condition) => `if ${condition} then return ${command} end`),
    ),
    ...compareScripts({ match: null, mismatch: -1, missing: -1 }, (command) => [
      `if ${GET} == ARGV[1] then return ${command} else return -1 end`,
    ]),
    {
      purpose: "acquire",
      sources: SETS_IF_FREE.map((set) => `return ${set}`),
      nx: { granted: OK, busy: null },
    },
    {
      purpose: "acquire",
      sources: SETS_IF_FREE.flatMap((set) => [
        `if ${set} then return 1 else return 0 end`,
        `if ${set} then return 1 end return 0`,
      ]),
      nx: { granted: 1, busy: 0 },
    },
  ],
  acquirePatterns: [
    // Redlock, Spring Integration and others that test for the key before a plain SET.
    {
      type: "string",
      mode: "exclusive",
      needs: [/'exists'|if not \w+ (?:or|then redis)/, /^(?!.*'nx')/],
      owner: /'set',(?:key|keys\[1\]),argv\[(\d)\],'px',argv\[\d\]\)/,
      ttl: /'set',(?:key|keys\[1\]),argv\[\d\],'px',argv\[(\d)\]\)/,
    },
  ],
  endings: ["delete"],
};
