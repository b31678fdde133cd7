/** Read-only views of a replica for code outside `replica/`. They copy nothing: each getter reads the current state. */
import type { Ballot, Millis, NodeId, Slot } from "../base/ids.ts";
import type { KeySlots } from "../base/key-slots.ts";
import type { ErrorReply } from "../base/reply.ts";
import type { Catalog } from "../group/catalog.ts";
import type { GroupCounts, GroupSummary } from "../group/summary.ts";
import type { GroupQueries } from "../group/queries.ts";
import { countFronts, findSuspects } from "../group/wait-suspects.ts";
import type { Machine } from "../machine/machine.ts";
import type { OwnershipFacts } from "../machine/moves/ownership.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import type { Member } from "../paxos/members.ts";

/** The replica behind the views. Installing a snapshot replaces its `machine`. */
interface Source {
  readonly machine: Machine;
  readonly paxos: PaxosGroup;
  readonly members: readonly Member[];
  readonly leader: NodeId;
  readonly leaderless: boolean;
  readonly diskRefusal: ErrorReply | null;
}

export class LocalSummary implements GroupSummary {
  readonly #source: Source;

  constructor(source: Source) {
    this.#source = source;
  }

  get leader(): NodeId {
    return this.#source.leader;
  }

  get leaderless(): boolean {
    return this.#source.leaderless;
  }

  get ballot(): Ballot {
    return this.#source.paxos.ballot;
  }

  get leaseMs(): Millis {
    return this.#source.paxos.leaseMs;
  }

  get members(): readonly Member[] {
    return this.#source.members;
  }

  get refusesWrites(): boolean {
    return this.#source.diskRefusal !== null;
  }

  get level(): number {
    return this.#source.machine.level;
  }

  get chosenSlot(): Slot {
    return this.#source.paxos.chosenSlot;
  }

  get appliedSlot(): Slot {
    return this.#source.machine.appliedSlot;
  }

  get nowMs(): Millis {
    return this.#source.machine.nowMs;
  }

  get lockVersion(): number {
    return this.#source.machine.lockVersion;
  }

  get slots(): KeySlots {
    return this.#source.machine.ownership.slots;
  }

  get ownership(): OwnershipFacts {
    return this.#source.machine.ownership.facts;
  }

  get stateBytes(): number {
    return this.#source.machine.stateBytes;
  }

  get entryBytesMax(): number {
    return this.#source.machine.entryBytesMax;
  }

  get waiterCount(): number {
    return this.#source.machine.waiterCount;
  }

  get deadlockLook(): number {
    return this.#source.machine.deadlockLook;
  }

  get expiredKeys(): number {
    return this.#source.machine.expiredKeys;
  }

  get keyspaceHits(): number {
    return this.#source.machine.keyspaceHits;
  }

  get keyspaceMisses(): number {
    return this.#source.machine.keyspaceMisses;
  }

  counts(db: number): GroupCounts {
    const { machine } = this.#source;
    const { deadlineSumMs, ...counts } = machine.counts(db);
    const averageMs =
      counts.withDeadline === 0 ? 0 : deadlineSumMs / counts.withDeadline - machine.nowMs;
    return { ...counts, averageTtlMs: Math.max(0, Math.floor(averageMs)) };
  }
}

export function localQueries(source: Source): GroupQueries {
  return {
    hasScript: (sha) => source.machine.hasScript(sha),
    scriptBody: (sha) => source.machine.scriptBody(sha),
    scriptShas: () => [...source.machine.scriptShas()],
    sessions: () => [...source.machine.sessionViews()],
    lockFronts: () => countFronts(source.machine),
    deadlockSuspects: (fronts) => findSuspects(source.machine, fronts),
    waitEdges: (count) => {
      const { machine } = source;
      return machine.read(
        { kind: "lock-edges", count, waiters: [] },
        { nowMs: machine.nowMs, wallMs: 0 },
      );
    },
    slotOfTicket: (ticket) => source.machine.slotOfTicket(ticket),
    rowsAfter: (db, cursor, count) => source.machine.rowsAfter(db, cursor, count),
    countKeys: (db, range) => source.machine.keysBySlot(db).countsIn(range),
    randomKey: (db, range, random) => source.machine.keysBySlot(db).keyIn(range, random),
  };
}

/** `first` returns the state machine of group 0. */
export function localCatalog(first: () => Machine): Catalog {
  return {
    user: (name) => first().user(name),
    userNames: () => first().userNames(),
    tenant: (name) => first().tenant(name),
    tenantNames: () => first().tenantNames(),
    get clusterMap() {
      return first().document("cluster-map");
    },
    get foundingGroups() {
      return first().ownership.foundingGroups;
    },
    get supportedLevel() {
      return first().featureLevel;
    },
    get defaultBytesMax() {
      return first().stateBytesMax;
    },
  };
}
