/** The part of a node's report from which its peers learn its health. See `cluster/health/README.md`. */
import type { Millis } from "../base/ids.ts";

/** A node's measurements, by the cause that each one indicates. Higher is worse. */
export interface Vitals {
  /** The duration of a log commit. Infinity while writes fail. */
  readonly disk: Millis;
  /** The percentage of time in which the event loop was due but did not run. */
  readonly cpu: number;
  /** The round trip within which the node reaches a majority. */
  readonly link: Millis;
  /** How long the node has lacked committed entries. */
  readonly lag: Millis;
}

export interface HealthReport extends Vitals {
  /** Leadership must not return to a node on `probation`, which has just recovered, is replaying its log or is stopping. */
  readonly state: (typeof STATES)[number];
  /** The sender's boot counter and monotonic time. The receiver echoes them, so that the sender can time the link. */
  readonly boot: number;
  readonly sentMs: Millis;
  /** `boot` of the last report in the other direction, or 0. */
  readonly echoedBoot: number;
  /** `sentMs` of that report, plus the time since it arrived. */
  readonly echoedMs: Millis;
}

const STATES = ["healthy", "probation", "degraded"] as const;

/** In the order of the encoding. A later release may append fields. */
const NUMBERS = ["disk", "cpu", "link", "lag", "boot", "sentMs", "echoedBoot", "echoedMs"] as const;

export function encodeHealth(report: HealthReport): string {
  return [report.state, ...NUMBERS.map((name) => Math.round(report[name]))].join();
}

/** Returns null if the text is missing or malformed. */
export function parseHealth(text = ""): HealthReport | null {
  const [first, ...rest] = text.split(",");
  const state = STATES.find((each) => each === first);
  const numbers = NUMBERS.map((name, index) => [name, Number(rest[index])] as const);
  if (state === undefined || !numbers.every(([, value]) => value >= 0)) return null;
  return { state, ...(Object.fromEntries(numbers) as Omit<HealthReport, "state">) };
}
