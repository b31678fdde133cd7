/** Windows cannot fsync a directory, which a node needs, or signal a process group, which `paxlock exec` needs. */

/** Returns why `program` cannot run on this system, or null. */
export function platformProblem(program: string): string | null {
  if (process.platform !== "win32") return null;
  return `${program} does not run on Windows; use WSL (Windows Subsystem for Linux)`;
}
