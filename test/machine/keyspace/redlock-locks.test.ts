/** The lock that the votes on the Redlock ports form, as the LOCK commands show it. */
import * as assert from "uvu/assert";
import { REDLOCK_LOCKS_DATABASE } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import { STATE_TOO_LARGE } from "../../../src/machine/error-replies.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { redlockDatabase } from "../../../src/server/server.ts";
import { suite } from "../../support/suite.ts";
import { field } from "../locks/lock-rig.ts";
import { Disk, get, lock, many, one, programCommands } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";

const LEASE_MS = 10_000;

/** Stands in for a node id to address the main port. */
const MAIN = 0;

function at(port: number, operation: Operation): Operation {
  return { ...operation, db: port === MAIN ? 0 : redlockDatabase(port) } as Operation;
}

class Ports extends Group {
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

function assertAbove(token: bigint | null, earlier: bigint | null): void {
  assert.ok(token !== null && earlier !== null && token > earlier, `${token} after ${earlier}`);
}

const BREAK = { kind: "lock-break", db: 0, key: "k", reason: "stuck", address: "a:1" } as const;

suite("machine/quorum-locks", (test) => {
  test("Redlock votes are one lock with one token on every Redlock port and on the main port", () => {
    const rig = new Ports(0);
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

  test("a value that takes the lock again gets a new token [V4]", () => {
    const rig = new Ports(0);
    rig.vote("alice", 1, 2);
    const first = rig.tokenAt();
    rig.unlock(1, 2);

    assert.is(rig.tokenAt(), null);
    rig.vote("alice", 3);
    assertAbove(rig.tokenAt(), first);
  });

  for (const port of [MAIN, 3]) {
    test(`LOCK.BREAK on port ${port} deletes the holder's votes`, () => {
      const rig = new Ports(0);
      rig.vote("alice", 1, 2);

      assert.is(rig.apply(at(port, { ...BREAK, kind: "lock-revoke" })), 1);
      assert.is(rig.holder("owner"), "alice");
      assert.is(rig.apply(at(port, BREAK)), 1);
      assert.equal(rig.each([1, 2, 3], get("k")), [null, null, null]);
      assert.equal(rig.news(), ["acquired alice", "revoked alice", "broken alice"]);
      const info = rig.read(at(2, one("lock-info", "k")));
      assert.is(field(field(info, "last-break"), "reason"), "stuck");
      assert.is(rig.apply(at(port, BREAK)), 0);
    });
  }

  test("a script sees the locks that its votes form, and a rollback undoes them", () => {
    const rig = new Ports(0, { commands: programCommands });
    const votes = [lock("k", "alice", LEASE_MS), lock("l", "alice", LEASE_MS)];
    const steps = [...votes, one("lock-token", "k")];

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
    const rig = new Ports(0);
    rig.vote("alice", 1, 2, 3);
    rig.apply({ kind: "flush", db: null }, { kind: "flush", db: redlockDatabase(1) });

    assert.equal(rig.news(), ["acquired alice"]);
    rig.apply({ kind: "flush", db: redlockDatabase(2) });
    assert.equal(rig.news(), ["released alice"]);
  });

  test("a lock keeps its token through a restart and a slot move", () => {
    const rig = new Ports(0);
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
    next.unlock(1, 2, 3);
    next.vote("bob", 1, 2);
    assertAbove(next.tokenAt(), token);
    assert.equal(next.news(), ["released alice", "acquired bob"]);
  });

  test("LOCK.LIST on the main port returns each lock of both kinds once, at any page size", () => {
    const rig = new Ports(0);
    const random = new Prng(1);
    const keys = Array.from({ length: 40 }, (_, key) => `key ${key}`);
    for (const key of keys) {
      rig.each(random.chance(1, 2) ? [MAIN] : [1, 2], lock(key, "alice", LEASE_MS));
    }

    for (const count of [1, 2, 3, 7, 100]) assert.equal(rig.listed(MAIN, count), keys.toSorted());
  });

  test("a lock shows the client of its own votes", () => {
    const rig = new Ports(0);
    for (const port of [1, 2]) rig.from("10.0.0.1:5", at(port, lock("k", "alice", LEASE_MS)));

    assert.is(rig.holder("address"), "10.0.0.1:5");
  });

  test("at the memory limit, a vote that is accepted has room for its lock [K5]", () => {
    for (let stateBytesMax = 2_000; stateBytesMax < 2_600; stateBytesMax += 20) {
      const rig = new Ports(0, { stateBytesMax });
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
});
