/** Loads the frozen machine when it is first needed. `.build/frozen/generate.ts` builds it. */
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { compileFunction } from "node:vm";
import { brotliDecompressSync } from "node:zlib";
import { errorMessage } from "../base/error-message.ts";
import type { GroupId } from "../base/ids.ts";
import type { FrozenMachine, NewFrozenMachine } from "../machine/frozen-machine.ts";
import { meteredLua } from "./load-lua.ts";
import { METERED_PATH, originalPath, RUNS_FROM_SOURCES, sha256 } from "./lua/files.ts";
import { type CompiledModule, wasm } from "./lua/wasm.ts";

const NAME = "machine-17.cjs";

export const FROZEN_PATH = fileURLToPath(
  new URL(`${RUNS_FROM_SOURCES ? "../../.build/frozen/" : ""}${NAME}.br`, import.meta.url),
);

/** Any other code could replay a log differently. Before either interpreter is replaced, ship a copy of the old one. */
const SHA_256 = {
  /** Of the uncompressed file. */
  source: "e51046760fee9886c3d398b888e52575096caeddc8342233a78ce8a720001cda",
  meteredLua: "88d3984764f8fcf90d49055b0a42a9872494dd95ffb6c67ccf3c5c3c7222cd50",
  originalLua: "cba969b97e8a319eba8996b5df488aed5cdd22a56f2de53b42598e474014e610",
};

/** The exports of `.build/frozen/entry.ts`. */
interface Bundle {
  newScripts(lua: (isMetered: boolean) => CompiledModule): object;
  FrozenMachine: new (group: GroupId, groups: number, scripts: object) => FrozenMachine;
}

let loaded: ((group: GroupId, groups: number) => FrozenMachine) | undefined;

/** `groups` is the number that the cluster was bootstrapped with. */
export function frozenMachines(groups: number): NewFrozenMachine {
  return (group) => (loaded ??= load())(group, groups);
}

/** Throws if the file is missing or damaged. */
export function frozenSource(path = FROZEN_PATH): Buffer {
  return readPinned(path, SHA_256.source, () => brotliDecompressSync(readFileSync(path)));
}

function load(): NonNullable<typeof loaded> {
  const module = { exports: {} as Bundle };
  compileFunction(frozenSource().toString(), ["module"], { filename: NAME }).call(null, module);
  const bundle = module.exports;
  const metered = new wasm.Module(readPinned(METERED_PATH, SHA_256.meteredLua, meteredLua));
  const original = new wasm.Module(
    readPinned(originalPath(), SHA_256.originalLua, (path) => readFileSync(path)),
  );
  // The groups share one script engine. It has large memories, so it must not outlive their migrations.
  let shared: WeakRef<object> | undefined;
  return (group, groups) => {
    const scripts =
      shared?.deref() ?? bundle.newScripts((isMetered) => (isMetered ? metered : original));
    shared = new WeakRef(scripts);
    return new bundle.FrozenMachine(group, groups, scripts);
  };
}

function readPinned<Bytes extends Uint8Array>(
  path: string,
  hash: string,
  read: (path: string) => Bytes,
): Bytes {
  try {
    const bytes = read(path);
    if (sha256(bytes) !== hash) throw new Error("its SHA-256 is not the pinned one");
    return bytes;
  } catch (cause) {
    throw new Error(
      `cannot read data of an earlier release, because ${path} is missing or damaged (${errorMessage(cause as Error)}); install Paxlock again`,
      { cause },
    );
  }
}
