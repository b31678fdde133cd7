/** Prints an error on standard error and sets the exit code, without exiting the process. */
export function complain(message: string, exitCode: number): void {
  process.stderr.write(`paxlock: ${message}\n`);
  process.exitCode = exitCode;
}
