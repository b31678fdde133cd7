/**
 * `paxlock member`: lists the members of a cluster, or changes them and waits until the change is complete.
 *
 * The command keeps no state. Each step is an idempotent PAXOS command followed by a wait for the cluster's status, so
 * running the command again continues an interrupted change.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { classify } from "../../admin/errors.ts";
import { parseEndpoint } from "../../base/address.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { ClusterView, ViewNode } from "../../commands/paxos/cluster-view.ts";
import { isBehind } from "../../commands/paxos/tolerance.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { ClusterClient } from "../connection/cluster-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";
import { PENDING, repeat, timeSinceProgress, type Pending } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, complain, EXIT, Unavailable, warn } from "../output/complain.ts";
import { mayProceed, showPlan } from "../output/plan.ts";
import { Progress } from "../output/progress.ts";
import { stopSignal, unlessStopped } from "../unless-stopped.ts";
import type { MemberOrder } from "./member-command.ts";
import { parseMemberArguments } from "./member-command.ts";
import { MemberContact } from "./member-contact.ts";
import type { Membership } from "./member-text.ts";
import {
  changesOf,
  copiedPercent,
  memberListJson,
  memberListText,
  nodesText,
  removalPlan,
  unawareOfVoter,
  warningsOf,
} from "./member-text.ts";

const POLL_MS = 200;

/** Exceeds the time for which a node lets a PAXOS command wait, except during a drain. */
const REPLY_TIMEOUT_MS = 8_000;

/** For this long after a node has caught up, the balancer may not know yet that it can host replicas. */
const SETTLE_MS = 5_000;

const RESUME = "a change that has started continues; run the command again to wait for it";

export async function member(argv: readonly string[]): Promise<void> {
  const { order, options, timeoutMs } = parseMemberArguments(argv);
  const cluster = new ClusterClient(addressOf(options), REPLY_TIMEOUT_MS);
  const contact = new MemberContact(cluster);
  try {
    const membership = await contact.membership();
    if (order.kind === "list") {
      process.stdout.write((order.json ? memberListJson : memberListText)(membership));
    } else
      await new MemberChange(contact, membership, options.own.has("yes")).run(order, timeoutMs);
  } finally {
    cluster.close();
  }
}

type Change = Exclude<MemberOrder, { kind: "list" }>;

/** Describes the remaining work, or returns null if the change is complete. */
type Remaining = (membership: Membership) => string | null;

class MemberChange {
  readonly #contact: MemberContact;
  readonly #isConfirmed: boolean;
  readonly #ended = new AbortController();
  #membership: Membership;
  readonly #progress = new Progress();
  /** The latest progress, even if it was not printed. */
  #state = "";
  /** Limits the time without a leader of group 0. It is reset whenever a member reports one. */
  readonly #outageLimit = timeSinceProgress();
  #addedMs = -Infinity;

  constructor(contact: MemberContact, membership: Membership, isConfirmed: boolean) {
    this.#contact = contact;
    this.#isConfirmed = isConfirmed;
    this.#membership = membership;
  }

