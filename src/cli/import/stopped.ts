/** The error that ends an import. */
import { CommandFailed, EXIT } from "../output/complain.ts";

/** `importLocks` catches this error to tell the user how to unblock Redis. */
export class ImportStopped extends CommandFailed {}

export function throwIfInterrupted(signal: AbortSignal): void {
  if (signal.aborted) throw new ImportStopped("interrupted", EXIT.interrupted);
}
