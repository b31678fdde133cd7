/** Decides whether a node in the handshake is accepted. A member is accepted only once its boot is on disk. */
import type { NodeId } from "../base/ids.ts";
import type { Lineage } from "../base/lineage.ts";
import { Rivals } from "./copy-check.ts";
import type { Check } from "./dialing.ts";
import type { Acquaintance, Identity, Refusal } from "./handshake.ts";
import { refusalOf, splitRoleOf } from "./handshake.ts";
import type { Peer } from "./peer.ts";
import { refuseNewcomer } from "./probe.ts";
import type { TransportTiming } from "./timing.ts";

/** Identifies one boot of a node on one data directory. */
export type FolderStart = Pick<Identity, "incarnation" | "boot" | "session">;

/** Stores durably the boot in which each other node was last seen. */
export interface Acquaintances {
  /** Returns the stored boot, which may not be durable yet. */
  get(node: NodeId): FolderStart | undefined;
  /** Replaces the stored boot. The node is accepted when `done` receives null. */
  remember(node: NodeId, start: FolderStart, done: (failure: Error | null) => void): void;
}

/** The transport's current state. */
interface AdmissionHost {
  readonly acquaintances: Acquaintances;
  readonly peers: ReadonlyMap<NodeId, Peer>;
  readonly removed: ReadonlySet<NodeId>;
  self(): Identity;
  lineage(): Lineage | null;
  levelInUse(): number;
}

/** A boot that is being written to disk, and the callbacks that wait for it. */
interface Remembering {
  readonly start: FolderStart;
  readonly waiters: ((failure: string | null) => void)[];
}

export class Admission {
  readonly #host: AdmissionHost;
  readonly #rivals: Rivals;
  readonly #remembering = new Map<NodeId, Remembering>();
  /** Nodes whose boot could not be written, so the result of {@link Acquaintances.get} may not be durable. */
  readonly #unwritten = new Set<NodeId>();
  /** The handshakes that wait until this node has checked that it is not a copy. Null at any other time. */
  #held: (() => void)[] | null = null;

  constructor(host: AdmissionHost, timing: TransportTiming) {
    this.#host = host;
    this.#rivals = new Rivals(timing);
  }

  get isPaused(): boolean {
    return this.#held !== null;
  }

  /** Until {@link resume}, handshakes that could end in a link wait. */
  pause(): void {
    this.#held = [];
  }

  resume(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const resume of held) resume();
  }

  readonly check: Check = (other, { expected, called }, done) => {
    const refusal = this.#refusalOf(other, { expected, called }, this.#acquaintance(other.node));
    if (refusal !== null || this.eitherIsEmpty(other)) {
      done(refusal);
      return;
    }
    if (this.#held !== null) {
      this.#held.push(() => this.check(other, { expected, called }, done));
      return;
    }
    // A node that is not a member yet may still come back with another data directory, so this one is not recorded.
    const address = this.#host.peers.get(other.node)?.address ?? null;
    if (address === null && this.#host.acquaintances.get(other.node) === undefined) {
      done(null);
      return;
    }
    this.remember(other, (failure) => {
      if (failure === null) {
        done(null);
        return;
      }
      const reason =
        `node ${this.#host.self().node} cannot record the data directory id of node ${other.node} ` +
        `(${failure}); free space or repair the disk of node ${this.#host.self().node}`;
      done({ code: "storage", reason });
    });
  };

  #refusalOf(other: Identity, call: Parameters<Check>[1], known: Acquaintance): Refusal | null {
    const self = this.#host.self();
    // This node has probed an address of its own.
    if (other.session === self.session && call.expected === call.called) return null;
    return (
      refusalOf(self, other, { ...call, known, levelInUse: this.#host.levelInUse() }) ??
      this.#rivals.refusalOf(self.node, other, this.#host.peers.get(other.node)?.link ?? null)
    );
  }

  /** The check for a probe of `node`, in which this node presents itself as `self`. It records nothing. */
  probeCheck(self: Identity, node: NodeId): Check {
    return (other, call, checked) => {
      const known = { ...this.#acquaintance(other.node), member: true, removed: false };
      const isNew =
        node !== self.node &&
        !this.hasMet(node) &&
        this.#host.peers.get(node)?.link?.isOpen !== true;
      checked(this.#refusalOf(other, call, known) ?? (isNew ? refuseNewcomer(self, other) : null));
    };
  }

  hasMet(node: NodeId): boolean {
    return this.#host.acquaintances.get(node) !== undefined;
  }

  eitherIsEmpty(other: Identity): boolean {
    return this.#host.self().isEmpty === true || other.isEmpty === true;
  }

  #acquaintance(id: NodeId): Acquaintance {
    const start = this.#host.acquaintances.get(id);
    return {
      member: this.#host.peers.has(id),
      removed: this.#host.removed.has(id),
      split: splitRoleOf(this.#host.lineage(), id),
      incarnation: start?.incarnation ?? null,
      boot: start?.boot ?? 0,
      session: start?.session ?? "",
    };
  }

  /** Records a member's boot. `done` receives null once the record is durable, or else the cause of the failure. */
  remember(other: Identity, done: (failure: string | null) => void): void {
    const { acquaintances } = this.#host;
    const { node, incarnation, boot, session } = other;
    const start = { incarnation, boot, session };
    const before = this.#remembering.get(node);
    if (before !== undefined) {
      // Both nodes usually dial at the same time. Of two different boots, only one may be recorded first.
      if (isSame(before.start, start)) before.waiters.push(done);
      else done("another boot of that node is being recorded");
      return;
    }
    const known = acquaintances.get(node);
    if (known !== undefined && isSame(known, start) && !this.#unwritten.has(node)) {
      done(null);
      return;
    }
    const waiters = [done];
    this.#remembering.set(node, { start, waiters });
    acquaintances.remember(node, start, (failure) => {
      this.#remembering.delete(node);
      if (failure === null) this.#unwritten.delete(node);
      else this.#unwritten.add(node);
      for (const waiter of waiters) waiter(failure?.message ?? null);
    });
  }
}

function isSame(one: FolderStart, other: FolderStart): boolean {
  const { incarnation, boot, session } = one;
  return incarnation === other.incarnation && boot === other.boot && session === other.session;
}
