/** Shifts the wall clock of a running program. File times and the monotonic clock stay real. */
import { execFileSync } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const SOURCE = fileURLToPath(new URL("shifted-clock.c", import.meta.url));

/** Returns the environment of a program whose clock follows `shiftFile`. Call {@link shiftClock} before it starts. */
export function fakeClock(shiftFile: string): Record<string, string> {
  const library = join(dirname(shiftFile), "shifted-clock.so");
  if (!existsSync(library))
    execFileSync("cc", ["-shared", "-fPIC", "-O", "-o", library, SOURCE, "-ldl"]);
  return { LD_PRELOAD: library, CLOCK_SHIFT_FILE: shiftFile };
}

export function shiftClock(shiftFile: string, seconds: number): void {
  // The program has mapped the file, so it must never be truncated.
  const flag = existsSync(shiftFile) ? "r+" : "w";
  writeFileSync(shiftFile, BigInt64Array.of(BigInt(seconds)), { flag });
}
