/**
 * Remembers which scripts a group without a local replica has just run, so that EVALSHA need not send it the body. The
 * group may evict a script, so this knowledge lasts only as long as a local replica may lag: about a heartbeat.
 */
import type { GroupId } from "../base/ids.ts";
import { SCRIPTS_KNOWN_MAX } from "../base/limits.ts";

const VALID_TICKS = 3;

/** After this time, one call carries the body again, and its reply renews the knowledge before it expires. */
const RENEWED_TICKS = 1;

interface Run {
  readonly tick: number;
  isRenewing: boolean;
}

export class RemoteScripts {
  readonly #runs = new Map<string, Map<GroupId, Run>>();

  /** Returns false if this call must carry the body. */
  mayOmitBody(group: GroupId, sha: string, tick: number): boolean {
    const run = this.#runs.get(sha)?.get(group);
    if (run === undefined || tick - run.tick >= VALID_TICKS) return false;
    if (run.isRenewing || tick - run.tick < RENEWED_TICKS) return true;
    run.isRenewing = true;
    return false;
  }

  /** Call this when a call with the body has succeeded. */
  ran(group: GroupId, sha: string, tick: number): void {
    if (this.#runs.size > SCRIPTS_KNOWN_MAX) this.clear();
    const runs = this.#runs.get(sha) ?? new Map<GroupId, Run>();
    this.#runs.set(sha, runs.set(group, { tick, isRenewing: false }));
  }

  clear(): void {
    this.#runs.clear();
  }
}
