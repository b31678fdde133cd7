/** The rules for each part of Paxlock that guesses whether a key is a lock. Each returns the rules that a recording breaks. */
import type { Report } from "../../src/cli/assess/report.ts";
import { assessLog } from "../../src/cli/assess/report.ts";
import { selects } from "../../src/cli/import/selection.ts";
import { HASHES } from "../../src/server/hashes.ts";
import type { Part } from "./exceptions.ts";
import type { Recording, Step } from "./recording.ts";
import type { Admission, Outcome } from "./replay.ts";
import { replay, requestsOf } from "./replay.ts";

/** By rule, the evidence that it is broken. A rule that holds has null. */
export type Findings = Readonly<Record<string, string | null>>;

const unless = (holds: boolean, evidence: unknown): string | null =>
  holds ? null : JSON.stringify(evidence);
const none = (found: readonly unknown[]): string | null => unless(found.length === 0, found);

export function examine(recording: Recording): Record<Part, Findings> {
  const { isLock, steps, keys } = recording;
  const outcomes = replay(recording);
  const reports = [assess(linesOf(steps)), assess(withLoadedScripts(linesOf(steps)))];
  const selected = (key: string): boolean[] =>
    reports.map(({ imports }) => imports.some(({ match }) => selects(match, key)));
  if (isLock) {
    return {
      assess: assessedLock(steps, reports),
      import: { selected: none(keys.filter((key) => selected(key).includes(false))) },
      statistics: watchedLock(keys, outcomes),
      overload: admittedLock(outcomes),
      history: recordedLock(outcomes),
    };
  }
  const events = outcomes.flatMap((outcome) => outcome.events);
  const isSelected = (key: string): boolean =>
    selected(key).includes(true) || selects(["order:*"], key);
  return {
    assess: { absent: none(reports.flatMap(({ patterns }) => patterns.map((one) => one.pattern))) },
    import: { unselected: none(keys.filter(isSelected)) },
    statistics: { silent: none([...new Set(outcomes.flatMap(({ alerts }) => alerts))]) },
    overload: {
      unchanged: none(
        outcomes.flatMap(({ admissions }) => admissions.flatMap((one) => one.extended)),
      ),
    },
    history: {
      hidden: none(
        events.filter(
          (one) => !one.owner.startsWith("hmac:") || JSON.stringify(one).includes("s3cret"),
        ),
      ),
    },
  };
}

const linesOf = (steps: readonly Step[]): string[] => steps.flatMap(({ lines }) => lines);
const assess = (lines: readonly string[]): Report =>
  assessLog(Buffer.from(`${lines.join("\n")}\n`, "latin1"));

/** Returns the log of a Redis that had all scripts before the watch began, so that it shows only their SHA-1. */
function withLoadedScripts(lines: readonly string[]): string[] {
  const missed = new Set<string>();
  const loaded = new Set<string>();
  return lines.flatMap((line) => {
    const [command = "", first = "", second = ""] = requestsOf([line])[0]?.args ?? [];
    const name = command.toLowerCase();
    if (name === "evalsha" && !loaded.has(first)) missed.add(first);
    else if (name === "script") loaded.add(HASHES.sha1(second));
    else if (name !== "eval") return line;
    else {
      const sha = HASHES.sha1(first);
      loaded.add(sha);
      return missed.has(sha)
        ? line.replace(/"eval" "(?:[^"\\]|\\.)*"/i, `"EVALSHA" "${sha}"`)
        : line;
    }
    return [];
  });
}

function assessedLock(steps: readonly Step[], reports: readonly Report[]): Findings {
  const lateOf = ({ patterns }: Report): number =>
    patterns.reduce((sum, { late }) => sum + late, 0);
  const healthy = assess(linesOf(steps.filter(({ scene }) => scene === "healthy")));
  const all = [healthy, ...reports];
  const isListed = all.every(({ patterns }) => patterns.length > 0);
  const hasOverrun = steps.some(({ scene }) => scene === "overrun");
  const isLate = all.map((report) => lateOf(report) > 0);
  return {
    listed: unless(
      isListed,
      all.map(({ patterns, unsure }) => [patterns.map((one) => one.pattern), unsure]),
    ),
    overrun: unless(
      !isListed || isLate.join() === [false, hasOverrun, hasOverrun].join(),
      all.map(lateOf),
    ),
  };
}

function watchedLock(keys: readonly string[], outcomes: readonly Outcome[]): Findings {
  const healthy = outcomes.filter(({ scene }) => scene === "healthy");
  const counts = healthy.at(-1)?.rows.map(({ pattern, recent }) => ({ pattern, ...recent })) ?? [];
  const wrong = counts.filter(({ expired, broken, late }) => expired + broken + late > 0);
  const alerts = outcomes.at(-1)?.alerts ?? [];
  const crashAt = outcomes.findIndex(({ scene }) => scene === "crash");
  const early = outcomes.slice(0, crashAt + 1).flatMap((outcome) => outcome.alerts);
  return {
    healthy: none([
      ...wrong.map(({ pattern, expired, broken, late }) => ({ pattern, expired, broken, late })),
      ...early.filter((alert) => !alert.endsWith(" lease")),
    ]),
    named: unless(
      keys.some((key) => alerts.includes(`${key} stuck`)),
      alerts,
    ),
  };
}

function admittedLock(outcomes: readonly Outcome[]): Findings {
  const during = (verb: Step["verb"]): Admission[] =>
    outcomes.flatMap((one) => (one.scene === "healthy" && one.verb === verb ? one.admissions : []));
  const text = ({ args }: Admission): string => args.join(" ").slice(0, 150);
  // A scheduler also reads its schedule when it renews.
  const lockKeys = new Set(during("acquire").flatMap(({ keys }) => keys));
  const upkeep = [...during("renew"), ...during("release")].filter(({ keys }) =>
    keys.some((key) => lockKeys.has(key)),
  );
  const scripts = during("renew").filter(({ args }) => /^eval/i.test(args[0] ?? ""));
  const batches = scripts.filter(({ keys }) => new Set(keys.join().match(/order:\d+/g)).size > 1);
  return {
    admitted: none(upkeep.filter(({ isRefused }) => isRefused).map(text)),
    extended: unless(
      scripts.length === 0 || scripts.some(({ extended }) => extended.length > 0),
      scripts.map(text),
    ),
    divided: none(batches.filter(({ isDivisible }) => !isDivisible).map(text)),
  };
}

/** Each grant has its event, a refusal has none, and a healthy hold ends with a release. */
function recordedLock(outcomes: readonly Outcome[]): Findings {
  const grants = outcomes.filter(({ verb }) => verb === "acquire");
  const wrong = grants.filter(
    ({ hasSucceeded, events }) => hasSucceeded !== events.some(({ kind }) => kind === "granted"),
  );
  const holdOf = ({ key, token }: { key: string; token: string }): string => `${key} ${token}`;
  const events = outcomes.flatMap((one) => one.events);
  const released = new Set(events.filter(({ kind }) => kind === "released").map(holdOf));
  const unreleased = outcomes
    .flatMap((one) => (one.scene === "healthy" ? one.events : []))
    .filter((event) => event.kind === "granted" && !released.has(holdOf(event)));
  const storyOf = (hold: string): string =>
    `${hold}: ${events.flatMap((one) => (holdOf(one) === hold ? one.kind : [])).join()}`;
  return {
    granted: none(
      wrong.map(({ scene, hasSucceeded }) => `${scene} ${hasSucceeded ? "grant" : "refusal"}`),
    ),
    released: none(unreleased.map(holdOf).map(storyOf)),
  };
}
