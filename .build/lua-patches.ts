/** Corrections of Lua 5.1 for the metered interpreter. Each edits the instructions of the function with that index. */
export const PATCHES = new Map([
  [236, reserveParameters],
  [389, hashWholeNames],
]);

/**
 * Corrects CVE-2014-5461. `luaD_precall` reserves `maxstacksize` stack slots, but a function with `...` also needs
 * `numparams` more. Without them, the call overwrites the heap.
 */
function reserveParameters(lines: string[]): void {
  const position = lines.indexOf("i32.load8_u offset=75");
  const prototype = /^local\.tee (\d+)$/.exec(lines[position - 1] ?? "")?.[1];
  if (prototype === undefined) throw new Error("luaD_precall has changed");
  lines.splice(position + 1, 0, `local.get ${prototype}`, "i32.load8_u offset=73", "i32.add");
}

/**
 * `luaS_newlstr` hashes at most 32 characters of a string, so the similar owner names of a long queue collide and use up
 * the fuel. Redis hashes all characters. Hashing 512 has the same effect on names, and keeps large strings cheap.
 */
function hashWholeNames(lines: string[]): void {
  const position = lines.indexOf("i32.shr_u") - 1;
  if (lines[position] !== "i32.const 5") throw new Error("luaS_newlstr has changed");
  lines[position] = "i32.const 9";
}
