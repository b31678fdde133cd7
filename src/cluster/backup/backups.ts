/** Runs the steps of PAXOS.BACKUP. `Admin` forwards each step to the node that {@link Backups.nodeFor} names. */
import type { NodeId } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import { parseBackup } from "../../commands/paxos/paxos-backup.ts";
import * as errors from "../../group/error-replies.ts";
import { findGroup } from "../../group/group.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { FeatureLevels } from "../feature-levels.ts";
import type { AskNode } from "../split/survey.ts";
import { BeginBackup, OPEN_SNAPSHOT } from "./begin-backup.ts";
import { OpenSnapshots } from "./open-snapshots.ts";

export class Backups {
  readonly #context: NodeContext;
  readonly #levels: FeatureLevels;
  readonly #ask: AskNode;
  readonly #snapshots: OpenSnapshots;

  constructor(context: NodeContext, levels: FeatureLevels, ask: AskNode) {
    this.#levels = levels;
    this.#context = context;
    this.#ask = ask;
    this.#snapshots = new OpenSnapshots(context);
  }

  /** Returns 0 if the command needs a leader and none is known. */
  nodeFor(args: readonly string[]): NodeId {
    const { self, groups } = this.#context;
    if (args[0] === OPEN_SNAPSHOT) return findGroup(groups, Number(args[1]))?.summary.leader ?? 0;
    const request = parseBackup(args);
    return "node" in request ? request.node : self;
  }

  /** Always calls `done`, at the latest after a timeout of its own. */
  run(args: readonly string[], done: (reply: Reply) => void): void {
    if (args[0] === OPEN_SNAPSHOT) {
      this.#snapshots.open(Number(args[1]), done);
      return;
    }
    const request = parseBackup(args);
    if (request.kind === "begin") new BeginBackup(this.#context, this.#ask, done).start(request);
    else if (request.kind === "read") done(this.#snapshots.read(request.snapshot, request.block));
    else if (request.kind === "done") this.#record(request.wallMs, done);
    else if (request.kind === "error") done(request);
    else {
      this.#snapshots.close(request.snapshot);
      done(OK);
    }
  }

  tick(): void {
    this.#snapshots.expire();
  }

  #record(wallMs: number, done: (reply: Reply) => void): void {
    const group = this.#context.group(0);
    const error = this.#levels.levelError("recording a backup", FEATURES.backup);
    if (error !== null) done(error);
    else if (!this.#levels.raise([group], FEATURES.backup)) done(errors.RAISING_LEVEL);
    else group.write({ kind: "backup-done", wallMs }, { resolve: done });
  }
}
