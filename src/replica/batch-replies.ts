/** Replies to the requests of a committed batch, slice by slice. */
import { present } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { PeerContext } from "../group/context.ts";
import type { Batch } from "./batch.ts";
import type { EntryEvents } from "./entry-events.ts";
import type { GroupState } from "./group-state.ts";
import type { LeaderReads } from "./leader-reads.ts";
import type { ReplicaHooks } from "./options.ts";

interface Parts {
  readonly reads: LeaderReads;
  readonly events: EntryEvents;
  readonly hooks: ReplicaHooks;
}

export class BatchReplies {
  readonly #group: GroupState;
  readonly #context: PeerContext;
  readonly #parts: Parts;
  /** Null unless this node proposed the entry that is being applied. */
  #batch: Batch | null = null;
  #nextWrite = 0;
  #nextOrigin = 0;
  #nextRead = 0;

  constructor(group: GroupState, context: PeerContext, parts: Parts) {
    this.#group = group;
    this.#context = context;
    this.#parts = parts;
  }

  begin(batch: Batch): void {
    if (!batch.claimReplies()) return;
    this.#batch = batch;
    this.#nextWrite = 0;
    this.#nextOrigin = 0;
    this.#nextRead = 0;
    this.#group.meter.countAll(batch.operations);
  }

  get isOpen(): boolean {
    return this.#batch !== null;
  }

  /** Sends the replies of the slice that was just applied at `index`. */
  send(replies: readonly Reply[], index: LogIndex): void {
    const batch = this.#batch;
    if (batch === null) return;
    const { reads, events, hooks } = this.#parts;
    const { alone, machine } = this.#group;
    const { operations, sinks, origins, names, abandoned } = batch;
    reads.confirmThrough(index);
    for (const reply of replies) {
      const position = this.#nextWrite;
      this.#nextWrite += 1;
      const sink = present(sinks[position], "each operation has a sink");
      const origin = origins[this.#nextOrigin];
      const forwarded = origin?.index === position;
      const operation = operations[position];
      // A resent write would look like a client that sends the same request to two nodes.
      if (!alone && operation !== undefined && names?.[position]?.isResent !== true) {
        hooks.writeApplied(operation, forwarded ? origin.node : this.#context.self, reply);
      }
      // EVALSHA inside MULTI looks the script up in the replica of the client's node.
      if (operation?.kind === "script-load" || operation?.kind === "script-flush") {
        events.awaitEverywhere();
      }
      if (forwarded) this.#nextOrigin += 1;
      else if (abandoned) continue;
      sink.resolve(reply);
    }
    if (batch.readSinks.length > 0) {
      reads.replyTo(batch, index, { from: this.#nextRead, to: machine.readsDone });
      this.#nextRead = machine.readsDone;
    }
    if (!machine.isMidEntry) this.#batch = null;
  }

  /** Ends the remaining requests, because a snapshot has replaced the rest of their entry. */
  forget(reply: Reply): void {
    const batch = this.#batch;
    if (batch === null) return;
    this.#batch = null;
    batch.forgetFrom({ write: this.#nextWrite, read: this.#nextRead }, reply);
  }
}
