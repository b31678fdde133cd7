/**
 * A model of one stream of an agent. It sends pipelines, leaves its node at the slightest suspicion, and resends the
 * unanswered commands. It also repeats old commands at any time, which is harmless for those that it never releases [S2].
 */
import type { CommandName } from "../../../src/base/identity/command-name.ts";
import { STREAM_ID_BYTES } from "../../../src/base/identity/command-name.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import {
  AFTER_RELEASE,
  OVERTAKEN,
  STAMP_IN_FUTURE,
  STAMP_TOO_OLD,
} from "../../../src/machine/error-replies.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { isWrite } from "../../../src/machine/operations/table.ts";
import { ordersReleases } from "../checkers/release-order.ts";
import { LEASE_MS_MAX } from "../disaster/lease-clients.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import { WALL_START_MS } from "../sim-node.ts";
import type { Command } from "./command.ts";
import { Link } from "./link.ts";
import { Workload } from "./workload.ts";

const STEP_MS_MOST = 12;
const PIPELINE_MAX = 8;

/** The errors of a stream's clock. The nodes' clocks are up to 100 seconds ahead of one without an error. */
const CLOCK_ERRORS_MS = [0, 0, 0, 0, -50, -400, 105_000];

export class Stream {
  readonly workload: Workload;
  isStopped = false;
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #name: Pick<CommandName, "user" | "stream">;
  readonly #clockErrorMs: number;
  readonly #patienceMs: number;
  #link: Link | null = null;
  /** Every link that may still have input. */
  #links: Link[] = [];
  /** The commands without a delivered reply, and the replies that wait for their turn. */
  #unanswered: Command[] = [];
  #replies = new Map<Command, Reply>();
  readonly #resentWrites: Command[] = [];
  #progressMs = 0;
  #offset = 0;
  #answeredThrough = 0;
  #lastResent = 0;

  constructor(world: FaultyWorld, random: Prng, id: number) {
    this.#world = world;
    this.#random = random;
    // A recovery waits for the longest lease.
    const leaseMs = world.swarm.recovery === "off" ? 3_600_000 : LEASE_MS_MAX;
    this.workload = new Workload(random.split("workload"), id, leaseMs);
    this.#clockErrorMs = random.pick(CLOCK_ERRORS_MS);
    this.#patienceMs = random.pick([20, 100, 400]);
    // A clock that is far ahead would stop the other streams of its user for the rest of the run.
    const user = this.#clockErrorMs > 0 ? "fast" : random.pick(["default", "other"]);
    this.#name = { user, stream: `${id}`.padEnd(STREAM_ID_BYTES, "\xff") };
  }

  get isBusy(): boolean {
    return this.#unanswered.length > 0 || this.#links.some(({ isBusy }) => isBusy);
  }

  start(): void {
    const { events } = this.#world;
    events.in(this.#random.between(1, 1000 * STEP_MS_MOST), () => {
      if (this.isStopped && this.#unanswered.length === 0) return;
      if (this.#shouldSwitch()) this.#switchNode();
      if (!this.isStopped && this.#link !== null) this.#act(this.#link);
      this.start();
    });
  }

  #shouldSwitch(): boolean {
    const { events, swarm } = this.#world;
    if (this.#link === null || this.#link.isBroken) return true;
    if (this.#unanswered.length === 0) return false;
    const patienceMs = this.isStopped ? 2 * swarm.requestTimeoutMs : this.#patienceMs;
    return events.nowMs - this.#progressMs > patienceMs;
  }

  #act(link: Link): void {
    if (this.#resentWrites.length > 0 && this.#random.chance(1, 3)) this.#repeatOldWrite();
    if (this.#unanswered.length >= PIPELINE_MAX || this.#random.chance(1, 2)) return;
    if (this.#unanswered.length === 0) this.#progressMs = this.#world.events.nowMs;
    for (const command of this.workload.next()) {
      this.#offset += this.#random.between(1, 300);
      command.name = {
        ...this.#name,
        offset: this.#offset,
        stamp: WALL_START_MS + Math.floor(this.#world.events.nowMs) + this.#clockErrorMs,
        isResent: false,
        releaseAfter: this.#lastResent,
        releaseThrough: this.#answeredThrough,
      };
      command.ordersUndeclaredKeys = this.#world.nodes.some(({ core }) =>
        core?.groups.every(({ summary }) => summary.level >= FEATURES.undeclaredKeyOrder),
      );
      command.ordersReleases = ordersReleases(this.#world.nodes);
      this.#unanswered.push(command);
      this.#send(link, command);
    }
    // A false suspicion, while the commands are on their way.
    if (this.#random.chance(1, 6)) {
      this.#world.events.in(this.#random.below(4_000), () => this.#switchNode());
    }
  }

  #switchNode(): void {
    if (this.#random.chance(2, 3)) this.#link?.close();
    const link = this.#connect();
    this.#link = link;
    this.#replies = new Map();
    this.#progressMs = this.#world.events.nowMs;
    if (link === null) return;
    for (const command of this.#unanswered) {
      if (!command.isResent && isWrite(command.operation)) this.#resentWrites.push(command);
      command.isResent = true;
      this.#lastResent = command.offset;
      this.#world.tally.add("commands resent");
      this.#send(link, command);
    }
  }

  /** Stands for a copy on a node that was frozen for any length of time. */
  #repeatOldWrite(): void {
    const command = this.#random.pick(this.#resentWrites.slice(-this.#random.pick([4, 40, 400])));
    // A frozen node would have the commands in front of an unanswered release too.
    if (command.nextHolder !== null && command.reply === undefined) return;
    const link = this.#connect();
    if (link === null) return;
    this.#send(link, command);
    this.#world.events.in(100_000, () => link.close());
  }

  #actAsNextHolder(write: Operation): void {
    const link = this.#connect();
    link?.send(write, null, () => link.close());
  }

  #connect(): Link | null {
    const { nodes, events } = this.#world;
    const { core, process } = this.#random.pick(nodes);
    if (core === null || process === null) return null;
    const link = new Link(events, this.#random, { core, process });
    this.#links = [...this.#links.filter((one) => one.isBusy || one === this.#link), link];
    return link;
  }

  #send(link: Link, command: Command): void {
    const name = { ...(command.name as CommandName), isResent: command.isResent };
    link.send(this.workload.copyOf(command), name, (reply) => {
      this.#note(command, reply);
      if (command.nextHolder !== null && reply === 1 && command.results.length === 1)
        this.#actAsNextHolder(command.nextHolder);
      if (link !== this.#link) return;
      this.#replies.set(command, reply);
      this.#deliver();
    });
  }

  #note(command: Command, reply: Reply): void {
    const { tally } = this.#world;
    if (!isError(reply)) {
      if (command.results.push(reply) > 1 && isWrite(command.operation))
        tally.add("stored replies");
    } else if (reply.text.includes(STAMP_TOO_OLD.text)) tally.add("copies below a horizon");
    else if (reply.text.includes(STAMP_IN_FUTURE.text)) tally.add("stamps in the future");
    else if ([OVERTAKEN.text, AFTER_RELEASE.text].includes(reply.text))
      tally.add("commands overtaken");
  }

  #deliver(): void {
    for (let [first] = this.#unanswered; first !== undefined; [first] = this.#unanswered) {
      if (!this.#replies.has(first)) return;
      first.reply = this.#replies.get(first);
      this.#replies.delete(first);
      this.#unanswered = this.#unanswered.slice(1);
      this.#answeredThrough = first.offset;
      this.#progressMs = this.#world.events.nowMs;
    }
  }
}
