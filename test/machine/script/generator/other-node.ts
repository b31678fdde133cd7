/** Runs programs in another Node.js process, each on a new engine whose WebAssembly code is never optimised. */
import type { ChildProcess } from "node:child_process";
import { fork } from "node:child_process";
import { fileURLToPath } from "node:url";
import { newEngine } from "../script-fixture.ts";
import type { Program } from "./programs.ts";
import type { Result } from "./run.ts";
import { runProgram } from "./run.ts";

const SELF = fileURLToPath(import.meta.url);

/** Two thirds of the default stack, so that a result that depends on the stack depth differs or throws. */
const FLAGS = ["--liftoff-only", "--stack-size=656", "--import", "tsx"];

export class OtherNode {
  readonly binary: string;
  readonly #child: ChildProcess;

  constructor(binary: string) {
    this.binary = binary;
    this.#child = fork(SELF, { execPath: binary, execArgv: FLAGS });
  }

  /** Call this for one program at a time. */
  run(program: Program): Promise<Result> {
    return new Promise((resolve, reject) => {
      const exited = (): void => reject(new Error(`${this.binary} has exited`));
      this.#child.once("exit", exited).once("message", (result) => {
        this.#child.off("exit", exited);
        resolve(result as Result);
      });
      this.#child.send(program);
    });
  }

  stop(): void {
    this.#child.kill();
  }
}

if (process.argv[1] === SELF) {
  process.on("message", (program: Program) => {
    void newEngine()
      .then((engine) => runProgram(engine, program))
      .catch((thrown): Result => ({ digest: "", reply: String(thrown), cpuMs: 0 }))
      .then((result) => process.send?.(result));
  });
}