  async run(order: Change, timeoutMs: Millis): Promise<void> {
    const interrupt = stopSignal();
    const end = (): void => this.#ended.abort();
    interrupt.addEventListener("abort", end);
    if (timeoutMs > 0) setTimeout(end, timeoutMs).unref();
    const work = this.#change(order).then(() => true);
    const isDone = await unlessStopped(work, this.#ended.signal).finally(end);
    const state = this.#state === "" ? "" : ` (${this.#state})`;
    if (isDone !== null) for (const text of warningsOf(this.#view)) warn(`warning: ${text}`);
    else if (interrupt.aborted) complain(`interrupted${state}; ${RESUME}`, EXIT.interrupted);
    else complain(`timed out${state}; ${RESUME}`, EXIT.timedOut);
  }

  get #view(): ClusterView {
    return this.#membership.view;
  }

  async #change(order: Change): Promise<void> {
    // This waits for a leader, without which the member list may be outdated.
    await this.#until(() => null);
    switch (order.kind) {
      case "add":
        return this.#add(order.node, order.address);
      case "update":
        return this.#update(order.node, order.address);
      case "remove":
        return this.#removeAll(order.nodes, order.isDryRun);
      case "replace":
        if ([order.old, order.node].every((node) => memberOf(this.#view, node) === undefined))
          throw new CommandFailed(`node ${order.old} is not a member; see paxlock member list`);
        if (!(await this.#confirm(await this.#showRemoval([order.old], order.node)))) return;
        await this.#add(order.node, order.address);
        return this.#remove(order.old);
    }
  }

  async #add(node: NodeId, address: string): Promise<void> {
    await this.#command(["PAXOS.ADDNODE", String(node), address], () => null);
    this.#say(`added node ${node} at ${address}`);
    await this.#until((now) => joiningProgress(now.view, node) ?? learningProgress(now, node));
    this.#addedMs = performance.now();
    const isPlaced = this.#view.groups[0]?.hosts !== undefined;
    this.#say(
      isPlaced
        ? `node ${node} has caught up; the balancer moves replicas to it as needed`
        : `node ${node} has caught up and votes in every group`,
    );
  }

  async #removeAll(names: readonly (NodeId | string)[], isDryRun: boolean): Promise<void> {
    const found = names.flatMap((name) => {
      const node = typeof name === "number" ? name : this.#nodeAt(name);
      if (node === null) this.#say(`no member is at ${name}`);
      return node ?? [];
    });
    // Nodes that are down go first, so that every step in between has a working majority.
    const isUp = (node: NodeId): number => Number(memberOf(this.#view, node)?.state === "up");
    const nodes = [...new Set(found)].sort((a, b) => isUp(a) - isUp(b));
    const members = await this.#showRemoval(nodes);
    const together = (mode: string): Promise<void> =>
      this.#command(["PAXOS.REMOVENODE", mode, ...members.map(String)], () => null);
    if (members.length > (isDryRun ? 0 : 1)) await together("CHECK");
    if (isDryRun) {
      for (const node of nodes)
        if (!members.includes(node)) this.#say(`node ${node} is not a member`);
      if (members.length > 0)
        this.#say(`The removal is possible: ${nodesText(members)} would leave.`);
      return;
    }
    if (!(await this.#confirm(members))) return;
    if (members.length > 1 && this.#view.groups[0]?.hosts !== undefined) await together("DRAIN");
    for (const node of nodes) await this.#remove(node, members.includes(node));
  }

  /** Prints the plan, and returns those of the nodes that are members. */
  async #showRemoval(nodes: readonly NodeId[], added?: NodeId): Promise<NodeId[]> {
    const leaving = nodes.flatMap((node) => memberOf(this.#view, node) ?? []);
    if (leaving.length === 0) return [];
    const running = leaving.filter(({ state }) => state === "up").map(({ node }) => node);
    const warnings = await this.#contact.stranded(running);
    // The removal must not start after a timeout or an interrupt.
    this.#ended.signal.throwIfAborted();
    showPlan([
      ...removalPlan(this.#membership, leaving, added),
      ...warnings.map((text) => ["Warning", text] as const),
    ]);
    return leaving.map(({ node }) => node);
  }

  async #confirm(nodes: readonly NodeId[]): Promise<boolean> {
    if (this.#isConfirmed || nodes.length === 0) return true;
    const question = `Remove ${nodesText(nodes)} for good?`;
    const isConfirmed = await mayProceed(question);
    // If the operator confirms after the timeout, the removal must not start.
    this.#ended.signal.throwIfAborted();
    // The time that the operator takes to answer must not count as an outage.
    this.#outageLimit.reset();
    return isConfirmed;
  }

  async #remove(node: NodeId, wasMember = memberOf(this.#view, node) !== undefined): Promise<void> {
    await this.#command(["PAXOS.REMOVENODE", String(node)], (now) => leavingProgress(now, node));
    await this.#until((now) => leavingProgress(now, node));
    this.#say(
      wasMember
        ? `removed node ${node}; stop it if it is still running`
        : `node ${node} is not a member`,
    );
  }

  async #update(node: NodeId, address: string): Promise<void> {
    await this.#command(["PAXOS.UPDATENODE", String(node), address], () => null);
    await this.#until(({ view }) => {
      const found = memberOf(view, node);
      return found?.address === address ? outage(found) : `recording the address of node ${node}`;
    });
    this.#say(`node ${node} is up at ${address}`);
  }

  /** Returns the member with this peer address or host, or null. */
  #nodeAt(place: string): NodeId | null {
    const found = this.#view.nodes.filter(({ address }) => {
      const parsed = parseEndpoint(address);
      return address.toLowerCase() === place || (parsed.ok && parsed.endpoint.host === place);
    });
    if (found.length <= 1) return found[0]?.node ?? null;
    const ids = found.map(({ node }) => node).join(", ");
    throw new CommandFailed(`nodes ${ids} are all at ${place}; give a node id`);
  }

  /** Repeats an idempotent command until it succeeds, and shows the remaining work while it runs. */
  async #command(words: readonly string[], remaining: Remaining): Promise<void> {
    let attempts = 0;
    await this.#poll(async () => {
      if (attempts++ > 0) await this.#refresh();
      const reply = await this.#send(words, remaining);
      // A drain outlasts the reply timeout. If the node is gone, the next refresh reports that.
      if (reply instanceof Unavailable) return PENDING;
      const obstacle = isErrorReply(reply) ? this.#obstacleOf(words, reply.text) : null;
      return this.#waitFor(obstacle);
    });
  }

  /** Sends a command once, and refreshes the progress until the reply arrives. */
  #send(words: readonly string[], remaining: Remaining): Promise<ClientReply | Unavailable> {
    const { signal } = this.#ended;
    const reply = this.#contact.attempt(words);
    const step = async (): Promise<ClientReply | Unavailable | Pending> => {
      const outcome = await Promise.race([reply, sleep<Pending>(POLL_MS, PENDING, { signal })]);
      if (outcome === PENDING && (await this.#refresh())) {
        this.#show(remaining(this.#membership) ?? this.#state);
      }
      return outcome;
    };
    return repeat(step, { pauseMs: 0, signal });
  }

  /** Returns why a rejected command must wait, or null if it has nothing left to do. Throws if waiting cannot help. */
  #obstacleOf(words: readonly string[], text: string): string | null {
    const { kind, retry } = classify({ text });
    if (words[0] === "PAXOS.REMOVENODE" && kind === "not-a-member") return null;
    const reason = text.replace(/^ERR /, "");
    const isEarly = kind === "no-spare-node" && performance.now() - this.#addedMs < SETTLE_MS;
    if (retry === "never" && !isEarly) throw new CommandFailed(reason);
    const [earlier] = kind === "change-pending" ? this.#view.changes : [];
    return earlier === undefined
      ? `waiting: ${reason}`
      : `waiting for an earlier change: ${earlier}`;
  }

  #until(remaining: Remaining): Promise<void> {
    return this.#poll(async () =>
      (await this.#refresh()) ? this.#waitFor(remaining(this.#membership)) : PENDING,
    );
  }

  async #poll(step: () => Promise<Pending | null>): Promise<void> {
    await repeat(step, { pauseMs: POLL_MS, signal: this.#ended.signal });
  }

  #waitFor(obstacle: string | null): Pending | null {
    if (obstacle === null) return null;
    this.#show(obstacle);
    return PENDING;
  }

  /** Returns true if a member with a leader has replied. Throws once none has for too long. */
  async #refresh(): Promise<boolean> {
    let problem: string | null;
    try {
      this.#membership = await this.#contact.membership();
      problem = leaderProblem(this.#view);
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      problem = thrown.message;
    }
    if (problem === null) this.#outageLimit.reset();
    else if (this.#outageLimit.allowsRetry()) this.#show(`waiting: ${problem}`);
    else throw new Unavailable(`${problem}; ${RESUME}`);
    return problem === null;
  }

  #show(text: string): void {
    if (this.#ended.signal.aborted) return;
    this.#state = text;
    if (text !== "" && text !== this.#progress.shown) this.#progress.update(text);
  }

  /** Prints a finished step. */
  #say(text: string): void {
    this.#progress.finish(text);
    this.#state = "";
  }
}

