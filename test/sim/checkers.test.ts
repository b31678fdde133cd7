/** Tests that each checker rejects a history that violates its rule and accepts a valid history. */
import * as assert from "uvu/assert";
import type { Commit } from "../../src/base/ports.ts";
import type { Reply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import type { LockOutcome } from "../support/events.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { Acknowledged } from "./checkers/acknowledged.ts";
import { Agreement, markOf } from "./checkers/agreement.ts";
import { AtomicPuts } from "./checkers/atomic-puts.ts";
import { Bounds } from "./checkers/bounds.ts";
import type {
  Checker,
  ConsensusView,
  MachineView,
  NodeView,
  Step,
  WorldView,
} from "./checkers/checker.ts";
import { feed, Violation } from "./checkers/checker.ts";
import { Exclusion } from "./checkers/exclusion.ts";
import { GroupTimeIsSlow } from "./checkers/group-time.ts";
import { Linearizable } from "./checkers/linearizable.ts";
import { Memory } from "./checkers/memory.ts";
import { OneLease } from "./checkers/one-lease.ts";
import { SameState } from "./checkers/same-state.ts";
import { TokensRise } from "./checkers/tokens.ts";
import type { Call } from "./history.ts";
import { operationOf } from "./clients/clients.ts";
import { suite } from "../support/suite.ts";
import { acquired, call, KEY, read, refused, released } from "./histories.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

const stored = (node: number, ballot: number, text: string, index = 1): Step => ({
  kind: "durable",
  node,
  commit: { log: [{ group: 0, index, ballot, value: bytes(text) }], promises: [] },
});

const promised = (node: number, ballot: number): Step => {
  const commit: Commit = { log: [], promises: [{ group: 0, ballot }] };
  return { kind: "durable", node, commit };
};

const committed = (node: number, text: string, index = 1, life = 1): Step => ({
  kind: "committed",
  node,
  life,
  group: 0,
  index,
  value: bytes(text),
  voters: null,
});

const machine = (overrides: Partial<MachineView> = {}): MachineView => ({
  nowMs: 0,
  appliedIndex: 0,
  digest: () => "same",
  read: () => null,
  ...overrides,
});

const restored = (node: number, ballot: number): Step => ({
  kind: "restored",
  node,
  life: 2,
  group: 0,
  appliedIndex: 0,
  promised: ballot,
  machine: machine(),
});

interface Applied {
  readonly node?: number;
  readonly index?: number;
  readonly stampMs?: number;
  readonly operations?: readonly Operation[];
  readonly replies?: readonly Reply[];
  readonly outcomes?: readonly LockOutcome[];
  readonly machine?: MachineView;
}

const applied = (overrides: Applied = {}): Step => ({
  kind: "applied",
  node: overrides.node ?? 1,
  group: 0,
  index: overrides.index ?? 1,
  entry: {
    level: 0,
    nowMs: overrides.stampMs ?? 0,
    wallMs: 0,
    operations: overrides.operations ?? [],
    proposal: null,
    origins: [],
  },
  isVoid: false,
  replies: overrides.replies ?? [],
  outcomes: overrides.outcomes ?? [],
  machine: overrides.machine ?? machine(),
  nowMs: 0,
});

const paxos = (overrides: Partial<ConsensusView> = {}): ConsensusView => ({
  isLeader: false,
  hasLease: () => false,
  promised: 0,
  chosenIndex: 0,
  appliedIndex: 0,
  nextIndex: 1,
  recoveredIndex: 0,
  ...overrides,
});

const node = (
  id: number,
  clockMs: number,
  group: { paxos?: ConsensusView; machine?: MachineView },
): NodeView => ({
  id,
  clockMs,
  awakeSinceMs: -Infinity,
  groups: [{ id: 0, paxos: group.paxos ?? paxos(), machine: group.machine ?? machine() }],
});

const world = (...nodes: readonly NodeView[]): WorldView => ({ nowMs: 0, nodes });

const returned = (ended: Call): Step => ({ kind: "returned", call: ended, nowMs: 0 });
const invoked = (begun: Call): Step => ({ kind: "invoked", call: begun, nowMs: 0 });

/** Passes the steps to the checker, and asserts that only the last step causes a violation. */
function fires(checker: Checker, pattern: RegExp, ...steps: readonly Step[]): void {
  for (const step of steps.slice(0, -1)) feed(checker, step);
  assert.throws(
    () => {
      for (const step of steps.slice(-1)) feed(checker, step);
    },
    (thrown: unknown) => thrown instanceof Violation && pattern.test(thrown.message),
  );
}

function passes(checker: Checker, ...steps: readonly Step[]): void {
  for (const step of steps) feed(checker, step);
}

const throwsViolation = (run: () => void): void => {
  assert.throws(run, (thrown: unknown) => thrown instanceof Violation);
};

suite("sim/checkers", (test) => {
  const agreement = (): Agreement => new Agreement(1, [1, 2, 3]);

  test("two values in one log index and ballot are detected on the disks [P1]", () => {
    fires(agreement(), /\[P1\]/, stored(1, 257, "x"), stored(2, 257, "y"));
  });

  test("a log index committed with two values is detected [P2]", () => {
    const both = [stored(1, 257, "x"), stored(2, 257, "x"), committed(1, "x")];
    fires(agreement(), /\[P2\]/, ...both, committed(2, "y"));
    passes(agreement(), ...both, committed(2, "x"));
  });

  test("a commit that no majority of disks has is detected [P3]", () => {
    fires(agreement(), /\[P3\]/, stored(1, 257, "x"), committed(1, "x"));
    fires(agreement(), /\[P3\]/, stored(1, 257, "x"), stored(2, 513, "x"), committed(1, "x"));
  });

  test("an out-of-order commit is detected, but a replay after a restart passes [P6]", () => {
    const all = [1, 2, 3].flatMap((index) => [
      stored(1, 257, "x", index),
      stored(2, 257, "x", index),
    ]);
    fires(agreement(), /\[P6\]/, ...all, committed(1, "x", 1), committed(1, "x", 3));
    passes(
      agreement(),
      ...all,
      committed(1, "x", 1),
      committed(1, "x", 2),
      committed(1, "x", 1, 2),
    );
  });

  const memory = (value: string | null = null): Memory =>
    new Memory({
      committed: () => (value === null ? null : markOf(bytes(value))),
      isAccepted: () => false,
    });

  test("an acceptance below a durable promise is detected [P3]", () => {
    fires(memory(), /\[P3\]/, promised(1, 513), stored(1, 257, "x"));
    passes(memory(), promised(1, 513), stored(2, 257, "x"), stored(1, 513, "x"));
    passes(memory("x"), promised(1, 513), stored(1, 257, "x"));
  });

  test("a value below the promised ballot may be stored if a majority has already chosen it [P3]", () => {
    const both = (): Checker => {
      const agreement = new Agreement(1, [1, 2, 3]);
      const checker = new Memory(agreement);
      return {
        name: checker.name,
        onStep: (step) => {
          feed(agreement, step);
          feed(checker, step);
        },
      };
    };
    const [one, two] = [stored(2, 257, "x"), stored(3, 257, "x")];
    passes(both(), one, two, promised(1, 513), stored(1, 257, "x"));
    fires(both(), /\[P3\]/, one, promised(1, 513), stored(1, 257, "x"));
    fires(both(), /\[P3\]/, one, stored(3, 258, "x"), promised(1, 513), stored(1, 257, "x"));
  });

  test("a log index that goes back to a lower ballot is detected [P2]", () => {
    fires(memory("x"), /\[P2\]/, stored(1, 513, "x"), stored(1, 257, "x"));
  });

  test("a promise that a restart has forgotten is detected [P3]", () => {
    fires(memory(), /restarts/, promised(1, 513), restored(1, 257));
    fires(memory(), /restarts/, stored(1, 513, "x"), restored(1, 257));
    passes(memory(), promised(1, 513), restored(1, 513));
  });

  test("replicas with other answers, stamps or digests are detected", () => {
    const check = (): SameState => new SameState(1);
    fires(check(), /otherwise/, applied({ replies: [1] }), applied({ node: 2, replies: [2] }));
    fires(check(), /otherwise/, applied({ stampMs: 1 }), applied({ node: 2, stampMs: 2 }));
    const other = machine({ digest: () => "other" });
    fires(
      check(),
      /digest/,
      applied({ index: 16 }),
      applied({ node: 2, index: 16, machine: other }),
    );
    passes(check(), applied({ replies: [OK, [1]] }), applied({ node: 2, replies: [OK, [1]] }));
    throwsViolation(() => {
      check().onState(world(node(1, 0, {}), node(2, 0, { machine: other })));
    });
  });

  test("two leases at once are detected [P8]", () => {
    const leader = (until: number): { paxos: ConsensusView } => ({
      paxos: paxos({ isLeader: true, hasLease: (nowMs) => nowMs < until }),
    });
    throwsViolation(() => {
      new OneLease().onState(world(node(1, 10, leader(11)), node(2, 500, leader(501))));
    });
    new OneLease().onState(world(node(1, 10, leader(10)), node(2, 500, leader(501))));
  });

  test("group time that runs faster than true time is detected", () => {
    const proposed = (index: number, nowMs: number): Step => ({
      kind: "proposed",
      node: 1,
      group: 0,
      index,
      value: bytes("x"),
      nowMs,
    });
    const check = (): GroupTimeIsSlow =>
      new GroupTimeIsSlow({
        groups: 1,
        driftPpm: 0,
        committed: () => markOf(bytes("x")),
        turnBeganMs: () => 1_000,
      });
    const first = [proposed(1, 1_000), applied({ index: 1, stampMs: 50 }), proposed(2, 1_010)];
    fires(check(), /ahead/, ...first, applied({ index: 2, stampMs: 80 }));
    passes(check(), ...first, applied({ index: 2, stampMs: 60 }));
    passes(check(), ...first, applied({ index: 2, stampMs: 50 }));
  });

  const exclusion = (): Exclusion => new Exclusion(0, () => true);

  test("a second holder within a lease is detected", () => {
    const first = [
      invoked(call(0, 1, acquired("a", 100))),
      returned(call(0, 1, acquired("a", 100))),
    ];
    fires(
      exclusion(),
      /holds/,
      ...first,
      returned(call(50, 60, { ...acquired("b", 100), client: 2 })),
    );
    passes(exclusion(), ...first, returned(call(50, 101, { ...acquired("b", 100), client: 2 })));
    const release = invoked(call(10, Infinity, released("a", 1)));
    passes(exclusion(), ...first, returned(call(-50, 60, { ...acquired("b", 100), client: 2 })));
    passes(exclusion(), ...first, release, returned(call(50, 60, acquired("b", 100))));
  });

  test("a rejected extension by the current holder is detected", () => {
    const extend = call(10, 11, { kind: "extend", key: KEY, owner: "a", ttlMs: 100, reply: 0 });
    fires(
      exclusion(),
      /cannot extend/,
      returned(call(0, 1, acquired("a", 100))),
      invoked(extend),
      returned(extend),
    );
  });

  test("a token that does not rise from holder to holder is detected", () => {
    const token = (atMs: number, reply: string, client: number): Step =>
      returned(call(atMs, atMs + 1, { kind: "token", key: KEY, reply, client }));
    const taken = (atMs: number, owner: string, client: number): Step =>
      returned(call(atMs, atMs + 1, { ...acquired(owner, 100), client }));
    const first = [taken(0, "a", 1), token(2, "7", 1), taken(200, "b", 2)];
    fires(exclusion(), /token/, ...first, token(202, "7", 2));
    fires(exclusion(), /token/, taken(0, "a", 1), token(2, "7", 1), token(4, "8", 1));
    passes(exclusion(), ...first, token(202, "8", 2));
  });

  test("a machine whose tokens do not rise is detected", () => {
    const grant = (index: number, token: string): Step =>
      applied({
        index,
        operations: [operationOf(acquired(`o${index}`, 100))],
        replies: [OK],
        machine: machine({
          read: (operation) => (operation.kind === "get" ? `o${index}` : token),
        }),
      });
    const token = "8900000000000005";
    fires(new TokensRise(1), /goes from \d+5 to \d+5/, grant(1, token), grant(2, token));
    fires(new TokensRise(1), /below the floor/, grant(1, "5"));
    passes(new TokensRise(1), grant(1, token), grant(2, "18014398509481984"));
  });

  test("an answered write that nobody applied is detected", () => {
    const write = call(0, 1, acquired("a", 100));
    fires(new Acknowledged(1), /answered/, returned(write));
    passes(
      new Acknowledged(1),
      applied({ operations: [operationOf(write.action)] }),
      returned(write),
    );
  });

  test("a refused write that is applied is detected", () => {
    const write = call(0, 1, refused("a"));
    write.outcome = "refused";
    const checker = new Acknowledged(1);
    checker.onHistory([write]);
    feed(checker, applied({ operations: [operationOf(write.action)] }));
    throwsViolation(() => {
      checker.onHistory([write]);
    });
  });

  test("a history that is not linearizable is detected", () => {
    const checker = new Linearizable({ driftPpm: 0 }, () => true);
    checker.onHistory([call(0, 1, acquired("a", 100)), call(2, 3, read("a"))]);
    assert.is(checker.judged, 1);
    throwsViolation(() => {
      checker.onHistory([call(0, 1, acquired("a", 100)), call(2, 3, read(null))]);
    });
  });

  test("a read that sees half of what was written together is detected", () => {
    const both = (reply: Reply): Step =>
      returned(call(0, 1, { kind: "get-all", keys: ["{a}1", "{a}2"], reply }));
    passes(new AtomicPuts(), both(["x", "x"]));
    fires(new AtomicPuts(), /reads/, both(["x", "y"]));
  });

  test("more pending proposals than the window allows are detected", () => {
    const open = (nextIndex: number): WorldView =>
      world(node(1, 0, { paxos: paxos({ isLeader: true, nextIndex }) }));
    new Bounds(2).onState(open(3));
    throwsViolation(() => {
      new Bounds(2).onState(open(100));
    });
  });
});
