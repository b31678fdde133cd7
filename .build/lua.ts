/** Builds the metered Lua interpreter from the one in `wasmoon-lua5.1`. */
import { copyFileSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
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

/** Does nothing if the file is up to date. Several processes may call this at once. */
export async function buildLua(): Promise<void> {
  if (readMetered() !== null) return;
  const bytes = await meteredLua();
  if (!isPinned(bytes)) {
    throw new Error(
      `the metered Lua has the SHA-256 ${sha256(bytes)}, so it could replay logs differently`,
    );
  }
  mkdirSync(dirname(METERED_PATH), { recursive: true });
  copyFileSync(join(dirname(originalPath()), "../LICENSE"), `${METERED_PATH}.LICENSE`);
  const temporary = `${METERED_PATH}.${process.pid}`;
  writeFileSync(temporary, bytes);
  renameSync(temporary, METERED_PATH);
}
