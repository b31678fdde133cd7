/**
 * Compares blocking pops with Redis 7.0. Several connections pop and push, one step at a time. After each step,
 * every connection must have the same replies from both servers, or be blocked on both.
 */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { setTimeout as sleep } from "node:timers/promises";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withBothServers } from "./both-servers.ts";
import { chosenSeed, programCount, timeLimit } from "./compare-random.ts";

type Args = readonly string[];

interface Step {
  readonly by: number;
  readonly commands: readonly Args[];
}

const CONNECTIONS = 5;

const key = fc.constantFrom("k", "l");
const element = fc.constantFrom("1", "2", "3");
const line = (text: string): fc.Arbitrary<Args> =>
  fc
    .tuple(key, key, element)
    .map(([first, second, value]) =>
      text.replaceAll("K", first).replaceAll("L", second).replaceAll("V", value).split(" "),
    );

const oneOf = (lines: readonly string[]): fc.Arbitrary<Args> => fc.oneof(...lines.map(line));

const waits = fc.oneof(
  {
    weight: 3,
    arbitrary: oneOf([
      "blpop K 0",
      "blpop K L 0",
      "brpop K 0",
      "blmove K L left right 0",
      "brpoplpush K L 0",
      "blmpop 0 2 K L right count 2",
    ]),
  },
  { weight: 1, arbitrary: oneOf(["bzpopmin K 0", "bzpopmax K L 0", "bzmpop 0 1 K max"]) },
);
const feeds = fc.oneof(
  { weight: 4, arbitrary: oneOf(["rpush K V", "lpush K V V", "rpush K 1 2 3 V"]) },
  {
    weight: 1,
    arbitrary: oneOf(["zadd K V L 7 x", "rename K L", "copy K L", "rpoplpush K L", "set K V"]),
  },
  { weight: 2, arbitrary: oneOf(["del K L"]) },
);
const transaction = fc
  .array(fc.oneof({ weight: 3, arbitrary: feeds }, { weight: 1, arbitrary: waits }), {
    minLength: 1,
    maxLength: 4,
  })
  .map((commands): readonly Args[] => [["multi"], ...commands, ["exec"]]);
const script = fc.tuple(key, element).map(([name, value]): readonly Args[] => {
  const body = "redis.call('rpush',KEYS[1],ARGV[1]) return redis.call('lpush',KEYS[1],'first')";
  return [["eval", body, "1", name, value]];
});

/** The first connection pushes the elements that the others wait for. */
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({
    by: fc.integer({ min: 1, max: CONNECTIONS - 1 }),
    commands: waits.map((one) => [one]),
  }),
  fc.record({
    by: fc.constant(0),
    commands: fc.oneof(
      { weight: 5, arbitrary: feeds.map((one) => [one]) },
      { weight: 1, arbitrary: transaction },
      { weight: 1, arbitrary: script },
    ),
  }),
);

/** One server with its connections. */
class Side {
  readonly #port: number;
  readonly #control: RespClient;
  #clients: { readonly client: RespClient; owed: number; answers: string[] }[] = [];

  constructor(port: number, control: RespClient) {
    this.#port = port;
    this.#control = control;
  }

  async begin(): Promise<void> {
    for (const { client } of this.#clients) client.close();
    await this.#until((blocked) => blocked === 0);
    await this.#control.call("FLUSHALL");
    this.#clients = await Promise.all(
      Array.from({ length: CONNECTIONS }, async () => ({
        client: await RespClient.connect({ port: this.#port }),
        owed: 0,
        answers: [],
      })),
    );
  }

  /**
   * Sends the commands unless the connection is blocked. Resolves when every connection has its replies or is blocked.
   */
  async step({ by, commands }: Step): Promise<readonly string[]> {
    const sender = this.#clients[by];
    if (sender !== undefined && sender.owed === 0) {
      for (const args of commands) {
        sender.owed += 1;
        void sender.client.call(...args).then(
          (reply) => {
            sender.owed -= 1;
            sender.answers.push(JSON.stringify(reply));
          },
          () => undefined,
        );
      }
    }
    await this.#until((blocked) => blocked === this.#waiting);
    return this.#clients.map(({ answers }) => answers.splice(0).join(" "));
  }

  get #waiting(): number {
    return this.#clients.filter(({ owed }) => owed > 0).length;
  }

  async #until(ready: (blocked: number) => boolean): Promise<void> {
    for (let calm = 0, tries = 0; calm < 2; tries += 1) {
      // After this write, every earlier command has either been answered or is blocked.
      await this.#control.call("DEL", "nothing");
      const info = String(await this.#control.call("INFO", "clients"));
      const blocked = Number(/blocked_clients:(\d+)/.exec(info)?.[1]);
      calm = ready(blocked) ? calm + 1 : 0;
      if (tries > 5_000) throw new Error(`${blocked} wait, not ${this.#waiting}`);
      if (calm === 0) await sleep(1);
    }
  }

  close(): void {
    for (const { client } of this.#clients) client.close();
    this.#control.close();
  }
}

suite(
  "differential/blocking",
  (test) => {
    test("blocked clients receive elements in the same order as in Redis", async () => {
      await withBothServers({}, async ({ ports }) => {
        const open = async (port: number): Promise<Side> =>
          new Side(port, await RespClient.connect({ port }));
        const sides = [await open(ports.redis), await open(ports.paxlock)] as const;
        let steps = 0;
        let served = 0;
        try {
          await fc.assert(
            fc.asyncProperty(fc.array(step, { minLength: 8, maxLength: 30 }), async (program) => {
              await Promise.all(sides.map((side) => side.begin()));
              for (const one of program) {
                const [theirs, ours] = await Promise.all(sides.map((side) => side.step(one)));
                assert.equal(ours, theirs, JSON.stringify(one));
                steps += 1;
                served += (ours ?? []).filter((text, by) => text !== "" && by !== one.by).length;
              }
            }),
            { seed: chosenSeed(), numRuns: programCount(60), includeErrorInReport: true },
          );
        } finally {
          for (const side of sides) side.close();
        }
        console.log(`summary: ${steps} steps, ${served} who waited were served`);
        assert.ok(served > 50);
      });
    });
  },
  { needs: "redis-server", timeoutMs: timeLimit(90_000) },
);
