/** The cases of the deployments benchmark, and the options that select some of them. */
export const CHOICES = {
  /** The open loops run first, because the closed loop leaves larger heaps behind. */
  loop: ["open", "reads", "closed"],
  topology: ["machine", "zones", "regions"],
  system: ["paxlock", "etcd", "zookeeper", "paxlock-deployed", "etcd-tls"],
  rate: ["20", "500", "2000"],
  /** These two select cases of the closed loop. */
  lock: ["simple", "queued", "Redisson"],
  workers: ["100", "500"],
} as const;

type Choice = keyof typeof CHOICES;
export type Topology = (typeof CHOICES.topology)[number];
export type SystemName = (typeof CHOICES.system)[number];

/** The time that each topology adds. */
export const DELAYS: Record<Topology, { readonly roundTripMs: number; readonly fsyncMs: number }> =
  {
    machine: { roundTripMs: 0, fsyncMs: 0 },
    zones: { roundTripMs: 2, fsyncMs: 1 },
    regions: { roundTripMs: 30, fsyncMs: 0 },
  };

export type Load = {
  /** `Lua` is the Redisson lock with scripts that Paxlock does not recognise. For `Redisson`, etcd takes its `Mutex`. */
  readonly lock: "simple" | "queued" | "Redisson" | "Lua";
  readonly at: "all" | "leader" | "followers";
  /** Gives each worker a connection. Otherwise, all requests to a server share one, or Redisson's pool. */
  readonly ownConnections?: boolean;
} & ({ readonly workers: number } | { readonly rate: number } | { readonly readRate: number });

export function closedLoad(lock: Load["lock"], workers = 100): Load {
  return { lock, at: "all", workers };
}

export interface Plan {
  readonly systems: readonly SystemName[];
  readonly stages: readonly { readonly topology: Topology; readonly loads: readonly Load[] }[];
  readonly seconds: number;
}

export const PLAN_OPTIONS = {
  loop: { type: "string", multiple: true },
  topology: { type: "string", multiple: true },
  system: { type: "string", multiple: true },
  rate: { type: "string", multiple: true },
  lock: { type: "string", multiple: true },
  workers: { type: "string", multiple: true },
  seconds: { type: "string" },
} as const;

type Values = { readonly [Name in Choice]?: readonly string[] | undefined } & {
  readonly seconds?: string | undefined;
  readonly short?: boolean | undefined;
};

/** An absent option selects all of its values. */
export function readPlan(values: Values): Plan {
  const selected = <Name extends Choice>(name: Name): (typeof CHOICES)[Name][number][] =>
    CHOICES[name].filter((value) => values[name]?.includes(value) ?? true);
  const hasRedisson = selected("system").includes("paxlock-deployed");
  const closed = selected("lock").flatMap((lock) =>
    selected("workers")
      .filter((workers) => lock !== "Redisson" || (hasRedisson && workers === "100"))
      .map((workers) => closedLoad(lock, Number(workers))),
  );
  const rates = selected("rate").map(Number);
  const open = rates.map((rate): Load => ({ lock: "simple", at: "all", rate }));
  const reads = rates.flatMap((readRate) =>
    (["leader", "followers"] as const).map((at): Load => ({ lock: "simple", at, readRate })),
  );
  const stages = selected("topology").map((topology) => ({
    topology,
    loads: selected("loop").flatMap(
      (loop) => ({ open, reads, closed: topology === "machine" ? closed : [] })[loop],
    ),
  }));
  return {
    systems: selected("system"),
    stages: stages.filter(({ loads }) => loads.length > 0),
    seconds: Number(values.seconds ?? (values.short ? 0.5 : 3)),
  };
}

/** Returns null if the options are valid. `isRun` is false if the benchmark was not named. */
export function planError(values: Values, isRun: boolean): string | null {
  const stray = isRun ? undefined : Object.keys(PLAN_OPTIONS).find((name) => name in values);
  if (stray !== undefined) return `--${stray} is an option of the deployments benchmark`;
  for (const name of Object.keys(CHOICES) as Choice[]) {
    const known: readonly string[] = CHOICES[name];
    const unknown = values[name]?.find((value) => !known.includes(value));
    if (unknown !== undefined) return `--${name} "${unknown}" is not one of ${known.join(", ")}`;
  }
  const { seconds, stages } = readPlan(values);
  if (!(seconds >= 0.5 && seconds <= 60)) return "--seconds must be 0.5 to 60";
  return stages.length === 0
    ? "the closed loop runs only with --topology machine, and the Redisson lock only with paxlock-deployed and 100 workers"
    : null;
}
