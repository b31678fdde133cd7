/** The values of applied entries, which the log moves into reused memory. */
import * as assert from "uvu/assert";
import { Log } from "../../src/paxos/log.ts";
import { Outbox } from "../../src/paxos/outbox.ts";
import { suite } from "../support/suite.ts";

const BALLOT = 1;

function valueOf(index: number): Uint8Array {
  return new Uint8Array(1_000 * (index % 7)).fill(1 + (index % 100));
}

function newLog(): Log {
  const recovered = { promised: BALLOT, accepted: [], appliedIndex: 0 };
  return new Log(recovered, new Outbox(1), () => undefined);
}

function applyThrough(log: Log, through: number): void {
  for (let index = log.applied + 1; index <= through; index += 1) {
    log.accept(index, BALLOT, valueOf(index));
    log.chooseThrough(index, BALLOT);
    log.apply(index);
  }
}

function assertValues(log: Log): void {
  for (let index = log.cut + 1; index <= log.applied; index += 1) {
    const value = log.get(index)?.value;
    assert.ok(
      value !== undefined && Buffer.compare(value, valueOf(index)) === 0,
      `log index ${index}`,
    );
  }
}

suite("paxos/log", (test) => {
  test("a large entry releases its original buffer as soon as it is applied", () => {
    const log = newLog();
    const large = new Uint8Array(100_000).fill(7);
    log.accept(1, BALLOT, large);
    log.chooseThrough(1, BALLOT);
    log.apply(1);

    assert.ok(log.get(1)?.value !== large);
    assert.equal(log.get(1)?.value, large);
  });

  test("an old applied entry keeps its value, but releases its original buffer", () => {
    const log = newLog();
    applyThrough(log, 1);
    const buffer = log.get(1)?.value;
    applyThrough(log, 50);

    assert.ok(log.get(1)?.value !== buffer);
    assertValues(log);
  });

  test("values survive truncation, snapshots and acceptance in a higher ballot", () => {
    const log = newLog();
    const changes = [
      () => log.cutThrough(log.applied - 30),
      () => log.cutThrough(log.applied - 2),
      () => {
        log.accept(log.applied - 29, BALLOT + 1, valueOf(log.applied - 29));
        log.cutThrough(log.applied - 30);
      },
      () => log.cover(log.applied),
      () => log.install(log.chosen + 20),
    ];
    applyThrough(log, 50);
    for (const change of changes) {
      change();
      applyThrough(log, log.applied + 50);
      assertValues(log);
    }
  });
});