function memberOf({ nodes }: ClusterView, id: NodeId): ViewNode | undefined {
  return nodes.find(({ node }) => node === id);
}

function leaderProblem({ groups }: ClusterView): string | null {
  return groups[0]?.leader === 0 ? "group 0 has no leader; is a majority of nodes running?" : null;
}

/** Returns null if the node is up. Throws if it is rejected, because waiting does not help then. */
function outage({
  node,
  address,
  state,
  rejected,
  reason = "it is down",
}: ViewNode): string | null {
  if (rejected !== true)
    return state === "up" ? null : `waiting for node ${node} at ${address}: ${reason}`;
  throw new CommandFailed(
    `node ${node} is rejected: ${reason}. Correct this and run the command again, or run paxlock member remove ${node}`,
  );
}

function joiningProgress(view: ClusterView, id: NodeId): string | null {
  const node = memberOf(view, id);
  if (node === undefined) return `waiting for node ${id} to appear in the member list`;
  if (node.state === "down") return outage(node);
  const isLagging = view.groups.some(({ members }) =>
    members.some((each) => each.node === id && (!each.chosenSlot || isBehind(each))),
  );
  const [change = isLagging ? `node ${id} is catching up` : null] = changesOf(view, id);
  return change === null ? null : `${change} (${copiedPercent(view, id)} % of the log copied)`;
}

function learningProgress(membership: Membership, id: NodeId): string | null {
  const unaware = unawareOfVoter(membership, id);
  return unaware.length === 0
    ? null
    : `waiting for ${nodesText(unaware)} to learn that node ${id} votes`;
}

function leavingProgress({ view, draining }: Membership, id: NodeId): string | null {
  const groups = view.groups.filter(({ members }) => members.some(({ node }) => node === id));
  if (groups.length === 0 && memberOf(view, id) === undefined) return null;
  const action = draining.includes(id) ? "draining" : "removing";
  return `${action} node ${id}: it is still in ${groups.length} of ${view.groups.length} groups`;
}
