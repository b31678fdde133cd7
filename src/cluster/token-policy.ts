/** Raises a group's fencing tokens above those that a diverged replica may have issued as its leader [Q4]. */
import { FLOOR_MAX } from "../machine/restore/fields.ts";
import type { NodeContext } from "../router/node-context.ts";
import { WriteGuard } from "./write-guard.ts";

const COUNTERS = 2 ** 48;

export class TokenPolicy {
  readonly #context: NodeContext;
  readonly #guard = new WriteGuard();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Followers write too, because the leader may never have received the diverged replica's last report. */
  run(): void {
    for (const group of this.#context.groups) {
      if (group.hosted === null) continue;
      const { isEnforced, isSuspended, mismatches } = group.hosted.agreement;
      if (!isEnforced || isSuspended || mismatches.length === 0) continue;
      const token = Math.max(...mismatches.map(({ lastToken }) => lastToken));
      const epoch = Math.floor(token / COUNTERS);
      // A corrupted counter must not use up the tokens of the healthy replicas.
      const counter = Math.min(token % COUNTERS, FLOOR_MAX.tokenCounter);
      if (epoch * COUNTERS + counter <= group.hosted.lastToken) continue;
      this.#guard.writeIfIdle(group, { kind: "raise-tokens", epoch, counter });
    }
  }
}
