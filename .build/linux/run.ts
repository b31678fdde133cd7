/** Runs the tools that build the packages. */
import { spawnSync } from "node:child_process";

/** Returns the output of a program, which must succeed. */
export function run(command: string, args: readonly string[], cwd?: string): string {
  const { error, status, stdout, stderr } = spawnSync(command, args, {
    cwd,
    encoding: "utf8",
    maxBuffer: Infinity,
  });
  if (error !== undefined)
    throw new Error(`cannot run ${command}; is it installed? (${error.message})`);
  if (status !== 0) throw new Error(`${command} ${args.join(" ")} failed\n${stdout}${stderr}`);
  return stdout;
}
