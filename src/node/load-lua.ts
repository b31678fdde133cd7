/** Loads Lua 5.1, compiled to WebAssembly. */
import { execFileSync } from "node:child_process";
import { readFile } from "node:fs/promises";
import type { LuaModule } from "../machine/script/lua-module.ts";
import { METERED_PATH, originalPath, readMetered, RUNS_FROM_SOURCES } from "./lua/files.ts";
import { WebAssemblyLua } from "./lua/instance.ts";
import type { CompiledModule } from "./lua/wasm.ts";
import { wasm } from "./lua/wasm.ts";

/** Rejects if a file is missing or damaged. */
export async function loadLua(): Promise<LuaModule> {
  const metered = await wasm.compile(readMetered() ?? buildMetered());
  const originalBytes = await readFile(originalPath());
  // Only older feature levels need the original interpreter.
  let original: CompiledModule | undefined;
  return {
    instantiate: (makeLibrary, isMetered) =>
      new WebAssemblyLua(
        isMetered ? metered : (original ??= new wasm.Module(originalBytes)),
        makeLibrary,
      ),
  };
}

/** Tests run the sources without a build. */
function buildMetered(): Uint8Array {
  if (RUNS_FROM_SOURCES) {
    const cwd = new URL("../../", import.meta.url);
    execFileSync(process.execPath, ["--import", "tsx", ".build/main.ts", "lua"], { cwd });
  }
  const bytes = readMetered();
  if (bytes === null)
    throw new Error(`${METERED_PATH} is missing or damaged; install Paxlock again`);
  return bytes;
}
