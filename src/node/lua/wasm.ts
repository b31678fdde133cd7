/** The types of the WebAssembly API and of the Lua module. Neither the ES2023 nor the Node 20 types declare them. */
import type { LuaApi, LuaFuel } from "../../machine/script/lua-module.ts";

export type Callable = (...args: never[]) => unknown;
export interface CompiledModule {
  readonly [Symbol.toStringTag]: string;
}
interface WebAssemblyTable {
  readonly length: number;
  get(index: number): unknown;
  set(index: number, value: unknown): void;
  grow(delta: number): number;
}
declare const WebAssembly: {
  readonly Module: {
    new (bytes: Uint8Array): CompiledModule;
    imports(module: CompiledModule): { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (
    module: CompiledModule,
    imports: Record<string, Record<string, unknown>>,
  ) => { readonly exports: unknown };
  readonly RuntimeError: new (message?: string) => Error;
  compile(bytes: Uint8Array): Promise<CompiledModule>;
};

export const wasm = WebAssembly;

interface Runtime {
  readonly memory: { readonly buffer: ArrayBuffer };
  readonly __indirect_function_table: WebAssemblyTable;
  __wasm_call_ctors(): void;
  emscripten_stack_init(): void;
  emscripten_stack_get_base(): number;
  emscripten_stack_get_end(): number;
  stackSave(): number;
  stackRestore(address: number): void;
  setThrew(threw: number, value: number): void;
  realloc(address: number, size: number): number;
}

/** The functions that `.build/meter-wasm.ts` adds. */
export interface Metering extends LuaFuel {
  /** Returns the lowest C stack pointer since the last call. */
  takeStackLow(): number;
  /** Returns the size of all allocations since the last call, including their overhead. */
  takeRequestedBytes(): number;
}

export type LuaExports = Runtime & LuaApi & Metering;
