/** Runs one simulated application: it connects to its agent, repeats a workload, and reconnects if it must. */
import type { Agent } from "../../../src/agent/agent.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Settings } from "../../../src/config/settings.ts";
import { READ_LOST } from "../../../src/group/error-replies.ts";
import { AFTER_RELEASE, MOVED, OVERTAKEN } from "../../../src/machine/error-replies.ts";
import { isErrorReply } from "../../../src/resp/reply-parser.ts";
import { Violation } from "../checkers/checker.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "../host/process.ts";
import type { Tally } from "../tally.ts";
import type { Command, ConnectionOwner, Result } from "./connection.ts";
import { AppConnection } from "./connection.ts";
import type { Ledger } from "./ledger.ts";
import { isFailure } from "./ledger.ts";

/** Yields a pipeline to get its results, or a number of milliseconds to sleep. */
export type Steps<Returned = void> = Generator<
  readonly Command[] | number,
  Returned,
  readonly Result[]
>;

export interface Workload {
  /**
   * True if a node failure may close the connection.
   *
   * Allowed by failover.md: "A connection also closes when its node fails or stops if it"
   */
  readonly isPinned?: boolean;
  /** How long its commands may block. */
  readonly blocksMs?: number;
  /** The texts of the errors that it provokes. */
  readonly expectedErrors?: readonly string[];
  round(): Steps;
  /** Runs after all applications have finished their rounds. Returns false if it must be repeated. */
  audit?(): Steps<boolean>;
  message?(subscription: string, text: string): void;
  /** The next round has a new connection. */
  disconnected?(): void;
}

export interface AppWorld {
  readonly events: EventQueue;
  readonly tally: Tally;
  /**
   * False if a channel's messages can come from several groups, which have no common order.
   *
   * Allowed by scaling.md: "A key's events and its scripts' messages from the new group may overtake those from the old
   * one."
   */
  readonly keepsMessageOrder: boolean;
  /** False if the pop of a closed connection may lose its element, see "Known limits". */
  readonly cancelsWaits: boolean;
  /** True once every group has the feature level that keeps commands in front of a release. */
  readonly ordersReleases: boolean;
  readonly nodeSettings: readonly Settings[];
  readonly phase: "work" | "finish" | "audit" | "stop";
  /**
   * An application has noticed a fault.
   *
   * Allowed by failover.md: "Connections close if the agent restarts"
   * Allowed by guarantees.md: "While two of three nodes, or three of five, are down or unreachable, reads and writes
   * return CLUSTERDOWN."
   */
  disturbed(what: string): void;
  /** An application has waited this long for a reply or a message. */
  waited(ms: number, what: () => string): void;
  log(text: () => string): void;
}

export interface AppParts {
  readonly name: string;
  readonly agent: Agent;
  readonly process: SimProcess;
  readonly random: Prng;
  /** The commands that take a new connection to the database of `ledger`. */
  readonly setUp: readonly Command[];
  readonly ledger: Ledger;
}

export class Application implements ConnectionOwner {
  readonly name: string;
  readonly world: AppWorld;
  readonly random: Prng;
  readonly ledger: Ledger;
  state: "working" | "finished" | "audited" = "working";
  /** The time from which no node of the application's cluster is left. */
  #orphanedAtMs = Infinity;
  /** The first command that has no reply yet. */
  awaited: Command | undefined;
  readonly #parts: AppParts;
  readonly #workload: Workload;
  readonly #steps: Steps;
  #connection: AppConnection | null = null;
  #count = 0;

