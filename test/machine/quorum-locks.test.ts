/** Below the feature `firstVote`, a quorum of votes on the Redlock ports is one lock, with one token. */
import * as assert from "uvu/assert";
import {
  LOCK_BREAK_KEPT_MS,
  REDLOCK_LOCKS_DATABASE,
  REDLOCK_RECOUNT_MAX,
} from "../../src/base/limits.ts";
import { Prng } from "../../src/base/prng.ts";
import type { Reply } from "../../src/base/reply.ts";
import { OK } from "../../src/base/reply.ts";
import { STATE_TOO_LARGE } from "../../src/machine/error-replies.ts";
import { FEATURES, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { quorumToLog } from "../../src/replica/redlock-quorum.ts";
import { redlockDatabase } from "../../src/server/server.ts";
import { eventsOf, lockEventsOf } from "../support/events.ts";
import { suite } from "../support/suite.ts";
import { asking, field } from "./locks/lock-rig.ts";
import {
  Disk,
  expire,
  get,
  increment,
  localEntry,
  lock,
  many,
  one,
  programCommands,
  set,
} from "./machine-fixture.ts";
import { Group } from "./moves/move-rig.ts";

const LEASE_MS = 10_000;

/** Stands in for a node id to address the main port. */
const MAIN = 0;

function at(port: number, operation: Operation): Operation {
  return { ...operation, db: port === MAIN ? 0 : redlockDatabase(port) } as Operation;
}

const LEVEL = FEATURES.firstVote - 1;

class Ports extends Group {
  constructor(id: number, options: ConstructorParameters<typeof Group>[1] = {}) {
    super(id, { level: LEVEL, ...options });
  }

  /** Applies an entry that sets the quorum. */
  quorum(redlockQuorum: number): this {
    const { machine, nowMs, wallMs } = this;
    const entry = { ...localEntry({ nowMs, wallMs, operations: [] }), level: LEVEL, redlockQuorum };
    machine.apply(entry, machine.appliedIndex + 1);
    this.events.push(...lockEventsOf(machine));
    return this;
  }

  /** Sends the operation to each port, one millisecond apart. */
  each(ports: readonly number[], operation: Operation): Reply[] {
    return ports.map((port) => this.pass(1).apply(at(port, operation)));
  }

  vote(owner: string, ...ports: number[]): Reply[] {
    return this.each(ports, lock("k", owner, LEASE_MS));
  }

  unlock(...ports: number[]): void {
    this.each(ports, many("delete", "k"));
  }

  holder(name: string, port = 1): Reply {
    const holders = field(this.read(at(port, one("lock-info", "k"))), "holders");
    return Array.isArray(holders) ? field((holders as Reply[])[0] ?? null, name) : null;
  }

  tokenAt(port = 1): bigint | null {
    const token = this.read(at(port, one("lock-token", "k")));
    return typeof token === "string" ? BigInt(token) : null;
  }

  /** The keys of a full LOCK.LIST iteration. */
  listed(port: number, count = 100): string[] {
    const keys: string[] = [];
    const list = { kind: "lock-list", db: 0, count, match: null, owner: null } as const;
    let cursor = 0;
    do {
      const page = this.read(at(port, { ...list, cursor, which: "all" })) as [number, Reply[]];
      keys.push(...page[1].map((each) => String(field(each, "key"))));
      [cursor] = page;
    } while (cursor !== 0);
    return keys.sort();
  }
}

function cluster(quorum = 2, options = {}): Ports {
  return new Ports(0, options).quorum(quorum);
}

function assertAbove(token: bigint | null, earlier: bigint | null): void {
  assert.ok(token !== null && earlier !== null && token > earlier, `${token} after ${earlier}`);
}

const BREAK = { kind: "lock-break", db: 0, key: "k", reason: "stuck", address: "a:1" } as const;

suite("machine/quorum-locks", (test) => {
  test("a quorum of Redlock votes is one lock with one token on every Redlock port and on the main port", () => {
    const rig = cluster();
    rig.vote("bob", 1);
    rig.vote("alice", 2, 3);
    const token = rig.tokenAt();

    for (const port of [MAIN, 1, 2, 3]) {
      const check = { kind: "lock-check", db: 0, key: "k", token: String(token) } as const;
      assert.equal([rig.holder("owner", port), rig.tokenAt(port)], ["alice", token]);
      assert.is(rig.read(at(port, check)), 1);
      assert.equal(rig.listed(port), ["k"]);
    }
    assert.is(rig.read(get("k")), null, "Redis commands on the main port do not see the lock");
    assert.is(rig.read(one("lock-info", "k", 1)), null, "nor does another database");
  });

  test("minority votes are not locks and have no events", () => {
    const rig = cluster(3);
    rig.vote("alice", 1, 2);
    rig.vote("bob", 3, 4);

    assert.equal(rig.vote("bob", 1), [null]);
    assert.equal(eventsOf(rig.machine, "rejected", "lock-changed"), []);
    assert.equal([rig.tokenAt(), rig.holder("owner"), rig.listed(1)], [null, null, []]);
    rig.unlock(1, 2);
    assert.equal(rig.after(2 * LEASE_MS).news(), []);
  });

  test("an early minority vote that wins later gets the higher token [V4]", () => {
    const rig = cluster();
    rig.vote("bob", 1);
    rig.vote("alice", 2, 3);
    const first = rig.tokenAt();
    rig.unlock(2, 3);
    rig.vote("bob", 2);

    assertAbove(rig.tokenAt(), first);
    assert.equal(rig.news(), ["acquired alice", "released alice", "acquired bob"]);
  });

  for (const ports of [[1], [1, 2, 3], [1, 2, 3, 4, 5]]) {
    test(`${ports.length} ports: a grant, each extension and the release are one event each`, () => {
      const rig = cluster((ports.length + 1) / 2);
      rig.vote("alice", ...ports);
      const token = rig.tokenAt();
      rig.pass(5_000).each(ports, expire("k", LEASE_MS));
      rig.pass(5_000).each(ports.toReversed(), { ...lock("k", "alice", LEASE_MS), when: "xx" });

      assert.is(rig.tokenAt(), token);
      rig.unlock(...ports);
      assert.equal(rig.news(), [
        "acquired alice",
        "renewed alice",
        "renewed alice",
        "released alice",
      ]);
    });
  }

  test("the lease lasts as long as a quorum of the votes [V5]", () => {
    const rig = cluster();
    for (const port of [1, 2, 3]) rig.apply(at(port, lock("k", "alice", port * 1_000)));

    assert.is(rig.holder("remaining-ms"), 2_000);
    assert.equal(rig.after(2_000).news(), ["acquired alice"]);
    assert.equal(rig.after(1).news(), ["expired alice"]);
    assert.is(rig.machine.inspect.expiredKeys, 2);
    assert.equal(rig.after(1_000).news(), []);
  });

  test("a value that regains the quorum gets a new token [V4]", () => {
    const rig = cluster();
    rig.vote("alice", 1, 2);
    const first = rig.tokenAt();
    rig.unlock(1);

    assert.is(rig.tokenAt(), null);
    rig.vote("alice", 3);
    assertAbove(rig.tokenAt(), first);
  });

  test("overwriting a deciding vote breaks the lock, and removing its lease releases it", () => {
    const rig = cluster();
    rig.vote("alice", 1, 2);
    rig.vote("bob", 3);
    rig.each([2], { ...lock("k", "bob", LEASE_MS), when: "always" });
    rig.each([2], set("k", "bob"));

    assert.equal(rig.news(), ["acquired alice", "broken alice", "acquired bob", "released bob"]);
  });

  for (const port of [MAIN, 3]) {
    test(`LOCK.BREAK on port ${port} deletes the holder's votes and no others`, () => {
      const rig = cluster();
      rig.vote("alice", 1, 2);
      rig.vote("bob", 3);

      assert.is(rig.apply(at(port, { ...BREAK, kind: "lock-revoke" })), 1);
      assert.is(rig.holder("owner"), "alice");
      assert.is(rig.apply(at(port, BREAK)), 1);
      assert.equal(rig.each([1, 2, 3], get("k")), [null, null, "bob"]);
      assert.equal(rig.news(), ["acquired alice", "revoked alice", "broken alice"]);
      const info = rig.read(at(2, one("lock-info", "k")));
      assert.is(field(field(info, "last-break"), "reason"), "stuck");
      assert.is(rig.apply(at(port, BREAK)), 0);
    });
  }

  test("a script sees the locks that its votes form, and a rollback undoes them", () => {
    const rig = cluster(2, { commands: programCommands });
    const votes = [lock("k", "alice", LEASE_MS), lock("l", "alice", LEASE_MS)];
    const steps = [...votes, one("lock-token", "k")];
    rig.evaluate(steps, { db: redlockDatabase(1) });
    rig.evaluate(steps, { db: redlockDatabase(2), end: "aborted" });

    assert.equal([rig.listed(1), rig.news()], [[], []]);
    const replies = rig.evaluate(steps, { db: redlockDatabase(2) });
    assert.equal(replies, [OK, OK, String(rig.tokenAt())]);
    assert.equal(rig.listed(1), ["k", "l"]);
    rig.news();
    const release = [many("delete", "k", "l"), one("lock-token", "k")];
    rig.evaluate(release, { db: redlockDatabase(2), end: "aborted" });
    assert.equal([rig.listed(1), rig.news()], [["k", "l"], []]);
  });

  test("flushing a port removes its votes only", () => {
    const rig = cluster();
    rig.vote("alice", 1, 2, 3);
    rig.apply({ kind: "flush", db: null }, { kind: "flush", db: redlockDatabase(1) });

    assert.equal(rig.news(), ["acquired alice"]);
    rig.apply({ kind: "flush", db: redlockDatabase(2) });
    assert.equal(rig.news(), ["released alice"]);
  });

  test("a Redlock lock survives a rise of the quorum, and a lowered quorum grants it to the value with most votes [V6]", () => {
    const rig = cluster();
    rig.vote("alice", 1, 2);
    const token = rig.tokenAt();
    rig.quorum(3).vote("bob", 4, 5);
    rig.pass(5_000).each([1, 2], expire("k", LEASE_MS));

    assert.equal([rig.tokenAt(), rig.holder("remaining-ms")], [token, LEASE_MS - 1]);
    rig.unlock(1);
    assert.is(rig.tokenAt(), null);
    assert.is(rig.quorum(2).holder("owner"), "bob");
    rig.unlock(2);
    rig.vote("carol", 1, 2);
    assert.is(rig.holder("owner"), "bob", "a tie does not change the holder");
    rig.vote("carol", 3);
    assert.is(rig.holder("owner"), "carol");
  });

  test("votes from before the upgrade become a lock, with a token above their own", () => {
    const rig = new Ports(0, { level: FEATURES.redlockLocks - 1 });
    rig.vote("alice", 1, 2);
    const own = rig.tokenAt(2);

    assert.equal(rig.news(), ["acquired alice", "acquired alice"]);
    assert.is(rig.tokenAt(MAIN), null);
    assertAbove(rig.quorum(2).tokenAt(MAIN), own);
    assert.equal(rig.news(), ["acquired alice"]);
  });

  test("pre-upgrade Redlock votes that exceed one entry's limit are counted when they are extended", () => {
    const rig = new Ports(0);
    const others = Array.from({ length: REDLOCK_RECOUNT_MAX }, (_, key) => `${key}`);
    rig.apply(...others.map((key) => at(1, lock(key, "bob", LEASE_MS))));
    rig.vote("alice", 1);

    assert.is(rig.quorum(1).tokenAt(), null);
    rig.each([1], expire("k", LEASE_MS));
    assert.is(rig.holder("owner"), "alice");
  });

  test("a lock keeps its token through a restart and a slot move", () => {
    const rig = cluster();
    rig.vote("alice", 1, 2);
    const token = rig.tokenAt();
    const disk = new Disk();
    disk.write(rig.machine);
    rig.vote("alice", 3);
    disk.write(rig.machine);
    assert.is(disk.restore(rig.options).digest(), rig.machine.digest());
    const next = new Ports(1);
    rig.move(next);

    assert.equal([next.tokenAt(), next.news()], [token, []]);
    assert.is(rig.machine.inspect.counts(REDLOCK_LOCKS_DATABASE).keys, 0);
    next.unlock(1, 2);
    next.vote("bob", 1, 2);
    assertAbove(next.tokenAt(), token);
    assert.equal(next.news(), ["released alice", "acquired bob"]);
  });

  test("a move does not shorten a lease that was counted with a lower quorum [M4]", () => {
    for (const next of [new Ports(1), new Ports(1).quorum(3)]) {
      const rig = cluster();
      rig.vote("alice", 1);
      rig.pass(1_000).vote("alice", 2, 3);
      const remainingMs = Number(rig.quorum(3).holder("remaining-ms"));
      rig.move(next);

      assert.ok(Number(next.holder("remaining-ms")) >= remainingMs);
    }
  });

  test("Redlock votes that move from a group with a lower feature level are counted on arrival", () => {
    const old = new Ports(0, { level: FEATURES.redlockLocks - 1 });
    old.vote("alice", 1, 2);
    const next = new Ports(1).quorum(2);
    old.move(next);

    assert.is(next.holder("owner"), "alice");
  });

  test("LOCK.LIST on the main port returns each lock of both kinds once, at any page size", () => {
    const rig = cluster();
    const random = new Prng(1);
    const keys = Array.from({ length: 40 }, (_, key) => `key ${key}`);
    for (const key of keys) {
      rig.each(random.chance(1, 2) ? [MAIN] : [1, 2], lock(key, "alice", LEASE_MS));
    }

    for (const count of [1, 2, 3, 7, 100]) assert.equal(rig.listed(MAIN, count), keys.toSorted());
  });

  test("locking one name through both kinds of port is reported, in either order", () => {
    const rig = cluster();
    const conflicts = (owner: string, port: number): string[] => {
      rig.vote(owner, port);
      return eventsOf(rig.machine, "redlock-conflict").map(({ key }) => key);
    };

    assert.equal([conflicts("bob", MAIN), conflicts("alice", 1)], [[], []]);
    assert.equal([conflicts("alice", 2), conflicts("alice", 3)], [["k"], []]);
    assert.equal([rig.holder("owner", MAIN), rig.holder("owner", 1)], ["bob", "alice"]);
    rig.unlock(MAIN);
    assert.equal(conflicts("carol", MAIN), ["k"]);
    rig.unlock(MAIN);
    rig.apply(BREAK);
    assert.equal(
      conflicts("dave", MAIN),
      ["k"],
      "the holder of a broken lock may still be working",
    );
    rig.after(LOCK_BREAK_KEPT_MS + 1);
    assert.equal(conflicts("erin", MAIN), []);
  });

  test("LOCK.ACQUIRE on a Redlock port takes a lock of that port alone", () => {
    const rig = cluster();
    rig.each([1, 2], asking("k", "alice"));

    assertAbove(rig.tokenAt(2), rig.tokenAt(1));
    assert.equal([rig.listed(1), rig.listed(3), rig.listed(MAIN)], [["k"], [], []]);
    assert.is(rig.apply(at(1, BREAK)), 1);
    assert.equal([rig.holder("owner", 1), rig.holder("owner", 2)], [null, "alice"]);
  });

  test("on the main port, a hash lock conflicts with a Redlock lock, and a counter does not", () => {
    const rig = cluster();
    rig.vote("alice", 1, 2);
    const conflicts = (...operations: Operation[]): number => {
      rig.apply({ kind: "transaction", watched: [], operations });
      return eventsOf(rig.machine, "redlock-conflict").length;
    };
    const args = ["hincrby", "k", "bob", "1"];
    const hold = { kind: "command", db: 0, args, keys: ["k"], write: true } as const;

    assert.equal([conflicts(increment("k", 1)), rig.holder("owner", MAIN)], [0, "alice"]);
    rig.unlock(MAIN);
    assert.equal([conflicts(hold, expire("k", LEASE_MS)), rig.holder("owner", MAIN)], [1, "bob"]);
  });

  test("a lock shows the client of its own votes, whichever request completes it", () => {
    const rig = cluster(3);
    for (const port of [1, 2]) rig.from("10.0.0.1:5", at(port, lock("k", "alice", LEASE_MS)));

    assert.is(rig.quorum(2).holder("address"), "10.0.0.1:5");
  });

  test("hashes on the Redlock ports are not locks", () => {
    const rig = cluster();
    const args = ["hincrby", "k", "alice", "1"];
    rig.each([1, 2], { kind: "command", db: 0, args, keys: ["k"], write: true });
    rig.each([1, 2], expire("k", LEASE_MS));

    assert.equal([rig.tokenAt(), rig.listed(1), rig.news()], [null, [], []]);
  });

  test("at the memory limit, a vote that is accepted has room for its lock [K5]", () => {
    for (let stateBytesMax = 2_000; stateBytesMax < 2_600; stateBytesMax += 20) {
      const rig = cluster(1, { stateBytesMax });
      let votes = 0;
      while (
        rig.from(`10.0.0.1:${votes}`, at(1, lock(`${votes}`, "alice", LEASE_MS))) !==
        STATE_TOO_LARGE
      )
        votes += 1;

      assert.is(rig.listed(1).length, votes);
      assert.ok(rig.machine.inspect.stateBytes <= stateBytesMax);
    }
  });

  test("a restarted leader logs the Redlock quorum while a member's feature level is unknown", () => {
    const { machine } = new Ports(0).after(1);
    const leader = { level: LEAST_FEATURE_LEVEL, members: 3, redlockQuorum: 0 };

    assert.is(quorumToLog(machine, [at(1, lock("k", "alice", LEASE_MS))], leader), 2);
  });

  test("a leader logs the Redlock quorum with the first vote, and again only when it changes", () => {
    const rig = new Ports(0);
    const leader = { level: FEATURES.redlockLocks as number, members: 3, redlockQuorum: 0 };
    const vote = at(1, lock("k", "alice", LEASE_MS));
    const logged = (changes: Partial<typeof leader>, ...operations: Operation[]): number =>
      quorumToLog(rig.machine, operations, { ...leader, ...changes });

    assert.is(logged({}, lock("k", "alice", LEASE_MS)), 0);
    assert.is(logged({ level: FEATURES.redlockLocks - 1 }, vote), 0);
    assert.equal(
      [1, 2, 3, 4, 5].map((members) => logged({ members }, vote)),
      [1, 2, 2, 3, 3],
    );
    rig.apply(vote);
    assert.is(logged({}), 2, "a vote from before the upgrade needs no further request");
    rig.quorum(2).machine.changeMembers([1, 2, 3], [1, 2, 3, 4]);
    assert.is(logged({ members: 4 }, vote), 0, "a replacement node does not raise the quorum");
    rig.apply({ kind: "cluster-nodes", asOf: 1, nodes: [1, 2, 3, 4, 5, 6] });
    assert.is(logged({}, vote), 3, "with placement, all nodes count");
    assert.is(logged({ redlockQuorum: 2 }, vote), 0);
  });
});
