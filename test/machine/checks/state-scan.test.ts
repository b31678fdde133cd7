/** The steps of PAXOS.VERIFY over a table that has no order. */
import * as assert from "uvu/assert";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import { suite } from "../../support/suite.ts";
import { Rig } from "../machine-fixture.ts";

const RECORDS = 24;

/** Returns each step's hash. A release that skips a number leaves only a sequence record. */
function scanOfLongRecords(changed: number | null): number[] {
  const rig = new Rig();
  for (let record = 0; record < RECORDS; record += 1) {
    const key = `${record}`.padEnd(60_000, record === changed ? "x" : "k");
    const parsed = machineCommands.parse(["lock.release", key, "owner"], 0, FEATURE_LEVEL);
    assert.ok(parsed.kind === "operation" && parsed.operation.kind === "lock-release");
    rig.apply({ ...parsed.operation, sequence: { id: "id", number: 5 } });
  }
  const hashes: number[] = [];
  let cursor = 0;
  do {
    const [next, hash] = rig.apply({ kind: "state-scan", cursor }) as [number, number];
    hashes.push(hash);
    cursor = next;
  } while (cursor !== 0);
  return hashes;
}

suite("machine/state-scan", (test) => {
  test("a few records with long keys take several steps, and each record is in exactly one", () => {
    const hashes = scanOfLongRecords(null);

    assert.is(hashes.length, 4);
    for (let record = 0; record < RECORDS; record += 1) {
      assert.is(scanOfLongRecords(record).filter((hash, step) => hash !== hashes[step]).length, 1);
    }
  });
});
