/** Runs a program to its end. */
import { ManagedProcess, type SpawnOptions } from "../test/support/managed-process.ts";

const PROGRAM_LIMIT_MS = 600_000;

/** Returns the standard output. Throws if the program fails. */
export async function outputOf(command: SpawnOptions): Promise<string> {
  const program = new ManagedProcess(command);
  const { code } = await program.waitForExit(PROGRAM_LIMIT_MS);
  if (code !== 0) throw new Error(program.describe());
  return program.stdout;
}
