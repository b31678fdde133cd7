/** Shows which writes a script would request, without executing them. */
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { EvalOperation, Operation } from "../operation.ts";
import { isWrite } from "../operations/table.ts";
import type { MachineCommands, ScriptEngine, ScriptHost } from "./port.ts";

export interface PreviewHost {
  readonly level: number;
  readonly wallMs: number;
  read(operation: Operation): Reply;
  write(operation: Operation): void;
  spent(steps: number): void;
}

export class ScriptPreview {
  readonly #engine: ScriptEngine;
  readonly #commands: MachineCommands;

  constructor(engine: ScriptEngine, commands: MachineCommands) {
    this.#engine = engine;
    this.#commands = commands;
  }

  /** Every write seems to succeed, but later reads do not show it, so a real run may take another path. */
  run(script: EvalOperation & { readonly body: string }, host: PreviewHost): void {
    const { level, wallMs } = host;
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
          host.write(operation);
          return operation.kind === "set" && operation.answer === "status" ? OK : 1;
        }
      }
    };
    this.#engine.run(script, { call, spent: (steps) => host.spent(steps) });
  }
}
