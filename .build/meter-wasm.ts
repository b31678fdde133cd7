/**
 * Adds metering to Lua's WebAssembly module, in the text format that `wabt` prints: one instruction per line.
 * `src/machine/script/README.md` explains the design. The output is part of the log format.
 */
import { PATCHES } from "./lua-patches.ts";

/** The fuel of each kind of instruction. Any other instruction costs 1. */
const FUEL: readonly (readonly [RegExp, number])[] = [
  [/^(local\.|\w+\.const|block|end|else|drop)/, 0],
  [/^(br_if|if|\w+\.load)/, 2],

  [/^f64\.(add|sub|mul|lt|le|gt|ge)/, 10],
  [/^(call|br_table)/, 10],
  [/^\w+\.(div|rem|sqrt)/, 10],
];

/** The extra fuel for following a linked list, where the CPU must wait for each load. */
const LINK_FUEL = 90;

/** The fuel for a call from JavaScript. It also meters the library functions that loop over Lua values. */
const ENTRY_FUEL = 80;

/** A function pays this on entry and gets it back on return. An exception keeps it, for the work of unwinding the frame. */
const FRAME_FUEL = 1_600;

/** Functions of the original module, by index. The module has no names. */
const MALLOC = 535;
const REALLOC = 539;

/** Once a script has allocated more than a CPU cache holds, each further object pays for its cache misses. */
const CACHED_BYTES = 4 * 1024 * 1024;
const UNCACHED_FUEL = 400;

/** Covers the header and alignment of an allocated block. */
const BLOCK_OVERHEAD_BYTES = 32;

const ENDS_BLOCK = /^(loop|if|else|end|br|return|unreachable)/;
const MAY_GIVE_NAN = /^f64\.(add|sub|mul|div|sqrt|min|max|ceil|floor|trunc|nearest)$/;
/** Instructions that would need their own treatment. The module copies memory in loops, or through an import. */
const UNSUPPORTED = /^(memory\.(?!size)|table\.|try|throw|return_call|v128|\w+x\d+\.)/;

const SAME_NAN =
  "local.tee $number f64.const -nan local.get $number local.get $number f64.eq select";

/** Moves the fuel that a function has counted in a register to the global, and traps if none is left. */
const SETTLE = `(global.set $fuel (local.tee $used (i32.sub (global.get $fuel) (local.get $used))))
  (if (i32.lt_s (local.get $used) (i32.const 0)) (then unreachable))
  (local.set $used (i32.const 0))`;

/** Global 0 is the pointer of the C stack, which grows downwards. */
const TRACK_STACK = `(if (i32.lt_u (global.get 0) (global.get $stackLow)) (then (global.set $stackLow (global.get 0))))`;

/** JavaScript calls a function much faster than it accesses a global. */
const ADDITIONS = `
  (global $fuel (mut i32) (i32.const 0x7fffffff))
  (global $stackLow (mut i32) (i32.const 0x7fffffff))
  (global $requested (mut f64) (f64.const 0))
  (func (export "getFuel") (result i32) (global.get $fuel))
  (func (export "setFuel") (param i32) (global.set $fuel (local.get 0)))
  (func (export "takeStackLow") (result i32) (global.get $stackLow) (global.set $stackLow (i32.const 0x7fffffff)))
  (func (export "takeRequestedBytes") (result f64) (global.get $requested) (global.set $requested (f64.const 0)))`;

