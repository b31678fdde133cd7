/** Generates Lua programs. Each applies a library function or an operator to odd values, inside control structures. */
import { newEngine, runScript } from "../script-fixture.ts";
import type { Choices } from "./choices.ts";
import type { LuaType } from "./lua-values.ts";
import { luaValue, TYPES } from "./lua-values.ts";

export interface Subject {
  readonly name: string;
  /** A function body that uses the operands `a` to `d`. `...` expands to all of them. */
  readonly code: string;
  /** The lists of operand types that cause no type error. */
  readonly signatures: readonly (readonly LuaType[])[];
}

const OPERANDS = ["a", "b", "c", "d"];

const OPERATORS = [
  ...["+", "*", "/", "%", "^", "..", "<", "<=", "=="].map((operator) => `return a ${operator} b`),
  ...["a", "#a", "-a", "a[b]", "a(b)", "{a, b}", "{unpack(a)}", "function() return a end"].map(
    (value) => `return ${value}`,
  ),
  "a[b] = c a[b] = nil",
  "a[#a + 1] = b",
  "for k in pairs(a) do end",
  "for k in ipairs(a) do end",
];

/** Each calls `f`, which is the action or another of these structures. */
const STRUCTURES = [
  "return pcall(f)",
  "return xpcall(f, f)",
  "return xpcall(error, f)",
  "return coroutine.wrap(f)()",
  "return coroutine.resume(coroutine.create(f))",
  "return setmetatable({}, {__index = f}).x",
  "return ('x'):gsub('.', f)",
  "for x in f() do end",
  "error(f())",
  "local function r(n) if n == 0 then return f() end return select(2, pcall(r, n - 1)) end return r(180)",
  "local function r(n) if n == 0 then return f() end return coroutine.wrap(r)(n - 1) end return r(65)",
  "local function r(n) if n == 0 then return f() end return (r(n - 1)) end return r(15000)",
  "local function r(...) f() return r(1, ...) end return r()",
];

const LIST_FUNCTIONS = `local names = {}
for name, value in pairs(_G) do
  if type(value) == 'function' then names[#names + 1] = name end
  if type(value) == 'table' and name ~= '_G' then
    for field, member in pairs(value) do
      if type(member) == 'function' then names[#names + 1] = name .. '.' .. field end
    end
  end
end
return names`;

/** Lists the functions that scripts can reach, and finds the argument types of each by calling it. */
export async function findSubjects(): Promise<Subject[]> {
  const engine = await newEngine();
  const ask = (body: string): string[] => {
    const { reply } = runScript(engine, { body });
    if (!Array.isArray(reply))
      throw new Error(`cannot inspect the library: ${JSON.stringify(reply)}`);
    return reply as string[];
  };
  const functions = ask(LIST_FUNCTIONS)
    .sort()
    .map((name) => ({ name, code: `return ${name}(...)` }));
  return [...functions, ...OPERATORS.map((code) => ({ name: code, code }))].map(
    ({ name, code }) => ({
      name,
      code,
      signatures: ask(`local found = {}
      local function f(...) local a, b, c, d = ... ${code} end
      local function try(types, ...)
        local ok, problem = pcall(f, ...)
        problem = ok and '' or tostring(problem)
        if not (problem:find('expected') or problem:find('attempt to') or problem:find('wrong number')) then found[#found + 1] = types end
        if select('#', ...) == 3 then return end
        for _, v in ipairs {2, 'x', {}, function() end, coroutine.create(function() end)} do try(type(v) .. ' ' .. types, v, ...) end
      end
      try('') return found`).map((types) => types.split(" ").slice(0, -1) as LuaType[]),
    }),
  );
}

function operandTypes(choices: Choices, { signatures }: Subject): LuaType[] {
  const any = (name: string): LuaType => choices.pick(`${name} type`, TYPES);
  if (signatures.length === 0 || choices.oneIn("any types", 10))
    return OPERANDS.slice(choices.below("arity", 4)).map(any);
  const arity = choices.pick("arity", [...new Set(signatures.map(({ length }) => length))]);
  const types = choices.pick(
    "signature",
    signatures.filter(({ length }) => length === arity),
  );
  return choices.oneIn("extra", 5) ? [...types, any("extra")] : [...types];
}

/** `repeats` is a Lua expression for the number of times that the action runs. */
export function luaProgram(choices: Choices, subject: Subject, repeats: string): string {
  const values = operandTypes(choices, subject).map((type, index) =>
    luaValue(choices, `operand ${index}`, type),
  );
  const passed = OPERANDS.slice(0, values.length);
  const lines = [
    "local action, result, a, b, c, d",
    ...values.map((value, index) => `${passed[index]} = ${value}`),
  ];
  if (choices.oneIn("many arguments", 8)) {
    lines.push(`local more = {} for i = 1, 3900 do more[i] = ${passed.at(-1) ?? 1} end`);
    passed.push("unpack(more)");
  }
  // Live objects make the garbage collector work.
  if (choices.oneIn("ballast", 8))
    lines.push(`local ballast = ${luaValue(choices, "ballast", "table")}`);
  lines.push(
    `function action() ${subject.code.replace("...", passed.join(", "))} end`,
    "local f = action",
  );
  for (let level = choices.pick("structures", [0, 0, 1, 1, 1, 2]); level > 0; level -= 1) {
    lines.push(`local f = function() ${choices.pick(`structure ${level}`, STRUCTURES)} end`);
  }
  const call = choices.oneIn("protected", 3) ? "select(2, pcall(f))" : "f()";
  lines.push(
    `for i = 1, ${repeats} do result = ${call} end`,
    "if type(result) == 'number' then redis.call('SET', KEYS[1], struct.pack('d', result) .. bit.tobit(result)) end",
    "return result",
  );
  return lines.join("\n");
}
