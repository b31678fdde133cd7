/** The programs and privileges that a suite can require of the machine. */
import { spawnSync } from "node:child_process";
import { missingPrograms, type Program } from "./programs.ts";

/** `namespaces` means root, or a system that allows user namespaces. */
export type Need = Program | "root" | "namespaces";

/** Returns a message for each need that this machine does not meet. */
export function unmetNeeds(needs: readonly Need[]): string[] {
  const isRoot = process.getuid?.() === 0;
  return needs.flatMap((need) => {
    if (need === "root") return isRoot ? [] : ["the tests do not run as root"];
    if (need !== "namespaces") return missingPrograms([need]);
    const args = [...(isRoot ? [] : ["--map-root-user"]), "--net", "--mount", "true"];
    return spawnSync("unshare", args).status === 0 ? [] : ["unshare cannot create namespaces"];
  });
}
