/**
 * Measures one lock with many waiters over the network: the time to enqueue, to cancel from the middle and to grant
 * from the front, and a node's memory per waiter.
 *
 * The waiters are tickets, so that one connection can create them all. A blocked client would also need memory for its
 * connection. Each step runs in small batches, and each turn restores the queue's length.
 */
import { uniqueOwner } from "../fill.ts";
import { LockServer, type LockSystem } from "../lock-server.ts";
import { processMemory, processorSeconds } from "../machine.ts";
import { summarize, type Summary } from "../statistics.ts";
import { Pipeline } from "./pipeline.ts";

/** The results for one queue length. */
export interface QueueFigures {
  readonly waiters: number;
  /** The time from a batch's first command to its last reply, per command, in µs. */
  readonly enqueueMicros: Summary;
  readonly cancelMicros: Summary;
  readonly grantMicros: Summary;
  /** The node's mean CPU time per command, in µs. */
  readonly serverMicros: number;
}

export interface QueueRun {
  readonly system: LockSystem;
  /** An empty directory for the node's data. */
  readonly directory: string;
  readonly lengths: readonly number[];
  readonly turns: number;
  readonly progress: (line: string) => void;
}

const BATCH = 250;
const WARM_UP_TURNS = 4;
const LEASE_MS = 3_600_000;
const KEY = "queue";

interface Waiter {
  readonly owner: string;
  readonly ticket: string;
}

/** Measures each queue length on one node. `residentBytes` is the memory per waiter of the longest queue. */
export async function measureQueue({
  system,
  directory,
  lengths,
  turns,
  progress,
}: QueueRun): Promise<{ figures: QueueFigures[]; residentBytes: number }> {
  const server = await LockServer.start(system, directory);
  const client = await Pipeline.connect(server.port);
  try {
    const figures: QueueFigures[] = [];
    // Compiled code and buffers must not count as waiters.
    const warm = new LongQueue(client);
    await warm.fill(10 * BATCH);
    for (let turn = 0; turn < WARM_UP_TURNS; turn += 1) await warm.turn();
    await warm.clear();
    await server.untilQuiet();
    const before = processMemory(server.pid).resident;
    let residentBytes = NaN;
    for (const waiters of lengths) {
      const queue = new LongQueue(client);
      await queue.fill(waiters);
      await server.untilQuiet();
      residentBytes = (processMemory(server.pid).resident - before) / waiters;
      for (let turn = 0; turn < WARM_UP_TURNS; turn += 1) await queue.turn();
      const usedBefore = processorSeconds(server.pid) ?? NaN;
      const times = { enqueue: [] as number[], cancel: [] as number[], grant: [] as number[] };
      for (let turn = 0; turn < turns; turn += 1) {
        const { enqueue, cancel, grant } = await queue.turn();
        times.enqueue.push(...enqueue);
        times.cancel.push(cancel);
        times.grant.push(grant);
      }
      const usedSeconds = (processorSeconds(server.pid) ?? NaN) - usedBefore;
      figures.push({
        waiters,
        enqueueMicros: summarize(times.enqueue),
        cancelMicros: summarize(times.cancel),
        grantMicros: summarize(times.grant),
        serverMicros: (usedSeconds * 1e6) / (turns * 4 * BATCH),
      });
      progress(`${waiters} waiters measured`);
      await queue.clear();
    }
    return { figures, residentBytes };
  } finally {
    client.close();
    await server.stop("SIGTERM");
  }
}

/** The client's copy of the lock's queue, in queue order. */
class LongQueue {
  readonly #client: Pipeline;
  readonly #waiters: Waiter[] = [];
  #holder = "holder";
  #made = 0;

  constructor(client: Pipeline) {
    this.#client = client;
  }

  /** Acquires the lock and queues `count` waiters. */
  async fill(count: number): Promise<void> {
    const [grant] = await this.#client.run([["LOCK.ACQUIRE", KEY, this.#holder, LEASE_MS]]);
    if (!Array.isArray(grant)) throw new Error(`${KEY} is not free: ${String(grant)}`);
    await this.#enqueue(count);
  }

  /** Runs batches of enqueues, cancels and grants that leave the length unchanged. Returns each batch's µs per command. */
  async turn(): Promise<{ enqueue: [number, number]; cancel: number; grant: number }> {
    const first = await this.#enqueue(BATCH);
    const cancel = await this.#cancel(BATCH);
    const second = await this.#enqueue(BATCH);
    const grant = await this.#grant(BATCH);
    return { enqueue: [first, second], cancel, grant };
  }

  /** Removes all waiters and frees the lock. */
  async clear(): Promise<void> {
    await this.#cancel(this.#waiters.length);
    await this.#grant(1);
  }

  async #enqueue(count: number): Promise<number> {
    const owners = Array.from({ length: count }, (_, index) => uniqueOwner(this.#made + index));
    this.#made += count;
    const { answers, micros } = await this.#timed(
      owners.map((owner) => ["LOCK.ACQUIRE", KEY, owner, LEASE_MS, "ASYNC", "CLAIM", LEASE_MS]),
    );
    answers.forEach((ticket, index) => {
      if (typeof ticket !== "string") throw new Error(`no ticket, but ${String(ticket)}`);
      this.#waiters.push({ owner: owners[index] ?? "", ticket });
    });
    return micros;
  }

  /** Cancels waiters anywhere in the queue. */
  async #cancel(count: number): Promise<number> {
    const waiters = this.#waiters;
    const commands = Array.from({ length: count }, () => {
      const index = Math.floor(Math.random() * waiters.length);
      const [waiter] = waiters.splice(index, 1);
      return ["LOCK.CANCEL", waiter?.ticket ?? ""];
    });
    const { answers, micros } = await this.#timed(commands);
    for (const answer of answers) {
      const said = Array.isArray(answer) ? answer.map(String).join(" ") : String(answer);
      if (!said.includes("cancelled")) throw new Error(`LOCK.CANCEL answered ${said}`);
    }
    return micros;
  }

  /** Each release grants the lock to the next waiter, which releases it in turn. */
  async #grant(count: number): Promise<number> {
    const commands = Array.from({ length: count }, () => {
      const command = ["LOCK.RELEASE", KEY, this.#holder];
      this.#holder = this.#waiters.shift()?.owner ?? "";
      return command;
    });
    const { answers, micros } = await this.#timed(commands);
    if (!answers.every((answer) => answer === 1)) throw new Error("a release was not in order");
    return micros;
  }

  async #timed(
    commands: readonly string[][] | readonly (string | number)[][],
  ): Promise<{ answers: unknown[]; micros: number }> {
    const startedMs = performance.now();
    const answers = await this.#client.run(commands);
    return { answers, micros: ((performance.now() - startedMs) * 1000) / commands.length };
  }
}
