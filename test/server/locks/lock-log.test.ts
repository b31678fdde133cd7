/** Unit tests of the log of long waits and holds: when it logs, how much it logs at once, and when it drops entries. */
import * as assert from "uvu/assert";
import type { LockEventKind } from "../../../src/machine/events.ts";
import type { SetOperation } from "../../../src/machine/operation.ts";
import { LockLog, type LockLogLine } from "../../../src/server/locks/lock-log.ts";
import { suite } from "../../support/suite.ts";
import { lockEvent } from "../../support/events.ts";
import { Subscriptions } from "../../../src/group/subscriptions.ts";

class Rig {
  readonly lines: LockLogLine[] = [];
  readonly log: LockLog;
  readonly client = { address: "a:1", name: "billing", blocked: false };
  #nowMs = 0;
  #task: () => void = () => undefined;
  readonly #events = new Subscriptions();

  constructor(thresholds: { readonly waitMs: number; readonly holdMs: number }) {
    this.log = new LockLog({
      ...thresholds,
      clock: { monotonicMs: () => this.#nowMs },
      scheduler: {
        after: (_, task) => {
          this.#task = task;
          return () => undefined;
        },
      },
      events: this.#events,
      write: (line) => this.lines.push(line),
    });
  }

  /** Advances time, running one check per second. */
  pass(seconds: number): void {
    for (let second = 0; second < seconds; second += 1) {
      this.#nowMs += 1_000;
      this.#task();
    }
  }

  take(key: string): void {
    this.log.noteRequest(this.client, taking(key));
    this.happens("acquired", key);
  }

  happens(kind: LockEventKind, key: string): void {
    this.#events.deliver("notify", [lockEvent({ kind, key })]);
  }

  get told(): string[] {
    return this.lines.map(({ event, key }) => `${event} ${key}`);
  }
}

function taking(key: string): SetOperation {
  return {
    ...{ kind: "set", db: 0, key, value: "me", when: "nx", compare: "" },
    ...{ expireMode: "after", expireMs: 60_000, answer: "status" },
  } as SetOperation;
}

const waiting = {
  ...{ kind: "lock-acquire-all", db: 0, keys: ["job"], owner: "me", waitMs: 60_000 },
} as unknown as Parameters<LockLog["noteWait"]>[1];

suite("server/lock-log", (test) => {
  test("a long hold is logged once and again at its end, and a short hold is not logged", () => {
    const rig = new Rig({ waitMs: 0, holdMs: 3_000 });
    rig.take("long");
    rig.take("short");
    rig.pass(2);
    assert.equal(rig.told, []);
    rig.happens("released", "short");
    rig.pass(5);
    assert.equal(rig.told, ["holds long"]);
    rig.happens("expired", "long");
    assert.equal(rig.told, ["holds long", "ended long"]);
    assert.equal([rig.lines[1]?.end, rig.lines[1]?.milliseconds], ["expired", 7_000]);
  });

  test("a lock held by another node's client is not logged", () => {
    const rig = new Rig({ waitMs: 0, holdMs: 1_000 });
    rig.happens("acquired", "job");
    rig.pass(5);
    assert.equal(rig.told, []);
  });

  test("at most 20 lines per second are logged, and the rest follow later", () => {
    const rig = new Rig({ waitMs: 0, holdMs: 1_000 });
    for (let key = 0; key < 50; key += 1) rig.take(`job-${key}`);
    rig.pass(1);
    assert.is(rig.lines.length, 20);
    rig.pass(2);
    assert.is(new Set(rig.told).size, 50);
  });

  test("a long wait is logged only if its client is still blocked", () => {
    const rig = new Rig({ waitMs: 2_000, holdMs: 0 });
    const finish = rig.log.noteWait(rig.client, waiting, undefined);
    rig.pass(1);
    assert.is(finish?.(null), null);
    rig.pass(5);
    assert.equal(rig.told, []);
    rig.log.noteWait(rig.client, waiting, undefined);
    rig.pass(5);
    assert.equal(rig.told, [], "the connection has closed");
    rig.client.blocked = true;
    rig.log.noteWait(rig.client, waiting, undefined);
    rig.pass(5);
    assert.equal(rig.told, ["waits job"]);
  });
});
