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
  /** Run during the other tests, at the lowest priority while timed files remain. */
  readonly background: readonly TestFile[];
}

export const MODES = [
  "quick",
  "long",
  "all",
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
const isLong = ({ kind }: TestFile): boolean => kind === "long";
const isEndToEnd = (file: TestFile): boolean => !isUnit(file) && !isLong(file);
const isSmoke = ({ tags }: TestFile): boolean => tags.includes("smoke");
const isRelease = ({ tags }: TestFile): boolean => tags.includes("release");
const isQuick = (file: TestFile): boolean => isUnit(file) || isSmoke(file);
const isTidy = ({ name }: TestFile): boolean => name.startsWith(join("test", "tidy", sep));

export function planOf(mode: Mode, patterns: readonly string[]): Plan {
  const files = findTests(patterns, ["test", "long", "e2e"]);
  switch (mode) {
    case "quick":
      // Unit tests with I/O take longer than those of pure code, so they continue during the smoke files.
      return withChecks(files.filter(isQuick), (file) => !isPure(file));
    case "long":
      return byKind(files.filter((file) => !isQuick(file) && !isRelease(file)));
    case "all":
      // Like the long tests, tests of pure code only compute, so they can use the CPU time that timed files leave.
      return withChecks(
        files.filter((file) => !isRelease(file)),
        isPure,
      );
    case "release":
      return byKind(files.filter(isRelease));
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
    unit: files.filter(isUnit),
    endToEnd: files.filter(isEndToEnd),
    background: files.filter(isLong),
  };
}

function withChecks(
  files: readonly TestFile[],
  isBackground: (unitFile: TestFile) => boolean,
): Plan {
  const plan = byKind(files);
  const unit = plan.unit.filter((file) => !isBackground(file));
  const background = [...plan.unit.filter(isBackground), ...plan.background];
  return { ...plan, unit, background, checks: STATIC_CHECKS };
}

function inWorkers(unit: readonly TestFile[]): Plan {
  return { checks: [], needsBuild: false, unit, endToEnd: [], background: [] };
}
