/** Read-only views of a replica for code outside `replica/`. They copy nothing: each getter reads the current state. */
import type { Ballot, Millis, NodeId, LogIndex } from "../base/ids.ts";
import type { KeySlots } from "../base/slots/key-slots.ts";
import { EMPTY_ROSTER } from "../base/identity/roster.ts";
import type { Catalog } from "../group/catalog.ts";
import type { GroupCounts, GroupSummary } from "../group/summary.ts";
import type { GroupQueries } from "../group/queries.ts";
import type { LevelPin } from "../group/level-pin.ts";
import { countFronts, findSuspects } from "../group/wait-suspects.ts";
import type { Machine } from "../machine/machine.ts";
import { decodeDirectories } from "../machine/cluster/member-directories.ts";
import type { OwnershipFacts } from "../machine/moves/ownership.ts";
import { decodeRestoreState } from "../machine/restore/restore-state.ts";
import { lastAssignedId } from "../machine/cluster/node-ids.ts";
import type { Member } from "../paxos/members.ts";
import type { GroupState } from "./group-state.ts";
import { sampleStored } from "./load-meter.ts";

export class LocalSummary implements GroupSummary {
  readonly #group: GroupState;

  constructor(group: GroupState) {
    this.#group = group;
  }

  get leader(): NodeId {
    return this.#group.leader;
  }

  get leaderless(): boolean {
    return this.#group.leaderless;
  }

  get ballot(): Ballot {
    return this.#group.paxos.ballot;
  }

  get leaseMs(): Millis {
    return this.#group.paxos.leaseMs;
  }

  get members(): readonly Member[] {
    return this.#group.members;
  }

  get clusterNodes(): readonly NodeId[] {
    return this.#group.machine.inspect.clusterNodes.nodes;
  }

  get refusesWrites(): boolean {
    return this.#group.diskRefusal !== null;
  }

  get level(): number {
    return this.#group.machine.level;
  }

  get chosenIndex(): LogIndex {
    return this.#group.paxos.chosenIndex;
  }

  get appliedIndex(): LogIndex {
    return this.#group.machine.finishedIndex;
  }

  get isMidEntry(): boolean {
    return this.#group.machine.isMidEntry;
  }

  get nowMs(): Millis {
    return this.#group.machine.nowMs;
  }

  get lockVersion(): number {
    const { inspect, isMidEntry } = this.#group.machine;
    return isMidEntry ? inspect.lockVersion - 1 : inspect.lockVersion;
  }

  get slots(): KeySlots {
    return this.#group.machine.inspect.ownership.slots;
  }

  get ownership(): OwnershipFacts {
    return this.#group.machine.inspect.ownership.facts;
  }

  get stateBytes(): number {
    return this.#group.machine.inspect.stateBytes;
  }

  get entryBytesMax(): number {
    return this.#group.machine.inspect.entryBytesMax;
  }

  get waiterCount(): number {
    return this.#group.machine.inspect.waiterCount;
  }

  get deadlockLook(): number {
    return this.#group.machine.inspect.deadlockLook;
  }

  get expiredKeys(): number {
    return this.#group.machine.inspect.expiredKeys;
  }

  get keyspaceHits(): number {
    return this.#group.machine.inspect.keyspaceHits;
  }

  get keyspaceMisses(): number {
    return this.#group.machine.inspect.keyspaceMisses;
  }

  counts(db: number): GroupCounts {
    const { machine } = this.#group;
    const { keys, withDeadline, deadlineSumMs, bytes, waiters } = machine.inspect.counts(db);
    const averageMs = withDeadline === 0 ? 0 : deadlineSumMs / withDeadline - machine.nowMs;
    return { keys, withDeadline, bytes, waiters, averageTtlMs: Math.max(0, Math.floor(averageMs)) };
  }
}

export function localQueries(group: GroupState): GroupQueries {
  return {
    hasScript: (sha) => group.machine.inspect.hasScript(sha),
    scriptBody: (sha) => group.machine.inspect.scriptBody(sha),
    scriptShas: () => [...group.machine.inspect.scriptShas()],
    sessions: (node) =>
      group.machine.inspect.sessionViews().filter((view) => node === 0 || view.node === node),
    lockFronts: () => countFronts(group.machine.inspect),
    deadlockSuspects: (fronts) => findSuspects(group.machine.inspect, fronts),
    waitEdges: (count) => {
      const { machine } = group;
      return machine.read(
        { kind: "lock-edges", count, waiters: [] },
        { nowMs: machine.nowMs, wallMs: 0 },
      );
    },
    slotOfTicket: (ticket) => group.machine.inspect.slotOfTicket(ticket),
    rowsAfter: (db, cursor, count) => group.machine.inspect.rowsAfter(db, cursor, count),
    countKeys: (db, ranges) => {
      const counts = ranges.map((range) => group.machine.inspect.keysBySlot(db).countsIn(range));
      return {
        keys: counts.reduce((sum, { keys }) => sum + keys, 0),
        withDeadline: counts.reduce((sum, { withDeadline }) => sum + withDeadline, 0),
      };
    },
    randomKey: (db, ranges, random) => {
      const keys = group.machine.inspect.keysBySlot(db);
      const used = ranges.filter((range) => keys.countsIn(range).keys > 0);
      const range = used[random % used.length];
      return range === undefined ? null : keys.keyIn(range, Math.floor(random / used.length));
    },
    load: (windowMs) => {
      if (!group.leads) return null;
      const stored = sampleStored(group.machine.inspect);
      return { ...group.meter.report(group.paxos.ballot, windowMs), stored };
    },
  };
}

/** `first` returns the state machine of group 0. */
export function localCatalog(first: () => Machine, pin: () => LevelPin): Catalog {
  let decoded = { directories: "", restoreState: "", roster: EMPTY_ROSTER };
  return {
    user: (name) => first().inspect.user(name),
    userNames: () => first().inspect.userNames(),
    tenant: (name) => first().inspect.tenant(name),
    tenantNames: () => first().inspect.tenantNames(),
    get clusterMap() {
      return first().inspect.document("cluster-map");
    },
    get historyOptions() {
      return first().inspect.document("history-options");
    },
    get historySecrets() {
      return first().inspect.document("history-secrets");
    },
    get lastBackupMs() {
      return Number(first().inspect.document("last-backup"));
    },
    get reservedNodeId() {
      return lastAssignedId(first().inspect.document("node-ids"));
    },
    get counterMark() {
      return first().inspect.document("counter-mark");
    },
    get roster() {
      const directories = first().inspect.document("member-directories");
      const restoreState = first().inspect.document("recovery");
      if (directories !== decoded.directories || restoreState !== decoded.restoreState) {
        const { replaces } = decodeRestoreState(restoreState);
        const roster = { directories: decodeDirectories(directories), replaces };
        decoded = { directories, restoreState, roster };
      }
      return decoded.roster;
    },
    get replaces() {
      return first().inspect.restoreState.replaces;
    },
    get scriptGeneration() {
      return first().inspect.scriptGeneration;
    },
    get foundingGroups() {
      return first().inspect.ownership.foundingGroups;
    },
    get supportedLevel() {
      return pin().limit(first().featureLevel);
    },
    get heldLevel() {
      return first().inspect.heldLevel;
    },
    get releaseLevel() {
      return first().featureLevel;
    },
    get defaultBytesMax() {
      return first().inspect.stateBytesMax;
    },
  };
}
