/** Lua expressions for large and odd values of every type. They may call `action`, the code under test. */
import type { Choices } from "./choices.ts";

export const TYPES = ["number", "string", "table", "function", "thread", "other"] as const;
export type LuaType = (typeof TYPES)[number];

const SIZES = [0, 1, 2, 7, 30, 190, 990, 7_000, 60_000, 250_000, 1_000_000];

const nan = (payload: number): string =>
  `struct.unpack('>d', struct.pack('>I4I4', 0x7ff80000, ${payload}))`;

const NUMBERS = [
  ..."0 1 2 3 -1 16 36 65 1000 7999 1e6 0.1 1/3 2^31 -2^31 2^53 2^63 1e308 -1e308".split(" "),
  ..."5e-324 1.2345678901234567e-300 1/0 -1/0 0/0 -(0/0)".split(" "),
  ...["+", "-", "*", "/", "%", "^"].map((operator) => `${nan(1)} ${operator} ${nan(2)}`),
];

/** Fragments of the languages that library functions parse. A string repeats fragments of one language. */
const LANGUAGES: readonly (readonly string[])[] = [
  ["a", "a", "b", "ab", " ", "\n", "\0", "\xff", '"', "\\", "\x01"],
  ["0", "1", "9", "z", " ", ".", "0x", "e", "e-300", "-"],
  [
    "a",
    ".",
    ".-",
    "a*",
    "a?",
    "(",
    ")",
    "()",
    "(a*)",
    "[",
    "]",
    "[^b]",
    "%a",
    "%b()",
    "%f[a]",
    "%1",
    "%0",
    "^",
    "$",
  ],
  ["%s", "%q", "%d", "%x", "%c", "%%", "%g", "%99.99f", "%.99e", "%", "0"],
  [
    "[",
    "]",
    "1,",
    "1]",
    "[],",
    '"",',
    '"',
    '{"a":',
    '"a":1,',
    "{",
    "\\n",
    "\\u20ac",
    "0x1p1,",
    "1e-300,",
    " ",
  ],
  ["\x91", "\x81\x01", "\x01", "\x90", "\xa1a", "\xd3aaaaaaaa", "\xcbaaaaaaaa", "\xdd\x7f\0\0\0"],
  ["b", "i32", "d", "x", "s", "c0", "c1", "!", " ", "0"],
  [
    "return ",
    "x=",
    "x or ",
    "x..",
    "x",
    "x=1;",
    "(",
    "{",
    "1.5,",
    "do ",
    "if x then ",
    "elseif x then ",
    "f(function()end)",
    "--[=[",
  ],
];

/** Each fills the table `t`, given a size `n` and an element `v`. */
const TABLES = [
  "for i = 1, n do t[i] = v end",
  "for i = 1, n do t[i] = i * 7919 % n end",
  "for i = 1, n do t[i] = {} end",
  "for i = 1, n do t[i] = tostring(v) .. i end",
  "for i = 1, n do t['k' .. i] = v end",
  "for i = 1, n do t[i + 0.5] = v end",
  // Lua's hash of a long string skips most characters.
  "for i = 1, n do t[('a'):rep(4200) .. (1e6 + i) .. 'a'] = v end",
  "for i = 1, n do t[i] = 1 end for i = 1, n - 1 do t[i] = nil end",
  "for i = 0, 30 do t[2^i] = v end",
  "for i = 1, n do t = {t} end",
  "for i = 1, n do t = {t, t} end",
  "for i = 1, n do t = setmetatable({}, {__index = t, __newindex = t}) end",
  "setmetatable(t, {__mode = 'kv'}) for i = 1, n do t[{}] = {} end",
  "t[1] = t",
  "t.self = t t.value = v",
  ...["ok", "err", "double", "map", "set", "big_number"].map((field) => `t.${field} = v`),
  "local m = {} for e in ('index newindex call concat lt le eq add unm tostring'):gmatch('%a+') do m['__' .. e] = function() return action() end end setmetatable(t, m)",
];

const PARAMETERS = Array.from({ length: 150 }, (_, index) => `p${index}`).join(",");

const FUNCTIONS = [
  "function() end",
  "function(...) return ... end",
  "function(...) return arg end",
  "function(x, y) return x < y end",
  "function() return v end",
  "function() error(v) end",
  "function() return (action()) end",
  "function() while true do coroutine.yield(v) end end",
  `function(${PARAMETERS}, ...) return {p149} end`,
  "error",
  "tostring",
];

export function quote(text: string): string {
  const escape = (character: string): string =>
    `\\${String(character.charCodeAt(0)).padStart(3, "0")}`;
  return `'${text.replaceAll(/[^ -~]|['\\]/g, escape)}'`;
}

/** Returns the pieces of a string, each with its number of repetitions. */
export function pieces(
  choices: Choices,
  name: string,
  language = choices.pick(`${name} language`, LANGUAGES),
): [string, number][] {
  return ["head", "body", "mark", "tail"].flatMap((part): [string, number][] => {
    if (part !== "body" && choices.oneIn(`${name} no ${part}`, 2)) return [];
    const isRepeated = part === "body" || part === "tail";
    return [
      [
        choices.pick(`${name} ${part}`, language),
        isRepeated ? choices.pick(`${name} ${part} size`, SIZES) : 1,
      ],
    ];
  });
}

/** Returns source code that is long, and usually invalid at its end. */
export function longSource(choices: Choices): string {
  return pieces(choices, "source", LANGUAGES.at(-1))
    .map(([text, count]) => text.repeat(count))
    .join("");
}

export function luaValue(choices: Choices, name: string, type: LuaType, depth = 0): string {
  const element = (code: string): string => {
    if (!/\bv\b/.test(code)) return "nil";
    const inner = choices.pick(`${name}.v type`, TYPES.slice(0, depth === 0 ? 3 : 2));
    return luaValue(choices, `${name}.v`, inner, depth + 1);
  };
  switch (type) {
    case "number":
      return `(${choices.pick(`${name} number`, NUMBERS)})`;
    case "string":
      return pieces(choices, name)
        .map(([text, count]) => (count === 1 ? quote(text) : `(${quote(text)}):rep(${count})`))
        .join(" .. ");
    case "table": {
      const fill = choices.pick(`${name} table`, TABLES);
      return `(function(n, v) local t = {} ${fill} return t end)(${choices.pick(`${name} size`, SIZES.slice(0, -1))}, ${element(fill)})`;
    }
    case "function": {
      const code = choices.pick(`${name} function`, FUNCTIONS);
      return `(function(v) return ${code} end)(${element(code)})`;
    }
    case "thread":
      return `coroutine.create(${luaValue(choices, name, "function", depth)})`;
    case "other":
      return choices.pick(`${name} other`, ["nil", "true", "false", "cjson.null", "_G"]);
  }
}
