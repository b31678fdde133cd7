/**
 * Sends the fences of one connection [S12], see `machine/receipts/fences.ts`. A command is *exposed* while it has no
 * receipt and may be repeated: a read or a refused write whose reply the agent may lack, or a read in flight.
 */
import type { CommandName } from "../base/identity/command-name.ts";
import { isValidName } from "../base/identity/command-name.ts";
import type { GroupId, WallMillis } from "../base/ids.ts";
import { findGroup } from "../group/group.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { guarded } from "../machine/moves/guard.ts";
import type { Operation, OperationOf } from "../machine/operation.ts";
import { databaseOf } from "../machine/operations/table.ts";
import { isMoved } from "../machine/replies/results.ts";
import type { ExposedCommand, RoutedRequest } from "./lane.ts";
import type { NodeContext } from "./node-context.ts";
import type { ReadName } from "./resends.ts";
import { NO_GROUP } from "./routes.ts";

/** The exposed commands of a stream in one group, since its last fence. */
interface Exposure {
  /** The latest of them. */
  name: CommandName;
  db: number;
  /** The offsets of the first and the last refused write, or 0. */
  refusedFrom: number;
  refusedThrough: number;
  /** The version of the routes by which the first of them belongs to the group. */
  readonly routes: number;
}

type Fence = OperationOf<"release-fence">;

/** True unless one group has always had all slots. */
export function hasSeveralGroups({ groups, routes }: NodeContext): boolean {
  return groups.length > 1 || routes.hasMoved;
}

export class ConnectionFences {
  readonly #context: NodeContext;
  readonly #onStored: () => void;
  readonly #exposures = new Map<GroupId, Exposure>();
  /** For each fence in flight, the number of the first request that must wait for it. */
  readonly #pending = new Set<{ readonly number: number }>();
  /** The stream's commands below this offset are in front of a fence. */
  #fencedOffset = 0;
  /** Without an agent: the stream ID under which the fences are stored, and the fences behind unanswered reads. */
  #ownId: string | null = null;
  readonly #ownFences: { readonly through: number; readonly stamp: WallMillis }[] = [];

  /** `onStored` is called when a fence for which releases wait has its reply. */
  constructor(context: NodeContext, onStored: () => void) {
    this.#context = context;
    this.#onStored = onStored;
  }

  get isActive(): boolean {
    return this.#exposures.size + this.#pending.size > 0;
  }

  /** The releases from this request number on must wait for a fence. */
  get firstWaiting(): number {
    let first = Infinity;
    for (const { number } of this.#pending) first = Math.min(first, number);
    return first;
  }

  /** Records a command of a stream. */
  expose(name: CommandName, { db, group, isRefused }: ExposedCommand): void {
    if (!isValidName(name)) return;
    let exposure = this.#exposures.get(group);
    if (exposure === undefined || exposure.name.offset <= name.releaseThrough) {
      const routes = this.#context.routes.version;
      exposure = { name, db, refusedFrom: 0, refusedThrough: 0, routes };
      this.#exposures.set(group, exposure);
    } else if (name.offset > exposure.name.offset) [exposure.name, exposure.db] = [name, db];
    if (!isRefused) return;
    exposure.refusedFrom = Math.min(exposure.refusedFrom || Infinity, name.offset);
    exposure.refusedThrough = Math.max(exposure.refusedThrough, name.offset);
  }

  /** Fences the recorded commands, unless the agent is known to have their replies. */
  fenceExposed(release: RoutedRequest): void {
    if (this.#exposures.size === 0) return;
    const delivered = release.context?.name?.releaseThrough ?? 0;
    const exposures = [...this.#exposures];
    this.#exposures.clear();
    for (const [group, { name, db, refusedFrom, refusedThrough, routes }] of exposures) {
      if (name.offset <= delivered) continue;
      const { user, stream, stamp, releaseAfter, releaseThrough } = name;
      // No command is shorter than two bytes.
      const offset = name.offset + 1;
      this.#fencedOffset = Math.max(this.#fencedOffset, offset);
      const fence: Fence = {
        kind: "release-fence",
        ...{ db, user, stream, offset, stamp, releaseAfter, releaseThrough },
        ...{ refusedFrom, refusedThrough },
      };
      this.#send(routes === this.#context.routes.version ? group : NO_GROUP, fence, release);
    }
  }

  /**
   * Fences the reads from number `oldest` through `last`, in the only group. They have no names, so each gets an even
   * offset, and the fence an odd one.
   */
  fenceUnnamed(oldest: number, last: RoutedRequest): void {
    while ((this.#ownFences[0]?.through ?? Infinity) < oldest) this.#ownFences.shift();
    const stamp = Math.floor(this.#context.stamps.nowMs());
    this.#ownFences.push({ through: last.number, stamp });
    this.#write(0, {
      kind: "release-fence",
      ...this.#ownName(2 * last.number + 1, stamp),
      ...{ db: databaseOf(last.operation), releaseAfter: 0, releaseThrough: 2 * oldest },
      ...{ refusedFrom: 0, refusedThrough: 0 },
    });
  }

  /** Returns the name under which a read must be repeated, or null if no fence is behind it. */
  nameOf({ number, context }: RoutedRequest): ReadName | null {
    const name = context?.name ?? null;
    if (name !== null) return name.offset < this.#fencedOffset ? name : null;
    const fence = this.#ownFences.find(({ through }) => through >= number);
    return fence === undefined ? null : this.#ownName(2 * number, fence.stamp);
  }

  #ownName(offset: number, stamp: WallMillis): ReadName {
    this.#ownId ??= this.#context.options.newSessionId();
    return { user: "", stream: this.#ownId, offset, stamp };
  }

  /** With {@link NO_GROUP}, or if the group's slots have changed, every group gets the fence. */
  #send(id: GroupId, fence: Fence, release: RoutedRequest): void {
    const { groups } = this.#context;
    // The release follows the fence in the log.
    if (!hasSeveralGroups(this.#context)) return this.#write(0, fence);
    const toAll = (): void => {
      for (const group of groups) this.#write(group.id, fence, release);
    };
    const group = id === NO_GROUP ? undefined : findGroup(groups, id);
    if (group === undefined) toAll();
    else
      this.#write(id, guarded(fence, { version: group.summary.ownership.version }), release, toAll);
  }

  /** `release` waits for the reply, whatever it is: a group that is unavailable must not keep a lock taken. */
  #write(id: GroupId, fence: Operation, release?: RoutedRequest, onMoved?: () => void): void {
    const group = this.#context.group(id);
    if (group.summary.level < FEATURES.releaseOrder) return;
    const pending = { number: release?.number ?? Infinity };
    if (release !== undefined) this.#pending.add(pending);
    group.write(fence, {
      resolve: (reply) => {
        if (isMoved(reply)) onMoved?.();
        if (this.#pending.delete(pending)) this.#onStored();
      },
    });
  }
}
