/** [Q1] Reads, subscribers, restarts and the log's encoding must not change what a replica computes from client commands. */
// runner: slow
import fc from "fast-check";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { Prng } from "../../src/base/prng.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { demandFor, EVENT_KINDS } from "../../src/machine/events.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeStateRow, encodeStateRow } from "../../src/wire/state-codec.ts";
import { ANY_KEYS, dataCommand } from "../differential/commands.ts";
import { newEngine } from "./script/script-fixture.ts";
import { suite } from "../support/suite.ts";
import { Disk, localEntry, newMachine } from "./machine-fixture.ts";
import { randomOperation } from "./random-commands.ts";

const SEEDS = 4;
const ENTRIES = 200;

const HISTORY_ON: Operation = {
  ...{ kind: "history-configure", version: 1, id: "id", cluster: "cluster" },
  ...{ sinks: ["sink"], keys: [], renewals: true, keepMs: 0, bytesMax: 2_000 },
};

suite("machine/replica-views", (test) => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    test(`seed ${seed}: a leader with reads and subscribers agrees with a follower that restarts`, async () => {
      const random = new Prng(`replica views ${seed}`);
      const dataCommands = fc.sample(dataCommand(ANY_KEYS, false), { seed, numRuns: ENTRIES });
      const leader = newMachine({ scripts: await newEngine(), commands: machineCommands });
      leader.buildEventsFor(demandFor(EVENT_KINDS));
      const parts = { scripts: await newEngine(), commands: machineCommands };
      let follower = newMachine(parts);
      const disk = new Disk();
      const limit = seed % 4 < 2 ? {} : { stateBytesMax: 3_000 };

      for (let index = 1, nowMs = 1_000; index <= ENTRIES; index += 1, nowMs += random.below(8)) {
        const sent = Array.from({ length: 3 }, () => randomOperation(random, dataCommands));
        const operations = sent.filter(isWrite);
        if (index === 1 && seed % 2 === 0) operations.push(HISTORY_ON);
        operations.push({ kind: "state-scan", cursor: 0 });
        const clients = operations.map(() => random.pick(["", "10.0.0.1:1", "10.0.0.2:2"]));
        const wallMs = 1_700_000_000_000 + nowMs;
        const entry = { ...localEntry({ nowMs, wallMs, operations }), clients, ...limit };
        const reads = sent
          .filter((operation) => !isWrite(operation))
          .map((operation) => ({ operation, after: 1, reply: null }));

        const replies = leader.apply(entry, index, reads);
        const logged = present(decodeEntry(encodeEntry(entry)), "the entry decodes");
        assert.equal(follower.apply(logged, index), replies, `the replies at ${index}`);
        assert.is(follower.fingerprint, leader.fingerprint, `the fingerprint at ${index}`);

        if (random.chance(1, 3)) continue;
        for (const row of disk.write(follower).changed) {
          disk.rows.set(row.row, present(decodeStateRow(encodeStateRow(row)), "the row decodes"));
        }
        if (random.chance(1, 2)) follower = disk.restore(parts);
        assert.is(follower.digest(), leader.digest(), `the digest at ${index}`);
        assert.is(follower.inspect.stateBytes, leader.inspect.stateBytes, `the size at ${index}`);
      }
    });
  }
});
