/** Builds the metered Lua interpreter from the one in `wasmoon-lua5.1`. */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import {
  isPinned,
  METERED_PATH,
  originalPath,
  readMetered,
  sha256,
} from "../src/node/lua/files.ts";
import { meterWasm } from "./meter-wasm.ts";

export async function meteredLua(): Promise<Uint8Array> {
  const wabt = await (await import("wabt")).default();
  const text = wabt.readWasm(readFileSync(originalPath()), {}).toText({});
  return wabt.parseWat("lua.wat", meterWasm(text)).toBinary({}).buffer;
}

/** The licence notices of everything that is compiled into the interpreter. The files in `notices/` are verbatim copies. */
export function luaNotices(): string {
  const copy = (name: string): URL => new URL(`notices/${name}.txt`, import.meta.url);
  const parts = [
    ["Lua 5.1", copy("lua")],
    ["wasmoon-lua5.1", join(dirname(originalPath()), "../LICENSE")],
    ["Emscripten", copy("emscripten")],
    ["musl", copy("musl")],
  ] as const;
  return [
    "lua.wasm is the Lua interpreter of the npm package wasmoon-lua5.1, which Paxlock has modified\nto count its work. It contains the following software.\n",
    ...parts.map(([name, path]) => `##### ${name} #####\n\n${readFileSync(path, "utf8")}`),
  ].join("\n\n");
}

/** Writes the notices, and the interpreter unless it is up to date. Several processes may call this at once. */
export async function buildLua(): Promise<void> {
  mkdirSync(dirname(METERED_PATH), { recursive: true });
  writeFileSync(`${METERED_PATH}.LICENSE`, luaNotices());
  if (readMetered() !== null) return;
  const bytes = await meteredLua();
  if (!isPinned(bytes)) {
    throw new Error(
      `the metered Lua has the SHA-256 ${sha256(bytes)}, so it could replay logs differently`,
    );
  }
  const temporary = `${METERED_PATH}.${process.pid}`;
  writeFileSync(temporary, bytes);
  renameSync(temporary, METERED_PATH);
}
