/** Parses and formats durations and sizes. */

export type DurationUnit = "seconds" | "milliseconds" | "microseconds";

const DAY_US = 86_400_000_000;

/** Months and years have their greatest length, so that a retention period never ends early. */
const TIME_UNITS = {
  us: { names: /^(us|[µμ]s|usecs?|microseconds?)$/i, us: 1 },
  ms: { names: /^(ms|msecs?|milliseconds?)$/i, us: 1_000 },
  s: { names: /^(s|secs?|seconds?)$/i, us: 1_000_000 },
  m: { names: /^(m|mins?|minutes?)$/i, us: 60_000_000 },
  h: { names: /^(h|hrs?|hours?)$/i, us: 3_600_000_000 },
  d: { names: /^(d|days?)$/i, us: DAY_US },
  w: { names: /^(w|wks?|weeks?)$/i, us: 7 * DAY_US },
  mo: { names: /^(mos?|mons?|months?)$/i, us: 31 * DAY_US },
  y: { names: /^(y|yrs?|years?)$/i, us: 366 * DAY_US },
} as const;

const UNIT_SUFFIX = { seconds: "s", milliseconds: "ms", microseconds: "us" } as const;

const TERM = /(\d+(?:\.\d+)?|\.\d+) ?([a-zµμ]+) ?/giy;

/** One number of a duration with its unit, such as the `30s` of `1m30s`. */
interface Term {
  readonly amount: string;
  readonly suffix: string;
  readonly unitUs: number;
}

/** Returns no terms if the text is not a sequence of numbers with known units. */
function termsOf(text: string): Term[] {
  const terms = [...text.matchAll(TERM)].map(([, amount = "", suffix = ""]) => {
    const unit = Object.values(TIME_UNITS).find(({ names }) => names.test(suffix));
    return { amount, suffix, unitUs: unit?.us ?? 0 };
  });
  return text.replace(TERM, "") === "" && terms.every(({ unitUs }) => unitUs > 0) ? terms : [];
}

/** Multiplies before it divides, because 1.1 * 3600 is not a whole number in floating point. */
function scaled(decimal: string, factor: number): number {
  const [whole = "", fraction = ""] = decimal.split(".");
  return (Number(whole + fraction) * factor) / 10 ** fraction.length;
}

/** Parses a duration into `unit`, which is also the unit of a plain number. Returns null for invalid input. */
export function parseDuration(text: string, unit: DurationUnit): number | null {
  if (/^(-1|\d+)$/.test(text)) return Number(text);
  const terms = termsOf(text);
  if (terms.length === 0) return null;
  const totalUs = terms.reduce((sum, { amount, unitUs }) => sum + scaled(amount, unitUs), 0);
  return totalUs / TIME_UNITS[UNIT_SUFFIX[unit]].us;
}

/** True if a duration has months or years, whose length varies. */
export function hasCalendarUnit(text: string): boolean {
  return termsOf(text).some(({ unitUs }) => unitUs > TIME_UNITS.w.us);
}

/** Returns a term such as `6M` that could mean months: it is under a day in minutes, and has no hours or seconds next to it. */
export function minutesOrMonths(text: string): Pick<Term, "amount" | "suffix"> | undefined {
  const terms = termsOf(text);
  const [term, other] = terms.filter(({ unitUs }) => unitUs < DAY_US);
  const isLone = term?.suffix.toLowerCase() === "m" && other === undefined;
  return isLone && scaled(term.amount, term.unitUs) < DAY_US ? term : undefined;
}

/** Explains why an invalid duration or size has no single meaning, as a clause such as ", because …". Can be empty. */
export function ambiguityOf(text: string): string {
  if (/\d,\d/.test(text)) return ", because a comma could mark decimals or thousands";
  if (/^\d+:\d/.test(text)) return ", because a colon could follow hours or minutes";
  return /^\d.*[a-z] ?\d+$/i.test(text) ? ", because its last number has no unit" : "";
}

/** Formats a duration, given in `unit`, in its shortest exact form. */
export function showDuration(amount: number, unit: DurationUnit = "milliseconds"): string {
  if (amount <= 0) return String(amount);
  const totalUs = amount * TIME_UNITS[UNIT_SUFFIX[unit]].us;
  const days = totalUs / DAY_US;
  if (days > 7 && Number.isInteger(days)) return `${days}d`;
  for (const suffix of ["h", "m", "s", "ms"] as const) {
    const { us } = TIME_UNITS[suffix];
    if (totalUs >= us && totalUs % us === 0) return `${totalUs / us}${suffix}`;
  }
  return `${amount}${UNIT_SUFFIX[unit]}`;
}

const SIZE_UNITS: ReadonlyMap<string, number> = new Map([
  ["", 1],
  ["b", 1],
  ["k", 1000],
  ["kb", 1024],
  ["m", 1000 ** 2],
  ["mb", 1024 ** 2],
  ["g", 1000 ** 3],
  ["gb", 1024 ** 3],
]);

/** Parses a size exactly as Redis does, for CONFIG SET. Returns bytes, or null for invalid input. */
export function parseSize(text: string): number | null {
  const parts = /^([0-9]+)([a-z]*)$/.exec(text.toLowerCase());
  const factor = SIZE_UNITS.get(parts?.[2] ?? "");
  return parts === null || factor === undefined ? null : Number(parts[1]) * factor;
}

/** Like {@link parseSize}, but also accepts `64Mi`, `64 MiB` and `1.5gb`. */
export function parseTypedSize(text: string): number | null {
  const [, amount, prefix = "", binary] = /^(\d+(?:\.\d+)?) ?([kmg])(ib?|b)?$/i.exec(text) ?? [];
  const factor = SIZE_UNITS.get(prefix.toLowerCase() + (binary === undefined ? "" : "b")) ?? 1;
  return amount === undefined ? parseSize(text) : Math.round(scaled(amount, factor));
}

/** Formats a size in its shortest exact form. */
export function showSize(bytes: number): string {
  for (const suffix of ["gb", "mb", "kb"]) {
    const factor = SIZE_UNITS.get(suffix) ?? 1;
    if (bytes >= factor && bytes % factor === 0) return `${bytes / factor}${suffix}`;
  }
  return String(bytes);
}