  constructor(world: AppWorld, parts: AppParts, workload: (application: Application) => Workload) {
    this.world = world;
    this.name = parts.name;
    this.random = parts.random;
    this.ledger = parts.ledger;
    this.#parts = parts;
    this.#workload = workload(this);
    this.#steps = this.#run();
    parts.process.post(0, () => this.#continue([]));
  }

  get nowMs(): number {
    return this.world.events.nowMs;
  }

  /** True once the agent has closed the last connection of an application whose cluster is lost. */
  get isOver(): boolean {
    return this.#orphanedAtMs < Infinity && this.#connection?.isClosed !== false;
  }

  /** The application opens no further connection, and nothing may arrive on its present one after `goneAtMs`. */
  orphan(goneAtMs: number): void {
    this.#orphanedAtMs = goneAtMs;
    if (this.#connection?.isUsed === false) this.#connection.close();
  }

  /** Closes the current connection later, even if a command is waiting then. */
  closeIn(ms: number): void {
    const connection = this.#connection;
    this.#parts.process.post(ms * 1000, () => connection?.giveUp());
  }

  /** Returns a text that no application has used before. */
  unique(): string {
    this.#count += 1;
    return `${this.name}-${this.#count}`;
  }

  message(subscription: string, text: string): void {
    this.world.log(() => `${this.name} hears ${text} on ${subscription}`);
    this.#checkCluster(text);
    this.#workload.message?.(subscription, text);
  }

  closed(): void {
    if (this.world.phase === "stop") return;
    this.world.log(() => `${this.name} is disconnected`);
    this.world.tally.add("agent connections closed");
    if (this.#workload.isPinned !== true) this.world.disturbed(`${this.name} was disconnected`);
  }

  *#run(): Steps {
    const { world, random } = this;
    const workload = this.#workload;
    while (world.phase === "work") {
      yield random.between(1, random.pick([20, 100, 300]));
      if (yield* this.#connect()) yield* workload.round();
      if (random.chance(1, 50)) this.#connection?.close();
    }
    this.state = "finished";
    while (world.phase !== "audit") yield 50;
    while (workload.audit !== undefined && !((yield* this.#connect()) && (yield* workload.audit())))
      yield 50;
    this.state = "audited";
  }

  *#connect(): Steps<boolean> {
    if (this.#connection?.isClosed === false) return true;
    const { agent, process, setUp } = this.#parts;
    this.#workload.disconnected?.();
    this.#connection = new AppConnection(this, agent, process, this.random);
    if (setUp.length === 0 || !(yield setUp).some(isFailure)) return true;
    this.#connection.close();
    return false;
  }

  #continue(given: readonly Result[]): void {
    if (this.isOver) return;
    const { value: step, done } = this.#steps.next(given);
    if (done === true) return;
    if (typeof step === "number") {
      this.#parts.process.post(step * 1000, () => this.#continue([]));
      return;
    }
    const { world, name, nowMs: sentAtMs } = this;
    const shown = (): string =>
      step
        .map((args) => args.join(" ").slice(0, 60))
        .join("; ")
        .slice(0, 300);
    world.log(() => `${name} sends ${shown()}`);
    [this.awaited] = step;
    this.#connection?.send(step, (results) => {
      this.awaited = undefined;
      world.log(() => `${name} gets ${JSON.stringify(results).slice(0, 400)}`);
      world.tally.add("agent replies", results.length);
      if (results.at(-1) !== undefined) this.#checkCluster(`a reply to ${shown()}`);
      if (this.#workload.isPinned !== true) {
        const waitedMs = this.nowMs - sentAtMs - (this.#workload.blocksMs ?? 0);
        world.waited(waitedMs, () => `${name} for ${shown()}`);
        for (const [index, result] of results.entries()) this.#noteError(result, step.slice(index));
      }
      this.#continue(results);
    });
  }

  #checkCluster(received: string): void {
    if (this.nowMs > this.#orphanedAtMs)
      throw new Violation(
        "a connection never changes its cluster [S1]",
        `${this.name} got ${received}`,
      );
  }

  #noteError(result: Result, [command, ...later]: readonly Command[]): void {
    const verb = command?.[0];
    if (result === undefined || !isErrorReply(result)) return;
    if (this.#workload.expectedErrors?.includes(result.text) === true) return;
    this.world.tally.add("agent errors");
    // A pipeline gets these errors instead of being reordered by a resend, an election or a slot move.
    // Allowed by guarantees.md: "During a failover or slot move, a command fails with TRYAGAIN rather than run out of
    // order."
    const isLateRead =
      verb === "GET" &&
      [OVERTAKEN, AFTER_RELEASE, READ_LOST].some(({ text }) => text === result.text);
    const isOrderKept = isLateRead || result.text === MOVED.text;
    if (!isOrderKept || later.length === 0)
      this.world.disturbed(`${this.name} got ${result.text} for ${verb}`);
  }
}
