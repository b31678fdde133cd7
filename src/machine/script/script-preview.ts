/** Shows which writes a script would request, without executing them. */
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { EvalOperation, Operation } from "../operation.ts";
import { isWrite } from "../operations/table.ts";
import type {
  MachineCommands,
  ScriptEngine,
  ScriptHost,
  ScriptOutcome,
  ScriptRun,
} from "./port.ts";

export interface PreviewHost {
  readonly level: number;
  readonly wallMs: number;
  read(operation: Operation): Reply;
  /** Returns the reply that the script receives. By default, the write seems to succeed. */
  write(operation: Operation): Reply | undefined;
  spent?(steps: number): void;
  /** See `ScriptHost.draw`. */
  readonly draw?: (bound: number) => number;
}

export class ScriptPreview {
  readonly #engine: ScriptEngine;
  readonly #commands: MachineCommands;

  constructor(engine: ScriptEngine, commands: MachineCommands) {
    this.#engine = engine;
    this.#commands = commands;
  }

  /** Later reads do not show a write, so a real run may take another path. */
  run(script: EvalOperation & ScriptRun, host: PreviewHost): ScriptOutcome {
    const { level, wallMs, draw } = host;
    let { db } = script;
    const call: ScriptHost["call"] = (args) => {
      const command = this.#commands.parse(args, db, level, script.access);
      switch (command.kind) {
        case "reply":
          return command.reply;
        case "select":
          ({ db } = command);
          return OK;
        case "time":
          return [String(Math.floor(wallMs / 1000)), "0"];
        case "publish":
          return 0;
        case "operation": {
          const { operation, finish = (reply) => reply } = command;
          if (!isWrite(operation)) return finish(host.read(operation));
          const reply = host.write(operation);
          if (reply !== undefined) return finish(reply);
          return operation.kind === "set" && operation.answer === "status" ? OK : 1;
        }
      }
    };
    const spent = (steps: number): void => host.spent?.(steps);
    return this.#engine.run(script, { call, spent, ...(draw && { draw }) });
  }
}
