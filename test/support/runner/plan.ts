/** Selects the checks and test files of each mode of the runner. */
import { join, sep } from "node:path";
import { findTests, isFile, isPure, type TestFile } from "./test-files.ts";

/** `lint` includes the formatting. */
const STATIC_CHECKS = ["lint", "typecheck"] as const;

export interface Plan {
  readonly checks: readonly (typeof STATIC_CHECKS)[number][];
  readonly needsBuild: boolean;
  /** Run before the end-to-end files, in shared worker processes. */
  readonly unit: readonly TestFile[];
  readonly endToEnd: readonly TestFile[];
  /** Run in shared worker processes too, but during the end-to-end files. */
  readonly background: readonly TestFile[];
}

export const MODES = [
  "quick",
  "long",
  "release",
  "verify",
  ...STATIC_CHECKS,
  "unit",
  "smoke",
  "e2e",
  "clients",
] as const;
export type Mode = (typeof MODES)[number];

const isUnit = ({ kind }: TestFile): boolean => kind === "test";
const isLong = ({ kind, tags }: TestFile): boolean =>
  kind === "long" || (kind === "test" && tags.includes("slow"));
const isFastUnit = (file: TestFile): boolean => isUnit(file) && !isLong(file);
const isEndToEnd = (file: TestFile): boolean => !isUnit(file) && !isLong(file);
const isSmoke = ({ tags }: TestFile): boolean => tags.includes("smoke");
const isRelease = ({ tags }: TestFile): boolean => tags.includes("release");
const isQuick = (file: TestFile): boolean => isFastUnit(file) || isSmoke(file);
const isTidy = ({ name }: TestFile): boolean => name.startsWith(join("test", "tidy", sep));

export function planOf(mode: Mode, patterns: readonly string[]): Plan {
  const files = findTests(patterns, ["test", "long", "e2e"]);
  switch (mode) {
    case "quick": {
      const plan = byKind(files.filter(isQuick));
      // Unit tests with I/O take longer than those of pure code, so they continue during the smoke files.
      const background = plan.unit.filter((file) => !isPure(file));
      return { ...plan, unit: plan.unit.filter(isPure), background, checks: STATIC_CHECKS };
    }
    case "long":
      return byKind(files.filter((file) => !isQuick(file) && !isRelease(file)));
    case "release": {
      // The planted bugs use every core, so they must end before any end-to-end file starts.
      const plan = byKind(files.filter(isRelease));
      return { ...plan, unit: plan.background, background: [] };
    }
    case "verify":
      return { ...inWorkers(files.filter(isUnit).filter(isTidy)), checks: STATIC_CHECKS };
    case "lint":
    case "typecheck":
      return { ...inWorkers([]), checks: [mode] };
    case "unit":
      return inWorkers(
        files.filter((file) =>
          patterns.length > 0 ? file.kind !== "e2e" : isUnit(file) && !isTidy(file),
        ),
      );
    case "smoke":
      return byKind(files.filter(isSmoke));
    case "e2e":
      return byKind(files.filter(isEndToEnd));
    case "clients": {
      // Match whole names, because `c` is a part of every path.
      const named = patterns.map((part) => (isFile(part) ? part : `${sep}${part}.clients.ts`));
      return byKind(findTests(named, ["clients"]));
    }
  }
}

function byKind(files: readonly TestFile[]): Plan {
  return {
    checks: [],
    needsBuild: true,
    unit: files.filter(isFastUnit),
    endToEnd: files.filter(isEndToEnd),
    background: files.filter(isLong),
  };
}

function inWorkers(unit: readonly TestFile[]): Plan {
  return { checks: [], needsBuild: false, unit, endToEnd: [], background: [] };
}
