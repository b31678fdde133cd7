/**
 * A client that writes large values until the groups reach the memory limit. An accepted value must survive the moves
 * of slots and replicas, a rejected one must never appear, and deleting all values must make room again.
 */
import { VALUE_BYTES_MAX } from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { Lane } from "../../../src/router/lane.ts";
import type { Checker, Step } from "../checkers/checker.ts";
import { Violation } from "../checkers/checker.ts";
import { operationOf } from "../clients/clients.ts";
import type { FaultyWorld } from "../fault-injector.ts";

const VALUE = "x".repeat(VALUE_BYTES_MAX / 4);
const KEYS_MAX = 24;
const THINK_MS_MOST = 60;
/** Longer than any run. */
const TTL_MS = 3_600_000;

const NO_EFFECT = /^(?:OOM|TRYAGAIN|CLUSTERDOWN|MISCONF) /;

const write = (key: string): Operation =>
  operationOf({ kind: "acquire", key, owner: VALUE, ttlMs: TTL_MS });

export class Filler implements Checker {
  readonly name = "the memory limit rejects writes and loses nothing";
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  /** By key: whether its write was accepted, or null if that is unknown. */
  readonly #accepted = new Map<string, boolean | null>();
  /** By group: its size in bytes after the latest entry, and that entry's log index. */
  readonly #sizes = new Map<number, { readonly index: number; readonly bytes: number }>();
  /** The number of keys that remain to be checked and deleted, or null before the cluster is healed. */
  #uncleaned: number | null = null;
  #hasRoom = false;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
  }

  start(): void {
    this.#world.events.in(this.#random.below(THINK_MS_MOST * 1000), () => {
      if (this.#uncleaned !== null || this.#accepted.size === KEYS_MAX) return;
      const key = `large:${this.#accepted.size}`;
      this.#accepted.set(key, null);
      this.#send(write(key), (reply) => {
        const text = isError(reply) ? reply.text : "";
        if (text.startsWith("OOM ")) this.#world.tally.add("writes beyond the memory");
        if (reply === OK) this.#accepted.set(key, true);
        else if (NO_EFFECT.test(text)) this.#accepted.set(key, false);
      });
      this.start();
    });
  }

  /** Checks and deletes all values, because a node cannot be drained while the other nodes are full. */
  heal(): void {
    this.#uncleaned = this.#accepted.size;
    for (const [key, accepted] of this.#accepted) {
      this.#repeat({ kind: "get", db: 0, key }, (value) => {
        if (accepted !== null && value !== (accepted ? VALUE : null)) {
          const what = accepted ? "was accepted, but is lost" : "was rejected, but exists";
          throw new Violation(this.name, `${key} ${what}`);
        }
        this.#repeat({ kind: "delete", db: 0, keys: [key] }, () => this.#cleaned());
      });
    }
  }

  unrest(): string | null {
    if (this.#uncleaned !== 0) return "the large values are not deleted";
    return this.#hasRoom ? null : "a large value is rejected although all others are deleted";
  }

  /** Fails if a log entry grows a group by a large value to beyond the memory limit of one node. */
  onStep(step: Step): void {
    if (step.kind !== "applied") return;
    const { group, index, entry, machine } = step;
    const before = this.#sizes.get(group) ?? { index: 0, bytes: 0 };
    if (index <= before.index) return;
    const bytes = machine.inspect?.stateBytes ?? 0;
    this.#sizes.set(group, { index, bytes });
    if (bytes < before.bytes + VALUE.length || bytes <= this.#world.swarm.nodeBytesMax) return;
    const limit = `its entry allows ${entry.stateBytesMax ?? "any number"}`;
    throw new Violation(this.name, `group ${group} grows to ${bytes} bytes, and ${limit}`);
  }

  #cleaned(): void {
    this.#uncleaned = (this.#uncleaned ?? 0) - 1;
    if (this.#uncleaned > 0) return;
    this.#repeat(write("large:last"), () => {
      this.#hasRoom = true;
    });
  }

  /** Sends an operation until it succeeds. */
  #repeat(operation: Operation, done: (reply: Reply) => void): void {
    const { events, swarm } = this.#world;
    let isOver = false;
    const retry = (): void => {
      isOver = true;
      this.#repeat(operation, done);
    };
    const timeout = events.in(swarm.requestTimeoutMs * 1000, retry);
    this.#send(operation, (reply) => {
      if (isOver || isError(reply)) return;
      events.cancel(timeout);
      done(reply);
    });
  }

  /** Sends an operation to a random node. The reply may never arrive. */
  #send(operation: Operation, resolve: (reply: Reply) => void): void {
    const { nodes, events } = this.#world;
    const later = (reply: Reply): void => void events.in(0, () => resolve(reply));
    const sink = { context: { lane: new Lane() }, resolve: later };
    this.#random
      .pick(nodes.filter(({ retired }) => !retired))
      .request([{ ask: { kind: "operation", operation }, sink }]);
  }
}
