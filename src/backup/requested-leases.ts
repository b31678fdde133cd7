/** Finds the leases in log entries that a replica has not applied. Another replica may have granted them [R1]. */
import type { Millis } from "../base/ids.ts";
import { OPERATION_STEPS_MAX } from "../base/limits.ts";
import { requestedFieldTtl } from "../commands/data/hash-expiry-arguments.ts";
import type { Entry } from "../machine/entry.ts";
import type { Machine } from "../machine/machine.ts";
import type { EvalOperation, Operation } from "../machine/operation.ts";
import { isMembersValue } from "../paxos/members.ts";
import { decodeEntry } from "../wire/entry-codec.ts";

/** The steps that count for starting a script, in addition to its own. */
const START_STEPS = 1_000;

export class RequestedLeases {
  longestMs: Millis = 0;
  operations = 0;
  /** If true, a lease may be missing: not every script is previewed, and none sees the writes of earlier entries. */
  hasScripts = false;
  readonly #machine: Machine;
  /** The scripts that the entries have introduced, by SHA-1. */
  readonly #bodies = new Map<string, string>();
  /** A running node makes this check too, so all previews together may take only as long as one operation. */
  #stepsLeft = OPERATION_STEPS_MAX;

  /** `machine` has the state before the entries, and is only read. */
  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Takes the next value of the log. */
  add(value: Uint8Array): void {
    const entry = isMembersValue(value) ? null : decodeEntry(value);
    if (entry === null) return;
    this.operations += entry.operations.length;
    for (const operation of entry.operations) this.#visit(operation, entry);
  }

  #visit(operation: Operation, entry: Entry): void {
    if (operation.kind === "transaction") {
      for (const part of operation.operations) this.#visit(part, entry);
    } else if (operation.kind === "guard") this.#visit(operation.operation, entry);
    else if (operation.kind === "script-load") this.#bodies.set(operation.sha, operation.body);
    else if (operation.kind === "eval") this.#preview(operation, entry);
    else this.longestMs = Math.max(this.longestMs, leaseOf(operation, entry));
  }

  #preview(script: EvalOperation, entry: Entry): void {
    const machine = this.#machine;
    const { sha } = script;
    this.hasScripts = true;
    const body = script.body ?? this.#bodies.get(sha) ?? machine.inspect.scriptBody(sha);
    if (body === null || this.#stepsLeft < 0) return;
    this.#bodies.set(sha, body);
    this.#stepsLeft -= START_STEPS;
    try {
      machine.preview.run(
        { ...script, body },
        {
          level: Math.max(machine.level, entry.level),
          wallMs: entry.wallMs,
          read: (operation) => machine.read(operation, entry),
          write: (operation) => void this.#visit(operation, entry),
          spent: (steps) => {
            this.#stepsLeft -= steps;
          },
        },
      );
    } catch {
      // This may be the script that meets the bug. The writes that it has requested so far still count.
    }
  }
}

function leaseOf(operation: Operation, entry: Entry): Millis {
  if (operation.kind === "command") return requestedFieldTtl(operation.args, entry.wallMs);
  if ("ttlMs" in operation)
    return operation.ttlMs + ("delayMs" in operation ? operation.delayMs : 0);
  if (!("expireMode" in operation)) return 0;
  if (operation.expireMode === "at") return operation.expireMs - entry.wallMs;
  return operation.expireMode === "after" ? operation.expireMs : 0;
}
