/** Locates the metered Lua interpreter, and the original from which it is built. */
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

/** Fuel decides where a script ends, so another build needs a new feature level, and old logs need this one. */
const METERED_SHA_256 = "88d3984764f8fcf90d49055b0a42a9872494dd95ffb6c67ccf3c5c3c7222cd50";

export const RUNS_FROM_SOURCES = import.meta.url.endsWith(".ts");

export const METERED_PATH = fileURLToPath(
  new URL(RUNS_FROM_SOURCES ? "../../../dist/cli/lua.wasm" : "lua.wasm", import.meta.url),
);

export function originalPath(): string {
  return join(dirname(createRequire(import.meta.url).resolve("wasmoon-lua5.1")), "liblua5.1.wasm");
}

export function sha256(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

export function isPinned(bytes: Uint8Array): boolean {
  return sha256(bytes) === METERED_SHA_256;
}

/** Returns null if the file is missing or is not the pinned build. */
export function readMetered(): Uint8Array | null {
  const bytes = existsSync(METERED_PATH) ? readFileSync(METERED_PATH) : null;
  return bytes !== null && isPinned(bytes) ? bytes : null;
}
