/** Stores a replica's mismatches and its quarantine in the data directory, as one JSON file per affected group [Q3]. */
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { GroupId } from "../base/ids.ts";
import type { Divergence, DivergenceStore } from "../group/agreement.ts";
import { syncFolder } from "../storage/rewrite.ts";
import type { Logger } from "./log.ts";

export function divergenceFiles(directory: string, log: Logger): DivergenceStore {
  const pathOf = (group: GroupId): string => join(directory, `diverged-${group}.json`);
  let isFailing = false;
  return {
    load(group) {
      const path = pathOf(group);
      if (!existsSync(path)) return undefined;
      try {
        return parse(readFileSync(path, "utf8"));
      } catch (thrown) {
        log.error({ err: thrown, path }, "cannot read the file, so its replica is quarantined");
        return { isQuarantined: true, mismatches: [] };
      }
    },
    save(group, divergence) {
      const path = pathOf(group);
      try {
        if (divergence.isQuarantined || divergence.mismatches.length > 0) {
          const text = `${JSON.stringify(divergence)}\n`;
          writeFileSync(`${path}.new`, text, { mode: 0o600, flush: true });
          renameSync(`${path}.new`, path);
        } else rmSync(path, { force: true });
        syncFolder(directory);
        isFailing = false;
      } catch (thrown) {
        if (!isFailing)
          log.error({ err: thrown, path }, "cannot store a replica mismatch; retrying");
        isFailing = true;
      }
      return !isFailing;
    },
  };
}

function parse(text: string): Divergence {
  const { isQuarantined, mismatches } = JSON.parse(text) as Divergence;
  const numbers = mismatches.flatMap(({ node, index, lastToken }) => [node, index, lastToken]);
  if (typeof isQuarantined !== "boolean" || !numbers.every(Number.isSafeInteger)) {
    throw new Error("a field is missing");
  }
  return { isQuarantined, mismatches };
}
