/**
 * Clients that push list elements with RPUSH and wait for them with BLPOP, over connections that may break at
 * any time. Each element is pushed once.
 */
import type { NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { EventQueue } from "../event-queue.ts";
import type { ConnectionUser, SimConnection } from "./lock-connection.ts";
import type { LockServers } from "./lock-clients.ts";
import type { LockAsk } from "../lock-history.ts";
import { isArray } from "../lock-history.ts";
import type { Swarm } from "../swarm.ts";
import type { Count } from "../tally.ts";

/**
 * Returns the list keys, which share a slot. In runs with slot moves they use two slots, which a wait for both keys
 * brings into one group.
 */
export function elementKeysOf({ moves }: Pick<Swarm, "moves">): readonly [string, string] {
  return moves ? ["queue:0", "queue:1"] : ["{queue}:0", "{queue}:1"];
}

export interface ElementWitness {
  /** Called when a client's push is acknowledged. */
  put(element: string): void;
  /** Called when a client receives an element. */
  taken(element: string): void;
  did(what: Count): void;
}

/** Longer than any reply takes, unless the node is unresponsive. */
const PATIENCE_MS = 600;
const WAIT_MS_MOST = 900;

export class ElementClients {
  readonly #events: EventQueue;
  readonly #clients: ElementClient[] = [];
  readonly keys: readonly [string, string];
  readonly servers: LockServers;
  readonly witness: ElementWitness;
  #elements = 0;
  pending = 0;
  stopped = false;

  constructor(
    events: EventQueue,
    random: Prng,
    parts: {
      readonly count: number;
      readonly keys: readonly [string, string];
      readonly servers: LockServers;
      readonly witness: ElementWitness;
    },
  ) {
    this.#events = events;
    this.keys = parts.keys;
    this.servers = parts.servers;
    this.witness = parts.witness;
    for (let id = 1; id <= parts.count; id += 1) {
      this.#clients.push(new ElementClient(this, random.split(`element client ${id}`)));
    }
  }

  start(): void {
    for (const client of this.#clients) client.think();
  }

  later(delayMs: number, run: () => void): void {
    this.#events.in(delayMs * 1000, run);
  }

  newElement(): string {
    this.#elements += 1;
    return `e${this.#elements}`;
  }
}

class ElementClient {
  readonly #all: ElementClients;
  readonly #random: Prng;
  #connection: SimConnection | null = null;
  /** Called once with the answer, or undefined when the connection breaks. */
  #next: ((reply: Reply | undefined) => void) | null = null;

  constructor(all: ElementClients, random: Prng) {
    this.#all = all;
    this.#random = random;
  }

  think(): void {
    this.#all.later(this.#random.below(12), () => {
      if (!this.#all.stopped) this.#act();
    });
  }

  disconnect(): void {
    const connection = this.#connection;
    this.#connection = null;
    connection?.close();
    this.#ended(undefined);
  }

  #connect(): boolean {
    if (this.#connection !== null) return true;
    const node: NodeId = this.#random.pick(this.#all.servers.ids);
    const user: ConnectionUser = {
      answered: (reply) => {
        const next = this.#next;
        this.#all.later(0, () => {
          if (this.#next === next && this.#connection === connection) this.#ended(reply);
        });
      },
      broken: () => {
        if (this.#connection !== connection) return;
        this.#connection = null;
        this.#ended(undefined);
      },
    };
    const connection = this.#all.servers.connect(node, user);
    this.#connection = connection;
    return connection !== null;
  }

  #act(): void {
    if (this.#random.chance(1, 12)) this.disconnect();
    if (!this.#connect()) {
      this.think();
      return;
    }
    if (this.#random.chance(1, 2)) this.#put();
    else this.#take();
  }

  #put(): void {
    const key = this.#random.pick(this.#all.keys);
    const element = this.#all.newElement();
    const args = ["rpush", key, element];
    const operation = { kind: "command", db: 0, args, keys: [key], write: true } as const;
    this.#ask({ kind: "operation", operation }, 0, (reply) => {
      if (typeof reply !== "number") return;
      this.#all.witness.did("elements put in");
      this.#all.witness.put(element);
    });
  }

  #take(): void {
    const first = this.#random.below(2);
    const both = [this.#all.keys[first], this.#all.keys[1 - first]].map(String);
    const keys = this.#random.chance(1, 3) ? both : both.slice(0, 1);
    const waitMs = 1 + this.#random.below(WAIT_MS_MOST);
    const taking = { type: "list", before: ["lmpop", "1"], after: ["left"] } as const;
    const ask: LockAsk = {
      kind: "element-wait",
      operation: { kind: "element", db: 0, keys, waitMs, ...taking },
      finish: (reply) => reply,
      none: null,
    };
    this.#ask(ask, waitMs, (reply) => {
      if (reply === undefined || !isArray(reply)) return;
      const [, elements = null] = reply;
      if (!isArray(elements)) return;
      this.#all.witness.did("elements taken");
      this.#all.witness.taken(String(elements[0]));
    });
    if (this.#random.chance(1, 10)) {
      const connection = this.#connection;
      this.#all.later(this.#random.below(waitMs), () => {
        if (this.#connection === connection) connection?.unblock();
      });
    }
  }

  #ask(ask: LockAsk, waitMs: number, then: (reply: Reply | undefined) => void): void {
    const { witness } = this.#all;
    const next = (reply: Reply | undefined): void => {
      if (reply !== undefined && isError(reply) && !EXPECTED.test(reply.text)) {
        throw new Error(`a client of elements was told: ${reply.text}`);
      }
      then(reply);
      this.think();
    };
    this.#next = next;
    this.#all.pending += 1;
    witness.did("operations");
    this.#connection?.send(ask);
    // Leaves a silent node, or closes its connection in the middle of a wait.
    const closes = this.#random.chance(1, 15);
    const patienceMs = closes ? this.#random.below(waitMs + 5) : waitMs + PATIENCE_MS;
    this.#all.later(patienceMs, () => {
      if (this.#next === next) this.disconnect();
    });
  }

  #ended(reply: Reply | undefined): void {
    const next = this.#next;
    if (next === null) return;
    this.#next = null;
    this.#all.pending -= 1;
    next(reply);
  }
}

const EXPECTED = /^(?:TRYAGAIN|CLUSTERDOWN|MISCONF|UNKNOWN) ?/;