export function meterWasm(text: string): string {
  const fields = text
    .trimEnd()
    .slice(0, -1)
    .split(/\n {2}(?=\()/);
  const signatures = new Map<number, string>();
  const entries: string[] = [];
  const metered = fields.map((field) => {
    const [, index, signature = ""] = /^\(func \(;(\d+);\) (.*)\n/.exec(field) ?? [];
    if (index !== undefined) {
      signatures.set(Number(index), signature);
      return meterFunction(Number(index), signature, field);
    }
    const [, name, target] = /^\(export "(luaL?_\w+)" \(func (\d+)\)/.exec(field) ?? [];
    if (name === undefined) return field;
    entries.push(entryFunction(name, Number(target), signatures.get(Number(target)) ?? ""));
    return "";
  });
  return [...metered, ...entries, ADDITIONS, ")"].join("\n");
}

/** Wraps a function of the C API for calls from JavaScript. */
function entryFunction(name: string, target: number, signature: string): string {
  const types = /\(param ([^)]*)\)/.exec(signature)?.[1]?.split(" ") ?? [];
  const args = types.map((type, index) => `local.get ${index} ${type === "f64" ? SAME_NAN : ""}`);
  return `(func (export "${name}") ${signature} (local $number f64)
    ${take(ENTRY_FUEL)}
    ${args.join(" ")} call ${target})`;
}

function meterFunction(index: number, signature: string, text: string): string {
  const lines = text
    .slice(0, -1)
    .split("\n")
    .slice(1)
    .map((line) => line.replace(/;; .*/, "").trim());
  const locals = lines[0]?.startsWith("(local") === true ? lines.shift() : "";
  PATCHES.get(index)?.(lines);
  const output: string[] = [];
  if (index === MALLOC || index === REALLOC) output.push(countRequest(index === MALLOC ? 0 : 1));
  const deposit = lines.some((line) => line.startsWith("call")) ? FRAME_FUEL : 0;
  if (deposit > 0) output.push(take(deposit));
  let fuel = 0;
  const enclosing: string[] = [];
  for (const [position, line] of lines.entries()) {
    if (UNSUPPORTED.test(line)) throw new Error(`cannot meter the instruction ${line}`);
    if (/^(block|loop|if)/.test(line)) enclosing.push(line.slice(0, 4));
    if (line === "end") enclosing.pop();
    const isLoop = line.startsWith("loop");
    if (!isLoop) fuel += fuelOf(line);
    if (enclosing.includes("loop") && followsLink(lines, position)) fuel += LINK_FUEL;
    if (ENDS_BLOCK.test(line)) {
      output.push(use(fuel));
      fuel = isLoop ? fuelOf(line) : 0;
    }
    output.push(line === "return" ? "br $body" : line);
    if (isLoop) output.push(SETTLE);
    if (MAY_GIVE_NAN.test(line)) output.push(SAME_NAN);
    if (line === "global.set 0") output.push(TRACK_STACK);
  }
  return `(func ${signature} ${locals} (local $used i32) (local $number f64)
    block $body ${/\(result [^)]*\)/.exec(signature)?.[0] ?? ""}
    ${output.join("\n")} ${use(fuel)}
    end ${use(-deposit)} ${SETTLE})`;
}

function fuelOf(instruction: string): number {
  return FUEL.find(([pattern]) => pattern.test(instruction))?.[1] ?? 1;
}

function take(fuel: number): string {
  return `(global.set $fuel (i32.sub (global.get $fuel) (i32.const ${fuel})))`;
}

function use(fuel: number): string {
  return fuel === 0 ? "" : `(local.set $used (i32.add (local.get $used) (i32.const ${fuel})))`;
}

/** True at the load of `node = node->next`. */
function followsLink(lines: readonly string[], position: number): boolean {
  const around = lines.slice(position - 1, position + 2).join(";");
  return /^local\.get (\d+);i32\.load( offset=\d+)?;local\.(set|tee) \1$/.test(around);
}

function countRequest(sizeParameter: number): string {
  return `(global.set $requested (f64.add (global.get $requested)
    (f64.add (f64.convert_i32_u (local.get ${sizeParameter})) (f64.const ${BLOCK_OVERHEAD_BYTES}))))
    (if (f64.gt (global.get $requested) (f64.const ${CACHED_BYTES})) (then ${take(UNCACHED_FUEL)}))`;
}
