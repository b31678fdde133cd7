/** Detects that this node limits the cluster's throughput, because it is saturated and has nearly all the clients. */
import type { Saturation } from "../../admin/status.ts";
import type { Millis } from "../../base/ids.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { CommandRates } from "./command-rates.ts";

const SAMPLE_MS: Millis = 1_000;

/** The load is averaged over this many samples, so that a short burst causes no warning. */
const WINDOW_SAMPLES = 5;

/** A saturated event loop still waits for the disk and the followers between batches. */
const SATURATED_PERCENT = 80;

/** A node with fewer commands per second is busy with other work, and its only client may be a health check. */
const COMMANDS_MIN = 100;

type Context = Pick<NodeContext, "self" | "activity"> & {
  readonly clock: Pick<NodeContext["clock"], "monotonicMs">;
  readonly options: Pick<NodeContext["options"], "busyMs">;
};

export class SaturationWatch {
  /** Null unless the node is saturated and has nearly all the clients. */
  current: Saturation | null = null;
  readonly #context: Context;
  readonly #samples: { readonly atMs: Millis; readonly busyMs: Millis }[] = [];
  #rates: CommandRates | null = null;

  constructor(context: Context) {
    this.#context = context;
  }

  tick(): void {
    const { self, clock, activity, options } = this.#context;
    if (options.busyMs === undefined) return;
    const nowMs = clock.monotonicMs();
    if (nowMs - (this.#samples.at(-1)?.atMs ?? -Infinity) < SAMPLE_MS) return;
    const busyPercent = this.#sample(nowMs, options.busyMs());
    this.current = null;
    if (busyPercent < SATURATED_PERCENT) {
      this.#rates = null;
      return;
    }
    this.#rates ??= new CommandRates();
    this.#rates.add(activity.ofMembers(), nowMs, WINDOW_SAMPLES * SAMPLE_MS);
    const dominant = this.#rates.dominantNode();
    if (dominant?.node === self && dominant.commandsPerSecond >= COMMANDS_MIN)
      this.current = { busyPercent, commandsPercent: dominant.commandsPercent };
  }

  /** Returns the utilisation of the event loop in percent, or 0 until the window is full. */
  #sample(atMs: Millis, busyMs: Millis): number {
    const isFull = this.#samples.push({ atMs, busyMs }) > WINDOW_SAMPLES;
    const first = isFull ? this.#samples.shift() : undefined;
    if (first === undefined) return 0;
    return Math.round((100 * (busyMs - first.busyMs)) / (atMs - first.atMs));
  }
}
