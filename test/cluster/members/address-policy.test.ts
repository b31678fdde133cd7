/** When the leader of group 0 records the address that a node announces. */
import * as assert from "uvu/assert";
import type { ProbeResult } from "../../../src/base/ports.ts";
import { AddressPolicy } from "../../../src/cluster/members/address-policy.ts";
import { wait } from "../../../src/cluster/task.ts";
import type { NodeContext } from "../../../src/router/node-context.ts";
import { suite } from "../../support/suite.ts";

/** Node 1 leads. The member list has node 2 at `public:1`. */
class Leader {
  readonly requests: string[] = [];
  /** Null while node 2 has no link. */
  announced: string | null = "private:1";
  /** The addresses at which node 2 answers. */
  working: readonly string[] = [];
  readonly #policy: AddressPolicy;
  #nowMs = 0;

  constructor() {
    const context = {
      self: 1,
      members: [{ id: 2, address: "public:1" }],
      group: () => ({ summary: { leader: 1, leaderless: false } }),
      clock: { monotonicMs: () => this.#nowMs },
      onEvent: () => undefined,
      outbound: {
        announcedAddressOf: () => this.announced,
        probe: (_: number, address: string, done: (result: ProbeResult) => void) => {
          const works = this.working.includes(address);
          done(works ? { kind: "reached" } : { kind: "unreachable", reason: "no reply" });
        },
      },
    };
    this.#policy = new AddressPolicy(context as unknown as NodeContext, (args) =>
      wait(() => this.requests.push(args.join(" "))),
    );
  }

  /** Runs the policy a minute later, and returns all requests so far. */
  run(state: Partial<Pick<Leader, "announced" | "working">>): readonly string[] {
    Object.assign(this, state);
    this.#nowMs += 60_000;
    this.#policy.run();
    return this.requests;
  }
}

suite("cluster/address-policy", (test) => {
  test("an announced address is recorded once it works and the recorded one does not", () => {
    const leader = new Leader();
    assert.equal(leader.run({ working: [] }), []);
    assert.equal(leader.run({ working: ["private:1"] }), ["paxos.updatenode 2 private:1 public:1"]);
  });

  test("an outage of a recorded address that has worked is not mistaken for an address change", () => {
    const leader = new Leader();
    leader.run({ working: ["public:1", "private:1"] });
    assert.equal(leader.run({ working: ["private:1"] }), []);
    leader.run({ announced: null });
    assert.equal(leader.run({ announced: "private:1" }), []);

    const moved = leader.run({ announced: "new:1", working: ["new:1"] });
    assert.equal(moved, ["paxos.updatenode 2 new:1 public:1"]);
  });
});
