/**
 * Records `--bootstrap restore` in group 0. Without the record, a node that lacks the option, or is restarted without
 * it, would grant the locks of the lost cluster with low tokens and no hold.
 */
import { isError } from "../base/reply.ts";
import { hasLeader } from "../group/group.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { FeatureLevels } from "./feature-levels.ts";

export class RestoreGate {
  readonly #context: NodeContext;
  readonly #levels: FeatureLevels;
  #isSent = false;

  constructor(context: NodeContext, levels: FeatureLevels) {
    this.#context = context;
    this.#levels = levels;
  }

  /** Call this periodically. */
  run(): void {
    const { options, boot } = this.#context;
    // The record cannot be undone, so adding the option to a node of a running cluster must not write it.
    if (this.#isSent || options.awaitsRestore !== true || boot !== 1) return;
    const group = this.#context.group(0);
    if (!hasLeader(group) || this.#levels.levelError("a restore", FEATURES.recovery) !== null)
      return;
    if (!this.#levels.raise([group], FEATURES.recovery)) return;
    this.#isSent = true;
    group.write(
      { kind: "recovery-step", id: "", step: { name: "await" } },
      { resolve: (reply) => void (this.#isSent = !isError(reply)) },
    );
  }
}
