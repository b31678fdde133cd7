/** Connects the comparisons of all replicas on a node to the node's periodic reports and to its inbox. */
import type { GroupId, NodeId } from "../base/ids.ts";
import { decodeFingerprints, encodeFingerprints } from "../group/agreement.ts";
import type { Replica } from "./replica.ts";

export class ReplicaChecks {
  /** False while no replica has a mismatch, so that the inbox need not call {@link blocks}. */
  isAlert = true;
  readonly #replica: Replica;
  readonly #report: () => void;

  /** `report` sends the node's report to its peers now. */
  constructor(replica: Replica, report: () => void) {
    this.#replica = replica;
    this.#report = report;
  }

  get quarantined(): GroupId[] {
    if (!this.isAlert) return [];
    return this.#replica.groups.flatMap(({ id, agreement }) => (agreement.isQuarantined ? id : []));
  }

  reportFor(node: NodeId): string {
    const { groups } = this.#replica;
    return encodeFingerprints(groups.flatMap(({ agreement }) => agreement.reportFor(node) ?? []));
  }

  received(from: NodeId, fingerprints: string): void {
    for (const report of decodeFingerprints(fingerprints)) {
      this.#replica.find(report.group)?.agreement.received(from, report);
    }
    this.run();
  }

  /** Call this periodically, also while the disk fails. */
  run(): void {
    let hasNews = false;
    this.isAlert = false;
    for (const { agreement } of this.#replica.groups) {
      if (agreement.check()) hasNews = true;
      if (agreement.isQuarantined || agreement.mismatches.length > 0) this.isAlert = true;
    }
    if (hasNews) this.#report();
  }

  /** True if a message of a group must be dropped. */
  blocks(from: NodeId, message: { readonly kind: string; readonly group: GroupId }): boolean {
    const agreement = this.#replica.find(message.group)?.agreement;
    if (agreement === undefined) return false;
    // A copy of a disputed state would count as a second vote for it [Q2].
    return (
      agreement.ignores(from) || (agreement.isSuspended && message.kind === "snapshot-request")
    );
  }
}
