/** Routes keys as a Redis Cluster client does. */
import { HASH_SLOTS, hashSlot } from "../../src/base/slots/hash-slot.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import type { Line, Route } from "./load.ts";
import type { Testbed } from "./testbed.ts";

export class SlotRouter {
  /** By port. */
  readonly lines = new Map<number, Line>();
  readonly #table = Array.from<Line | undefined>({ length: HASH_SLOTS });
  readonly #testbed: Testbed;
  readonly #port: number;
  readonly #user: string | undefined;

  /** `port` is the Cluster port of any node. Call {@link refresh} before the first request. */
  constructor(testbed: Testbed, port: number, user?: string) {
    this.#testbed = testbed;
    this.#port = port;
    this.#user = user;
  }

  readonly route: Route = (key) => this.#table[hashSlot(key)];

  async refresh(): Promise<this> {
    const client = await RespClient.connect({ port: this.#port });
    if (this.#user !== undefined) await client.call("AUTH", this.#user, this.#user);
    const ranges = (await client.call("CLUSTER", "SLOTS")) as [number, number, [string, number]][];
    client.close();
    for (const [first, last, [, port]] of ranges) {
      if (!this.lines.has(port)) this.lines.set(port, await this.#testbed.line(port, this.#user));
      this.#table.fill(this.lines.get(port), first, last + 1);
    }
    return this;
  }
}
