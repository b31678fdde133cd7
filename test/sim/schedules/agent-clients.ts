/** Applications that wait for a lock and for list elements, behind one agent at the follower and one at the leader. */
import { present } from "../../../src/base/assert.ts";
import { isErrorReply } from "../../../src/resp/reply-parser.ts";
import type { SimAgent } from "../../agent/sim-fleet.ts";
import type { AppConnection, Result } from "../agents/connection.ts";
import { Violation } from "../checkers/checker.ts";
import type { Step, Workload } from "./schedule.ts";
import type { Program, Stage } from "./stage.ts";
import { TAG } from "./stage.ts";

const [LOCK, LIST] = [`${TAG}lock`, `${TAG}list`];
const WAITERS = 4;

/** The time between two handoffs, so that they continue throughout the faults. */
const WORK_MS = 1_400;

/** A waiter is queued within this time. */
const QUEUE_MS = 30;

export class AgentClients implements Workload {
  readonly #stage: Stage;
  readonly #agents: readonly SimAgent[];
  /** The waiters in the order of their grants. */
  readonly #grants: { readonly waiter: number; readonly token: bigint }[] = [];
  /** By waiter. */
  readonly #elements = new Map<number, string>();
  /** Each continues a client that has prepared its request. */
  readonly #ready: (() => void)[] = [];
  #holder: number | null = null;
  #running = 0;
  /** The first error or closed connection, or null. */
  #disturbance: string | null = null;

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#agents = [stage.startAgent("follower"), stage.startAgent("leader")];
    for (let waiter = 0; waiter <= WAITERS; waiter += 1) this.#start(this.#locker(waiter));
    for (let waiter = 0; waiter < WAITERS; waiter += 1) this.#start(this.#popper(waiter));
    this.#start(this.#pusher());
  }

  provoke(): number {
    for (const resume of this.#ready) resume();
    return this.#ready.length;
  }

  /** The applications finish by themselves. */
  stop(): void {}

  unrest(): string | null {
    return this.#running === 0 ? null : `${this.#running} applications still wait`;
  }

  judge(steps: readonly Step[]): void {
    const grants = this.#grants;
    if (grants.some(({ token }, index) => token <= (grants[index - 1]?.token ?? -1n)))
      throw new Violation("tokens increase", grants.map(({ token }) => token).join());
    const elements = [...this.#elements].sort(([a], [b]) => a - b).map(([, element]) => element);
    if (new Set(elements).size < elements.length)
      throw new Violation("an element is delivered once", elements.join());
    if (this.#disturbance !== null) {
      // Allowed by guarantees.md: "While two of three nodes, or three of five, are down or unreachable, reads and
      // writes return CLUSTERDOWN."
      if (steps.length > 1) return;
      throw new Violation("a single fault is invisible", this.#disturbance);
    }
    if (grants.some(({ waiter }, index) => waiter !== index))
      throw new Violation("waiters keep their order", grants.map(({ waiter }) => waiter).join());
    if (elements.some((element, index) => element !== String(index)))
      throw new Violation("blocking pops keep their order, and lose nothing", elements.join());
  }

  /** Waiter 0 gets the lock at once, and its release is in flight when the first fault begins. */
  *#locker(waiter: number): Program {
    const stage = this.#stage;
    const call = this.#caller(waiter);
    yield* stage.sleep(waiter * QUEUE_MS);
    let grant: Result;
    while (!Array.isArray(grant))
      grant = yield* call(`LOCK.ACQUIRE ${LOCK} ${waiter} 600000 WAIT 600000`);
    if (this.#holder !== null)
      throw new Violation("a lock has one holder", `${waiter} got it from ${this.#holder}`);
    this.#holder = waiter;
    this.#grants.push({ waiter, token: BigInt(String(grant[0])) });
    if (waiter === 0) yield (resume) => void this.#ready.push(resume);
    else yield* stage.sleep(WORK_MS);
    this.#holder = null;
    let released: Result;
    while (typeof released !== "number") released = yield* call(`LOCK.RELEASE ${LOCK} ${waiter}`);
  }

  *#popper(waiter: number): Program {
    const call = this.#caller(waiter);
    yield* this.#stage.sleep(waiter * QUEUE_MS);
    let popped: Result;
    while (!Array.isArray(popped)) popped = yield* call(`BLPOP ${LIST} 0`);
    this.#elements.set(waiter, String(popped[1]));
  }

  *#pusher(): Program {
    const call = this.#caller(0);
    yield (resume) => void this.#ready.push(resume);
    for (let element = 0; this.#elements.size < WAITERS; element += 1) {
      yield* call(`RPUSH ${LIST} ${element}`);
      yield* this.#stage.sleep(WORK_MS);
    }
  }

  /** Returns the function with which one application sends its commands. It reconnects as a library does. */
  #caller(application: number): (command: string) => Program<Result> {
    const stage = this.#stage;
    const agent = present(this.#agents[application % this.#agents.length], "within bounds");
    const failed = (what: string): void => void (this.#disturbance ??= what);
    let connection: AppConnection = agent.connect();
    return function* (command) {
      if (connection.isClosed) connection = agent.connect();
      const reply = yield* stage.call(connection, command);
      if (reply !== undefined && reply !== null && !isErrorReply(reply)) return reply;
      failed(`${command} gets ${JSON.stringify(reply)}`);
      yield* stage.sleep(200);
      return undefined;
    };
  }

  #start(program: Program): void {
    this.#running += 1;
    const finished = (): void => void (this.#running -= 1);
    this.#stage.start(
      (function* () {
        yield* program;
        finished();
      })(),
    );
  }
}
