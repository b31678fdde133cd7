/** Assembles the small WebAssembly module that connects Lua with JavaScript callbacks. */
import type { LuaFunction, LuaLibrary } from "../../machine/script/lua-module.ts";
import type { Callable, LuaExports } from "./wasm.ts";
import { wasm } from "./wasm.ts";

interface Glue {
  readonly allocated: { value: number };
  readonly allocate: Callable;
  readonly format: Callable;
  readonly [name: `f${number}`]: Callable;
}

/** The table index of the C library's `fmt_fp`, through which every `printf` formats a floating-point number. */
export const FORMAT_INDEX = 175;

const I32 = 0x7f;
const F64 = 0x7c;

/**
 * Wraps the JavaScript callbacks in typed WebAssembly functions, as the function table requires. Also adds the
 * allocator, which wraps `realloc`, counts the requested bytes and calls `exhausted` above the limit, and a wrapper
 * of the number formatter that gives every NaN the same sign.
 */
export function instantiateGlue(lua: LuaExports, library: LuaLibrary): Glue {
  const count = library.functions.length;
  const imports: Record<string, unknown> = {
    exhausted: library.allocatedTooMuch,
    free: lua.free,
    realloc: lua.realloc,
    format: lua.__indirect_function_table.get(FORMAT_INDEX),
  };
  for (const [at, call] of library.functions.entries())
    imports[`f${at}`] = call satisfies LuaFunction;
  const cFunction = 0;
  const allocatorFunction = 1;
  const freeFunction = 2;
  const reallocFunction = 3;
  const exhaustedFunction = 4;
  const formatFunction = 5;
  const names = [...library.functions.keys()].map((at) => `f${at}`);
  const imported: [string, number][] = [
    ...names.map((name): [string, number] => [name, cFunction]),
    ["exhausted", exhaustedFunction],
    ["free", freeFunction],
    ["realloc", reallocFunction],
    ["format", formatFunction],
  ];
  const exhausted = count;
  const free = count + 1;
  const realloc = count + 2;
  const libraryFormat = count + 3;
  const allocate = count + 4;
  const format = count + 5;
  const limit = signed(library.allocationBytesMax);
  // allocate(userData, block, oldSize, newSize)
  // prettier-ignore
  const code = [
    0,                                                         // no locals
    0x20, 3, 0x45, 0x04, 0x40,                                 // if newSize = 0
      0x20, 1, 0x10, ...unsigned(free), 0x41, 0, 0x0f, 0x0b,   //   free(block); return 0
    0x20, 3, 0x41, ...limit, 0x4b, 0x04, 0x40,                 // if newSize > limit
      0x10, ...unsigned(exhausted), 0x0b,                      //   exhausted()
    0x23, 0, 0x20, 3, 0x6a, 0x24, 0,                           // allocated += newSize
    0x23, 0, 0x41, ...limit, 0x4b, 0x04, 0x40,                 // if allocated > limit
      0x10, ...unsigned(exhausted), 0x0b,                      //   exhausted()
    0x20, 1, 0x20, 3, 0x10, ...unsigned(realloc), 0x0b,        // realloc(block, newSize)
  ];
  // format(file, number, width, precision, flags, type)
  // prettier-ignore
  const formatCode = [
    0,                                                         // no locals
    0x20, 1, 0x20, 1, 0x62, 0x04, 0x40,                        // if number != number
      0x20, 1, 0x99, 0x9a, 0x21, 1, 0x0b,                      //   number = -abs(number)
    0x20, 0, 0x20, 1, 0x20, 2, 0x20, 3, 0x20, 4, 0x20, 5,
    0x10, ...unsigned(libraryFormat), 0x0b,                    // libraryFormat(all arguments)
  ];
  const mutableZero = [I32, 1, 0x41, 0, 0x0b];
  const bytes = [
    ...[0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
    ...section(1, [
      signature([I32], [I32]),
      signature([I32, I32, I32, I32], [I32]),
      signature([I32], []),
      signature([I32, I32], [I32]),
      signature([], []),
      signature([I32, F64, I32, I32, I32, I32], [I32]),
    ]),
    ...section(
      2,
      imported.map(([name, type]) => [...text("env"), ...text(name), 0, type]),
    ),
    ...section(3, [[allocatorFunction], [formatFunction]]),
    ...section(6, [mutableZero]),
    ...section(7, [
      ...names.map((name, at) => [...text(name), 0, ...unsigned(at)]),
      [...text("allocate"), 0, ...unsigned(allocate)],
      [...text("allocated"), 3, 0],
      [...text("format"), 0, ...unsigned(format)],
    ]),
    ...section(
      10,
      [code, formatCode].map((body) => [...unsigned(body.length), ...body]),
    ),
  ];
  const module = new wasm.Module(Uint8Array.from(bytes));
  return new wasm.Instance(module, { env: imports }).exports as Glue;
}

/** A number as unsigned LEB128. */
function unsigned(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...unsigned(value >>> 7)];
}

/** A non-negative number as signed LEB128. */
function signed(value: number): number[] {
  return value < 0x40 ? [value] : [(value & 0x7f) | 0x80, ...signed(value >>> 7)];
}

function text(value: string): number[] {
  return [...unsigned(value.length), ...Buffer.from(value, "latin1")];
}

function signature(parameters: number[], results: number[]): number[] {
  return [0x60, parameters.length, ...parameters, results.length, ...results];
}

function section(id: number, items: readonly number[][]): number[] {
  const body = [...unsigned(items.length), ...items.flat()];
  return [id, ...unsigned(body.length), ...body];
}
