/** Predicts the work of a command from its size, and from the earlier commands of its kind. */
import type { Millis } from "../../base/ids.ts";
import { SCRIPTS_KNOWN_MAX } from "../../base/limits.ts";
import type { Flow } from "./flows.ts";
import type { MeasuredWork } from "./measured-work.ts";
import { CHEAP_MS, FIRST_RUN, SHARED_WINDOW_MS } from "./measured-work.ts";

/** The work of the simplest command. */
export const COMMAND_MS: Millis = 0.01;

/** The work of a heavy command until the flow has run one of its kind. It is just enough to count as long. */
const NEW_KIND_MS: Millis = SHARED_WINDOW_MS + CHEAP_MS;

/** After this many cheap new scripts in a row, the next one is expected to be like them, but not free. */
const TRUSTED_SCRIPTS = 8;

/** The sizes that take a millisecond. Every replica must also store a request. */
const BYTES_PER_MS = { request: 16 * 1024, reply: 64 * 1024 };

export interface Command {
  readonly flow: Flow;
  /** The tenant's database, or 0. */
  readonly db: number;
  /** Commands of one kind are expected to take similar work; see `workKind`. */
  readonly kind: string;
  /** True if the request does not show the work; see `isHeavy`. */
  readonly isHeavy: boolean;
  /** True for a script or transaction, which is also heavy. */
  readonly isScript: boolean;
  readonly bytes: number;
}

export class Estimates {
  readonly #measured: Pick<MeasuredWork, "of" | "has">;

  constructor(measured: Pick<MeasuredWork, "of" | "has">) {
    this.#measured = measured;
  }

  of(command: Command): Millis {
    const { db, kind, bytes, flow, isHeavy } = command;
    const knownMs = flow.estimates.get(kind);
    const ownMs = knownMs ?? (isHeavy ? this.#ofNewKind(command) : 0);
    const measuredMs = knownMs !== undefined && isPooled(command) ? 0 : this.#measured.of(db, kind);
    return COMMAND_MS + bytes / BYTES_PER_MS.request + Math.max(ownMs, measuredMs);
  }

  isMeasured({ db, kind }: Command): boolean {
    return this.#measured.has(db, kind);
  }

  isNew(command: Command): boolean {
    const { isHeavy, flow, kind } = command;
    return isHeavy && !flow.estimates.has(kind) && !this.isMeasured(command);
  }

  /** Records a finished command, and returns its work. */
  learn(
    started: {
      readonly command: Command;
      readonly estimateMs: Millis;
      readonly startedAtMs: Millis;
    },
    replyBytes: number,
    nowMs: Millis,
  ): Millis {
    const { command, estimateMs, startedAtMs } = started;
    const { flow, db, kind, isScript, bytes } = command;
    // A measurement is the flow's own only as far as its replies keep taking that long.
    const mostMs = isPooled(command) ? Math.min(nowMs - startedAtMs, 2 * estimateMs + 1) : Infinity;
    const ownMs = Math.min(this.#measured.of(db, kind), mostMs) + replyBytes / BYTES_PER_MS.reply;
    // An estimate falls gradually, because a peer's measurement can arrive after the reply.
    const nextMs = Math.max(ownMs, (flow.estimates.get(kind) ?? estimateMs) / 2);
    if (!flow.estimates.has(kind)) {
      if (flow.estimates.size >= SCRIPTS_KNOWN_MAX) flow.estimates.clear();
      if (isScript) {
        const isCheap = ownMs <= SHARED_WINDOW_MS && !this.#hasSurprised(command);
        const count = isCheap ? flow.newScripts.count + 1 : 0;
        const firstRunMs = this.#measured.of(db, FIRST_RUN);
        flow.newScripts = { count, atMs: nowMs, workMs: nextMs, firstRunMs };
      }
    }
    flow.estimates.set(kind, nextMs);
    return COMMAND_MS + bytes / BYTES_PER_MS.request + ownMs;
  }

  /** A flow that generates a new script for each call is trusted only while such scripts are cheap. */
  #ofNewKind(command: Command): Millis {
    if (!command.isScript) return NEW_KIND_MS;
    if (this.isMeasured(command)) return CHEAP_MS;
    const { count, workMs } = command.flow.newScripts;
    const isTrusted = count >= TRUSTED_SCRIPTS && !this.#hasSurprised(command);
    return isTrusted ? Math.max(workMs, CHEAP_MS) : NEW_KIND_MS;
  }

  /** True if a new script has been expensive on any node since the flow's last one finished here. */
  #hasSurprised({ db, flow }: Command): boolean {
    const firstRunMs = this.#measured.of(db, FIRST_RUN);
    return firstRunMs > 0 && firstRunMs !== flow.newScripts.firstRunMs;
  }
}

/** The users without a tenant share their measurements, in which only a script's SHA-1 tells their commands apart. */
function isPooled({ db, kind, isScript }: Command): boolean {
  return db === 0 && (!isScript || kind === "transaction");
}
