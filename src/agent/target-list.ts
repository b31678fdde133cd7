/** The targets of an agent, in the order of `preference.ts`. */
import type { Millis } from "../base/ids.ts";
import type { AddressList } from "./address-list.ts";
import type { NodeLink, LinkedStream } from "./link.ts";
import type { AgentPorts } from "./ports.ts";
import { inOrderOfPreference } from "./preference.ts";
import { Target, TIERS } from "./target.ts";

export class TargetList<Stream extends LinkedStream> {
  readonly #addresses: AddressList;
  readonly #ports: Pick<AgentPorts, "random" | "report">;
  #all: readonly Target<Stream>[] = [];

  constructor(addresses: AddressList, ports: Pick<AgentPorts, "random" | "report">) {
    this.#addresses = addresses;
    this.#ports = ports;
    this.arrange();
  }

  /** Empty after {@link close}. A change replaces the array. */
  get all(): readonly Target<Stream>[] {
    return this.#all;
  }

  /** Returns the links that can carry streams. Duplicates come last. */
  open(): NodeLink<Stream>[] {
    const [distinct, duplicates]: [NodeLink<Stream>[], NodeLink<Stream>[]] = [[], []];
    for (const { state, isDuplicate } of this.#all)
      if (state.kind === "own") (isDuplicate ? duplicates : distinct).push(state.link);
    return distinct.concat(duplicates);
  }

  /** Gives each listed address a target, and keeps the others as unlisted. Call it when the addresses have changed. */
  arrange(): void {
    const { configured, learnt } = this.#addresses;
    const others = new Set(this.#all);
    const take = (address: string, tier: number): Target<Stream> => {
      const target =
        [...others].find((each) => each.address === address) ??
        new Target<Stream>(address, this.#ports.random());
      others.delete(target);
      target.tier = tier;
      target.isConfigured = configured.includes(address);
      target.retiredAtMs = null;
      return target;
    };
    const fallback = configured.filter((address) => !learnt.includes(address));
    // A single address may be a load balancer or a name of all nodes, through which two links can reach different nodes.
    if (configured.length === 1) fallback.push(...configured);
    const listed = [
      ...learnt.map((address) => take(address, TIERS.learnt)),
      ...fallback.map((address) => take(address, TIERS.configured)),
    ];
    for (const target of others) {
      target.tier = TIERS.unlisted;
      target.isConfigured = false;
    }
    this.#all = inOrderOfPreference([...listed, ...others]);
  }

  /** Retires the unlisted targets once a listed one works, or if the agent has no cluster, and drops those not in use. */
  retireUnlisted(current: NodeLink<Stream> | null, hasCluster: boolean, nowMs: Millis): void {
    const unlisted = this.#all.filter(({ tier }) => tier === TIERS.unlisted);
    if (unlisted.length === 0) return;
    const hasSuccessor = this.#all.some(
      (target) => target.tier !== TIERS.unlisted && target.isProven(nowMs),
    );
    for (const target of unlisted) {
      if (hasSuccessor || !hasCluster) target.retiredAtMs ??= nowMs;
      if (target.retiredAtMs === null || target.isInUse(current)) continue;
      target.close();
      this.#all = this.#all.filter((other) => other !== target);
    }
  }

  updateDistances(nowMs: Millis): void {
    const changed = this.#all.filter(({ distance, state }) =>
      distance.update(state.link, state.failures !== null, nowMs),
    );
    if (changed.length > 0) this.#all = inOrderOfPreference(this.#all);
  }

  /** Marks all links to a node but one as duplicates. Within a tier, a link that is in use has precedence. */
  markDuplicates(current: NodeLink<Stream> | null): void {
    const precedence = (target: Target): number =>
      2 * target.tier - Number(target.isInUse(current));
    const nodes = new Set<string>();
    for (const target of [...this.#all].sort((one, other) => precedence(one) - precedence(other))) {
      const status = target.link?.status ?? null;
      const node = status === null ? null : `${status.node} ${status.cluster} ${target.isOwn}`;
      target.isDuplicate = node !== null && nodes.has(node);
      if (node !== null) nodes.add(node);
    }
    if (nodes.size < 2) return;
    for (const { link, isDuplicate, duplicates } of this.#all)
      if (link?.status && !isDuplicate) duplicates.reset();
  }

  /** Reports each problem of an address once, until the address has worked again. Null means that it works. */
  report(target: Target<Stream>, problem: string | null): void {
    const { address } = target;
    const isNews =
      problem !== null &&
      !this.#all.some((other) => other.address === address && other.problem === problem);
    target.problem = problem;
    if (isNews) this.#ports.report({ kind: "unusable", address, problem });
  }

  close(): void {
    for (const target of this.#all) target.close();
    this.#all = [];
  }
}
