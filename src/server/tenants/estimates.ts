/** Predicts the work of a command from its size, and from the earlier commands of its kind. */
import type { Millis } from "../../base/ids.ts";
import { SCRIPTS_KNOWN_MAX } from "../../base/limits.ts";
import type { Flow } from "./flows.ts";
import type { MeasuredWork } from "./measured-work.ts";
import { FIRST_RUN } from "./measured-work.ts";

/** The work of the simplest command. */
export const COMMAND_MS: Millis = 0.01;

/** The work of a heavy command until the flow has run one of its kind. The queue counts this as long. */
const NEW_KIND_MS: Millis = 12;

/** After this many new scripts in a row, the next one is expected to be like them. */
const TRUSTED_SCRIPTS = 8;

/** The sizes that take a millisecond. Every replica must also store a request. */
const BYTES_PER_MS = { request: 32 * 1024, reply: 64 * 1024 };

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
  readonly #measured: Pick<MeasuredWork, "of">;

  constructor(measured: Pick<MeasuredWork, "of">) {
    this.#measured = measured;
  }

  of(command: Command): Millis {
    const { db, kind, bytes, flow, isHeavy } = command;
    const measuredMs = this.#measured.of(db, kind);
    const ownMs = flow.estimates.get(kind) ?? (isHeavy ? this.#ofNewKind(command) : 0);
    return COMMAND_MS + bytes / BYTES_PER_MS.request + Math.max(ownMs, measuredMs);
  }

  isMeasured({ db, kind }: Command): boolean {
    return this.#measured.of(db, kind) > 0;
  }

  isNew(command: Command): boolean {
    return (
      command.isHeavy && !command.flow.estimates.has(command.kind) && !this.isMeasured(command)
    );
  }

  /** Records a finished command, and returns its work. */
  learn(
    started: {
      readonly command: Command;
      readonly estimateMs: Millis;
      readonly startedAtMs: Millis;
    },
    replyBytes: number,
  ): Millis {
    const { flow, db, kind, isScript, bytes } = started.command;
    const ownMs = this.#measured.of(db, kind) + replyBytes / BYTES_PER_MS.reply;
    // An estimate falls gradually, because a peer's measurement can arrive after the reply.
    const nextMs = Math.max(ownMs, (flow.estimates.get(kind) ?? started.estimateMs) / 2);
    if (!flow.estimates.has(kind)) {
      if (flow.estimates.size >= SCRIPTS_KNOWN_MAX) flow.estimates.clear();
      const count = flow.newScripts.count + 1;
      if (isScript) flow.newScripts = { count, atMs: started.startedAtMs, workMs: nextMs };
    }
    flow.estimates.set(kind, nextMs);
    return COMMAND_MS + bytes / BYTES_PER_MS.request + ownMs;
  }

  /** A flow that generates a new script for each call is trusted only while such scripts are cheap. */
  #ofNewKind(command: Command): Millis {
    if (!command.isScript) return NEW_KIND_MS;
    if (this.isMeasured(command)) return 0;
    const { count, workMs } = command.flow.newScripts;
    const isTrusted = count >= TRUSTED_SCRIPTS && this.#measured.of(command.db, FIRST_RUN) === 0;
    return isTrusted ? workMs : NEW_KIND_MS;
  }
}
