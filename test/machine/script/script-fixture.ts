/** Runs scripts as a node does, with one engine, one group's state machine and the real command table. */
import { createHash } from "node:crypto";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { Machine } from "../../../src/machine/machine.ts";
import { createLuaEngine } from "../../../src/machine/script/engine.ts";
import type {
  MachineCommands,
  ScriptEngine,
  ScriptHost,
} from "../../../src/machine/script/port.ts";
import { loadLua } from "../../../src/node/load-lua.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { localEntry } from "../machine-fixture.ts";

/** Compiled once for all tests of a process. */
export const luaModule = loadLua();

/** Returns an engine with a fresh Lua virtual machine. */
export async function newEngine(redisVersion = "7.2.4"): Promise<ScriptEngine> {
  return createLuaEngine(await luaModule, { hashes: HASHES, redisVersion });
}

export function shaOf(body: string): string {
  return createHash("sha1").update(body, "latin1").digest("hex");
}

/** One call of a script, and what it runs with. */
export interface Call {
  readonly body: string;
  readonly keys?: readonly string[];
  readonly args?: readonly string[];
  readonly readOnly?: boolean;
}

/** The parts of a single-group node that scripts can observe. */
export class ScriptNode {
  readonly machine: Machine;
  #index = 0;
  nowMs = 1_000_000;

  constructor(scripts: ScriptEngine, commands: MachineCommands = machineCommands) {
    this.machine = new Machine({
      hashes: HASHES,
      scripts,
      commands,
    });
  }

  /** EVAL in an entry of its own. */
  eval({ body, keys = [], args = [], readOnly = false }: Call): Reply {
    this.#index += 1;
    const operation = {
      kind: "eval",
      db: 0,
      sha: shaOf(body),
      body,
      keys,
      args,
      readOnly,
    } as const;
    const entry = localEntry({
      nowMs: this.nowMs,
      wallMs: 1_700_000_000_123,
      operations: [operation],
    });
    return this.machine.apply(entry, this.#index)[0] ?? null;
  }
}

/** A host that records its calls. It replies from a list, and with nil once the list is empty. */
export class RecordingHost implements ScriptHost {
  readonly calls: string[][] = [];
  readonly #answers: Reply[];

  constructor(answers: readonly Reply[] = []) {
    this.#answers = [...answers];
  }

  call(args: readonly string[]): Reply {
    this.calls.push([...args]);
    return this.#answers.shift() ?? null;
  }
}

/** Runs a script on an engine against `host`. */
export function runScript(
  engine: ScriptEngine,
  { body, keys = [], args = [], readOnly = false }: Call,
  host: ScriptHost = new RecordingHost(),
): ReturnType<ScriptEngine["run"]> {
  return engine.run({ sha: shaOf(body), body, keys, args, readOnly }, host);
}
