/** The error that ends an import. */
import { EXIT } from "../output/complain.ts";

export class ImportStopped extends Error {
  readonly exitCode: number;

  constructor(message: string, exitCode: number = EXIT.failed) {
    super(message);
    this.exitCode = exitCode;
  }
}

export function throwIfInterrupted(signal: AbortSignal): void {
  if (signal.aborted) throw new ImportStopped("interrupted", EXIT.interrupted);
}
