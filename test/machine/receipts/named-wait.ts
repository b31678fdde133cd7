/** A command of an agent's stream that may wait. Attempt N comes from node N. */
import type { CommandName, EndedStream } from "../../../src/base/identity/command-name.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Asker, LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import { streamSessionId } from "../../../src/machine/locks/stream-session.ts";
import type { OperationOf } from "../../../src/machine/operation.ts";
import { operationKeys } from "../../../src/machine/operations/table.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { asking } from "../locks/lock-rig.ts";
import { Rig } from "../machine-fixture.ts";
import { applyNamed, nameOf, streamId } from "./named.ts";

/** The lease and the timeout. */
export const LONG_MS = 100_000;

const NOW = new Rig().wallMs;

const POP = { type: "list", before: ["lmpop", "1"], after: ["left"] } as const;

type Build = (asker: Asker) => OperationOf<"lock-acquire" | "lock-acquire-all" | "element-pop">;

export class NamedWait {
  readonly name: CommandName;
  readonly #build: Build;

  /** Requests the lock `k`. Each owner has its own stream. */
  static lock(owner: string, more: Partial<LockAcquireOperation> = {}): NamedWait {
    const terms = { ttlMs: LONG_MS, waitMs: LONG_MS, ...more };
    return new NamedWait(owner, 10, (asker) => asking("k", owner, { ...terms, ...asker }));
  }

  static pop(stream: string, keys: readonly string[], offset = 10): NamedWait {
    const pop = { kind: "element-pop", db: 0, keys, pop: POP, waitMs: LONG_MS } as const;
    return new NamedWait(stream, offset, (asker) => ({ ...pop, asker }));
  }

  constructor(stream: string, offset: number, build: Build) {
    this.name = nameOf(offset, NOW, { stream: streamId(stream) });
    this.#build = build;
  }

  asker(node: number): Asker {
    const { user, stream, offset } = this.name;
    const request = 1_000_000 * stream.charCodeAt(0) + offset;
    return { session: streamSessionId(user, stream, HASHES), node, boot: 1, request, address: "" };
  }

  send(rig: Rig, attempt: number): Reply {
    const name = { ...this.name, isResent: attempt > 1, attempt };
    return applyNamed(rig, name, this.#build(this.asker(attempt)));
  }

  /** The agent reports that the connection has ended, after `attempt` copies. Returns the number of cancelled waits. */
  end(rig: Rig, attempt: number, more: Partial<EndedStream> = {}, isDryRun = false): Reply {
    const streams = [{ stream: this.name.stream, answered: 0, attempt: attempt + 1, ...more }];
    const expected = { version: rig.machine.inspect.ownership.facts.version };
    const operation = { kind: "streams-ended", streams, isDryRun } as const;
    return rig.apply({ kind: "guard", expected, operation });
  }

  undo(
    rig: Rig,
    attempt: number,
    graceMs = 0,
    more: Partial<OperationOf<"wait-undo">> = {},
  ): Reply {
    const { user, stream, offset } = this.name;
    const { node, boot, request } = this.asker(attempt);
    const sent = this.#build(this.asker(attempt));
    return rig.apply({
      ...{ kind: "wait-undo", db: 0, keys: operationKeys(sent), graceMs, isGivenUp: false },
      ...{ user, stream, offset, attempt, node, boot, request },
      ...(sent.kind === "element-pop" ? { owner: "", pop: POP } : { owner: sent.owner, pop: null }),
      ...more,
    });
  }
}
