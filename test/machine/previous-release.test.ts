/** At the feature level of the frozen machine, the live machine stores exactly what the frozen one does. */
// runner: slow
import fc from "fast-check";
import * as assert from "uvu/assert";
import { FIRST_TENANT_DATABASE } from "../../src/base/limits.ts";
import { Prng } from "../../src/base/prng.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import type { Entry } from "../../src/machine/entry.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import { nxSessionId } from "../../src/machine/locks/polling/nx-request.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { redlockDatabase } from "../../src/server/server.ts";
import { ANY_KEYS, dataCommand } from "../differential/commands.ts";
import { newEngine } from "./script/script-fixture.ts";
import { suite } from "../support/suite.ts";
import { FrozenRig } from "./frozen-rig.ts";
import { asking, askingAll, ending } from "./locks/lock-rig.ts";
import { Disk, localEntry, withIndexes } from "./machine-fixture.ts";
import { randomOperation, WORDS } from "./random-commands.ts";

const OLD_ENTRIES = 60;
const ENTRIES = 120;
const DATABASES = [0, 0, 0, FIRST_TENANT_DATABASE, redlockDatabase(1), redlockDatabase(2)];

const TENANT: Operation = {
  ...{ kind: "command", db: 0, keys: [], write: true },
  args: `tenant set t adopt database ${FIRST_TENANT_DATABASE} id 1 groups 1 locks 3 rate 1`.split(
    " ",
  ),
};

function drawOperation(random: Prng, dataCommands: readonly string[][]): Operation {
  const db = random.pick(DATABASES);
  if (random.chance(3, 4)) return randomOperation(random, dataCommands, db);
  const [keys = [], owners = []] = [WORDS["key"], WORDS["owner"]];
  const session = random.pick(["a", "b", "c"]);
  if (random.chance(1, 6)) return ending(session, random.pick([0, 30]));
  const isNx = db === 0 && random.chance(1, 3);
  const terms = {
    ...{ db, ttlMs: 40, waitMs: 200, request: 1 + random.below(1_000_000) },
    ...(isNx ? { session: nxSessionId(session) } : { session, bind: random.chance(1, 3) }),
  };
  return random.chance(1, 5)
    ? askingAll(keys.slice(1), random.pick(owners), terms)
    : asking(random.pick(keys), random.pick(owners), terms);
}

suite(
  "machine/previous-release",
  (test) => {
    for (const oldLevel of [2, 6, 9, 13, 16, REPLAY_FLOOR]) {
      test(`both machines continue a state of level ${oldLevel} in the same way`, async () => {
        const random = new Prng(`previous release ${oldLevel}`);
        const dataCommands = fc.sample(dataCommand(ANY_KEYS, false), {
          seed: oldLevel,
          numRuns: ENTRIES,
        });
        let [nowMs, sequence] = [1_000, 0];
        // The operations are forwarded, so that the state includes their replies.
        const entryOf = (level: number, ...last: Operation[]): Entry => {
          nowMs += random.below(8);
          const sent = Array.from({ length: 4 }, () => drawOperation(random, dataCommands)).filter(
            isWrite,
          );
          const isTransaction =
            random.chance(1, 5) && sent.every(({ kind }) => !kind.startsWith("lock"));
          const operations = [
            ...(isTransaction
              ? [{ kind: "transaction", watched: [], operations: sent } as const]
              : sent),
            ...last,
          ];
          const floor = sequence + 1;
          return {
            ...localEntry({ level, nowMs, wallMs: nowMs, operations }),
            origins: withIndexes(
              operations.map(() => ({ node: 2, boot: 1, sequence: (sequence += 1), floor })),
            ),
            clients: operations.map(() => random.pick(["", "10.0.0.1:1"])),
          };
        };
        const frozen = new FrozenRig();
        frozen.apply(entryOf(oldLevel, TENANT));
        for (let count = 0; count < OLD_ENTRIES; count += 1) frozen.apply(entryOf(oldLevel));
        frozen.raise(nowMs);
        const live = frozen
          .checkpoint()
          .restore({ scripts: await newEngine(), commands: machineCommands });
        const disk = new Disk();
        for (const row of frozen.disk.sorted()) disk.rows.set(row.row, row);

        for (let count = 0; count < ENTRIES; count += 1) {
          // A restarted leader of 0.14.0 stamps level 1 until it has met all members.
          const entry = entryOf(random.pick([1, REPLAY_FLOOR]), { kind: "state-scan", cursor: 0 });
          frozen.apply(entry);
          live.apply(entry, live.appliedIndex + 1);
          disk.write(live, Infinity);

          const expected = frozen.checkpoint();
          assert.equal(disk.sorted(), expected.sorted(), `the rows after entry ${count}`);
          assert.equal(disk.meta, expected.meta, `the metadata after entry ${count}`);
        }
      });
    }
  },
  { timeoutMs: 60_000 },
);
