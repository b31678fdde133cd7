/**
 * `paxlock member`: lists the members of a cluster, or changes them and waits until the change is complete.
 *
 * The command keeps no state. Each step is an idempotent PAXOS command followed by a wait for the cluster's status, so
 * running the command again continues an interrupted change.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { parseEndpoint } from "../../base/address.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { ClusterView, ViewNode } from "../../commands/paxos/cluster-view.ts";
import { isBehind } from "../../commands/paxos/tolerance.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { complain, EXIT, warn } from "../output/complain.ts";
import { MemberClient, StatusDenied } from "../connection/member-client.ts";
import type { MemberOrder } from "./member-command.ts";
import { parseMemberArguments } from "./member-command.ts";
import type { Membership } from "./member-text.ts";
import {
  changesOf,
  copiedPercent,
  memberListJson,
  memberListText,
  nodesText,
  removalPlan,
  warningsOf,
} from "./member-text.ts";
import { NodeUnreachable } from "../connection/node-client.ts";
import { RETRY_LIMIT_MS, TRANSIENT_ERROR } from "../connection/patient-client.ts";
import { mayProceed, showPlan } from "../output/plan.ts";
import { Screen } from "../output/screen.ts";
import { addressOf } from "../connection/target.ts";
import { stopSignal, unlessStopped } from "../unless-stopped.ts";

const POLL_MS = 200;
/** The shortest interval between progress lines when the output is not updated in place. */
const LINE_MS = 1_000;

/** Errors that go away once an earlier change or an election has ended, or the new node has started. */
const PASSING_ERROR =
  /still in progress|is under way|being handed over|answered lately|has no leader|start node \d+ there first/;

const OLD_RELEASE_ERROR = /wrong number of arguments|this version knows no command/;

/** For this long after a node has caught up, the balancer may not know yet that it can host replicas. */
const SETTLE_MS = 5_000;

const RESUME = "a change that has started continues; run the command again to wait for it";

/** The cluster has refused the change, or the change cannot complete. */
class ChangeFailed extends Error {}

export async function member(argv: readonly string[]): Promise<void> {
  const { order, options, timeoutMs } = parseMemberArguments(argv);
  const client = new MemberClient(addressOf(options));
  try {
    const membership = await client.membership();
    if (order.kind === "list") {
      process.stdout.write((order.json ? memberListJson : memberListText)(membership));
    } else await new MemberChange(client, membership, options.own.has("yes")).run(order, timeoutMs);
  } catch (thrown) {
    if (thrown instanceof NodeUnreachable) complain(thrown.message, EXIT.unavailable);
    else if (thrown instanceof ChangeFailed || thrown instanceof StatusDenied)
      complain(thrown.message, EXIT.failed);
    else throw thrown;
  } finally {
    client.close();
  }
}

type Change = Exclude<MemberOrder, { kind: "list" }>;

/** Returns what is still missing, or null. */
type Pending = (membership: Membership) => string | null;

class MemberChange {
  readonly #client: MemberClient;
  readonly #isConfirmed: boolean;
  readonly #ended = new AbortController();
  #membership: Membership;
  #screen = new Screen(process.stdout);
  #progress = "";
  #shown = { text: "", atMs: -Infinity };
  /** When a member last reported a leader of group 0. */
  #heardMs = performance.now();
  #addedMs = -Infinity;

