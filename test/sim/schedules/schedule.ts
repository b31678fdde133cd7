/**
 * Runs one schedule: a few faults, each of which begins when the previous step is over.
 *
 * A step is over after a fixed time, or exactly when a leader proposes or commits a *rare* operation, such as the loss
 * of a node or a step of a slot move. Random faults almost never hit those moments.
 */
import type { Entry } from "../../../src/machine/entry.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { NotAlive } from "../simulation.ts";
import type { Fault } from "./faults.ts";
import { Stage } from "./stage.ts";

/** The length of a step in milliseconds, or a rare event such as "lock-node-lost is proposed". */
export type Moment = number | string;

export interface Step {
  readonly fault: Fault;
  readonly until: Moment;
  /** True if the previous fault lasts until this step is over. */
  readonly overlaps: boolean;
}

/** The clients of a scene. */
export interface Workload {
  /** Sends the requests that are in flight when the first fault begins. Returns how many the follower forwards. */
  provoke(): number;
  /** Lets the clients finish. */
  stop(): void;
  /** Returns what has not finished yet, or null. */
  unrest(): string | null;
  /** Throws a `Violation` if a client has relied on something that was not true. */
  judge(steps: readonly Step[]): void;
}

export interface Scene {
  readonly groups: number;
  readonly start: (stage: Stage) => Workload;
}

/** Longer than the session timeout plus the grace period. */
export const STEP_MS_MAX = 9_000;

const PREPARE_MS = 300;

/** How long the clients continue after the last fault, so that a wrong decision takes its effect. */
const AFTERMATH_MS = 2_500;

const FINISH_MS_MAX = 20_000;

const RARE_KINDS: ReadonlySet<Operation["kind"]> = new Set([
  ...(["lock-node-lost", "lock-session-end", "lock-session-attach"] as const),
  ...(["lock-withdraw", "wait-cancel", "wait-undo"] as const),
]);

function rareNames({ operations }: Entry): string[] {
  return operations
    .map((operation) => (operation.kind === "guard" ? operation.operation : operation))
    .flatMap((operation) => {
      if (operation.kind === "move-step") return [`the step "${operation.step.step}"`];
      return RARE_KINDS.has(operation.kind) ? [operation.kind] : [];
    });
}

export function describe(steps: readonly Step[]): string {
  const parts = steps.map(({ fault, until, overlaps }, index) => {
    const lead = index === 0 ? "" : overlaps ? "also " : "then ";
    return `${lead}${fault.name} ${typeof until === "number" ? `for ${until} ms` : `until ${until}`}`;
  });
  return parts.join(", ");
}

/** Returns the rare events of the last step, in order. Throws if a guarantee is violated. */
export function runSchedule(scene: Scene, steps: readonly Step[]): readonly string[] {
  const stage = new Stage(scene.groups);
  const workload = scene.start(stage);
  const { fleet } = stage;
  fleet.pass(PREPARE_MS);

  const run = new StepRunner(stage, steps);
  let unproposed = workload.provoke();
  stage.onEntry = ({ origins }, phase) => {
    if (phase !== "proposed") return;
    unproposed -= origins.filter(({ node }) => node === stage.node("follower").id).length;
    if (unproposed <= 0) run.advance();
  };
  const until = (limitMs: number, unrest: () => string | null): void => {
    const endMs = stage.nowMs + limitMs;
    for (let what = unrest(); what !== null; what = unrest()) {
      if (stage.nowMs > endMs) throw new NotAlive(what);
      fleet.pass(100);
    }
  };
  until((steps.length + 1) * STEP_MS_MAX, () => (run.isOver ? null : "a step does not end"));
  fleet.pass(AFTERMATH_MS);
  workload.stop();
  until(FINISH_MS_MAX, () => workload.unrest());
  workload.judge(steps);
  return [...run.seen];
}

class StepRunner {
  /** The rare events since the latest step began. */
  readonly seen = new Set<string>();
  isOver = false;
  readonly #stage: Stage;
  readonly #steps: Step[];
  readonly #ends: (() => void)[] = [];

  constructor(stage: Stage, steps: readonly Step[]) {
    this.#stage = stage;
    this.#steps = [...steps];
  }

  /** Ends the current step, and begins the next one. */
  advance(): void {
    const stage = this.#stage;
    const step = this.#steps.shift();
    stage.onEntry = () => undefined;
    if (step?.overlaps !== true) for (const end of this.#ends.splice(0)) end();
    if (step === undefined) {
      this.isOver = true;
      return;
    }
    this.seen.clear();
    const end = step.fault.begin(stage);
    if (end !== null) this.#ends.push(end);
    const { until } = step;
    if (typeof until === "number") stage.fleet.events.in(until * 1000, () => this.advance());
    stage.onEntry = (entry, phase) => {
      for (const name of rareNames(entry)) this.seen.add(`${name} is ${phase}`);
      if (typeof until === "string" && this.seen.has(until)) this.advance();
    };
  }
}