  constructor(client: MemberClient, membership: Membership, isConfirmed: boolean) {
    this.#client = client;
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
    const state = this.#progress === "" ? "" : ` (${this.#progress})`;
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
          throw new ChangeFailed(`node ${order.old} is not a member; see paxlock member list`);
        if (!(await this.#confirm(this.#showRemoval([order.old], order.node)))) return;
        await this.#add(order.node, order.address);
        return this.#remove(order.old);
    }
  }

  async #add(node: NodeId, address: string): Promise<void> {
    await this.#command(["PAXOS.ADDNODE", String(node), address], () => null);
    this.#say(`added node ${node} at ${address}`);
    await this.#until(({ view }) => joiningProgress(view, node));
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
    const members = this.#showRemoval(nodes);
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
  #showRemoval(nodes: readonly NodeId[], added?: NodeId): NodeId[] {
    const leaving = nodes.flatMap((node) => memberOf(this.#view, node) ?? []);
    if (leaving.length > 0) showPlan(removalPlan(this.#membership, leaving, added));
    return leaving.map(({ node }) => node);
  }

  async #confirm(nodes: readonly NodeId[]): Promise<boolean> {
    if (this.#isConfirmed || nodes.length === 0) return true;
    const question = `Remove ${nodesText(nodes)} for good?`;
    const isConfirmed = await mayProceed(question);
    // An answer that comes after the timeout must not start the removal.
    this.#ended.signal.throwIfAborted();
    // The operator's time to answer is no outage.
    this.#heardMs = performance.now();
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
    throw new ChangeFailed(`nodes ${ids} are all at ${place}; give a node id`);
  }

  /** Repeats a command until it succeeds, and shows `progress` while it runs. */
  async #command(words: readonly string[], progress: Pending): Promise<void> {
    for (;;) {
      const attempt = this.#attempt(words);
      const pause = (): Promise<undefined> => this.#pause().then(() => undefined);
      let problem = await Promise.race([attempt, pause()]);
      while (problem === undefined) {
        if (await this.#refresh()) this.#show(progress(this.#membership) ?? this.#progress);
        problem = await Promise.race([attempt, pause()]);
      }
      if (problem === null) return;
      if (problem instanceof ChangeFailed) throw problem;
      const [earlier] = problem.includes("still in progress") ? this.#view.changes : [];
      if (earlier !== undefined) this.#show(`waiting for an earlier change: ${earlier}`);
      else if (problem !== "") this.#show(`waiting: ${problem}`);
      await this.#pause();
      await this.#refresh();
    }
  }

  /** Resolves with null on success, or with a string if the command should be repeated. */
  async #attempt(words: readonly string[]): Promise<ChangeFailed | string | null> {
    try {
      const reply = await this.#client.call(words);
      if (!isErrorReply(reply)) return null;
      const text = reply.text.replace(/^ERR /, "");
      if (words[0] === "PAXOS.REMOVENODE" && text.includes("is no member")) return null;
      if (words.length > 2 && words[0] === "PAXOS.REMOVENODE" && OLD_RELEASE_ERROR.test(text)) {
        return new ChangeFailed(
          "a dry run and the removal of several nodes need version 0.6.0 on all nodes; nothing was changed",
        );
      }
      const isEarly =
        text.includes("no other healthy node") && performance.now() - this.#addedMs < SETTLE_MS;
      const passes = isEarly || TRANSIENT_ERROR.test(text) || PASSING_ERROR.test(text);
      return passes ? text : new ChangeFailed(text);
    } catch (thrown) {
      // A drain outlasts the reply timeout. If the node is gone, the next refresh reports that.
      if (thrown instanceof NodeUnreachable) return "";
      throw thrown;
    }
  }

  async #until(pending: Pending): Promise<void> {
    for (;;) {
      if (await this.#refresh()) {
        const missing = pending(this.#membership);
        if (missing === null) return;
        this.#show(missing);
      }
      await this.#pause();
    }
  }

  /** Returns true if a member with a leader has replied. Throws once none has for too long. */
  async #refresh(): Promise<boolean> {
    let problem: string | null;
    try {
      this.#membership = await this.#client.membership();
      problem = leaderProblem(this.#view);
    } catch (thrown) {
      if (!(thrown instanceof NodeUnreachable)) throw thrown;
      problem = thrown.message;
    }
    if (problem === null) this.#heardMs = performance.now();
    else if (performance.now() - this.#heardMs < RETRY_LIMIT_MS) this.#show(`waiting: ${problem}`);
    else throw new NodeUnreachable(`${problem}; ${RESUME}`);
    return problem === null;
  }

  /** Rejects once the command has ended, which ends the loop that called it. */
  #pause(): Promise<void> {
    return sleep(POLL_MS, undefined, { signal: this.#ended.signal });
  }

  #show(text: string): void {
    if (this.#ended.signal.aborted) return;
    this.#progress = text;
    const isDue = this.#screen.inPlace || performance.now() - this.#shown.atMs >= LINE_MS;
    if (text === "" || text === this.#shown.text || !isDue) return;
    this.#shown = { text, atMs: performance.now() };
    this.#screen.show(`${text}\n`);
  }

  /** Prints a finished step. On a terminal, it replaces the progress line. */
  #say(text: string): void {
    this.#screen.show(`${text}\n`);
    this.#screen = new Screen(process.stdout);
    this.#progress = "";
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
  throw new ChangeFailed(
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

function leavingProgress({ view, draining }: Membership, id: NodeId): string | null {
  const groups = view.groups.filter(({ members }) => members.some(({ node }) => node === id));
  if (groups.length === 0 && memberOf(view, id) === undefined) return null;
  const action = draining.includes(id) ? "draining" : "removing";
  return `${action} node ${id}: it is still in ${groups.length} of ${view.groups.length} groups`;
}
