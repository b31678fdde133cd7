/** A backup file, from its bytes to its summary and its restore into a new group. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ClusterCopy } from "../../../src/backup/copy.ts";
import { CopyError } from "../../../src/backup/copy.ts";
import { BackupReader } from "../../../src/backup/file-reader.ts";
import type { RestorePort } from "../../../src/backup/restore-driver.ts";
import { runSteps } from "../../../src/backup/restore-driver.ts";
import { planRestore } from "../../../src/backup/restore-plan.ts";
import { restoreSteps } from "../../../src/backup/restore-steps.ts";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { copySummary } from "../../../src/cli/backup/summary.ts";
import { writeOperation } from "../../../src/machine/operations/table.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { encodeStateRow } from "../../../src/wire/state-codec.ts";
import { frozenMachines } from "../../../src/node/load-frozen.ts";
import { Group } from "../../machine/moves/move-rig.ts";
import { fixedSamples } from "../checksums.ts";
import type { FuzzTarget } from "../target.ts";
import { goldenFiles, ROOT, unlessRejected } from "../target.ts";

const NOW_MS = Date.UTC(2030, 0, 1);

const ORDER = {
  ...{ holdMs: 1_000, tokensAbove: null, oldClusterStopped: true },
  ...{ force: true, forceFreeze: true, forceTokens: true },
};

const TARGET = { cluster: "new", reports: [], clocksMs: [NOW_MS] };

function restore(copy: ClusterCopy): void {
  const plan = planRestore(copy, ORDER, { target: TARGET, operatorMs: NOW_MS, probes: [] });
  if (plan.kind !== "load") return;
  const group = new Group(0, { groups: 1 });
  const port: RestorePort = {
    readAll: (operation, done) => done([group.read(operation)]),
    write: (_, operation, done) => {
      writeOperation(new ByteWriter(), operation);
      done(group.apply(operation));
    },
    after: (_, task) => task(),
  };
  runSteps(port, restoreSteps(copy, plan), () => undefined);
  for (const row of group.machine.checkpoints.take().changed) encodeStateRow(row);
}

function read(input: Buffer): void {
  const reader = new BackupReader(frozenMachines, HASHES);
  reader.push(input);
  const copy = reader.finish();
  copySummary(copy);
  restore(copy);
}

export const fuzz: FuzzTarget["fuzz"] = (input) => unlessRejected([CopyError], () => read(input));

export const samples: FuzzTarget["samples"] = () => {
  const folders = join(ROOT, "test/upgrade/folders");
  const recorded = readdirSync(folders)
    .filter((name) => /^level-(9|16|18)-.*\.backup$/.test(name))
    .map((name) => readFileSync(join(folders, name)));
  const converted = fixedSamples([...goldenFiles(/^backup-/), ...recorded], read);
  // The search would not get past the point at which a sample is rejected.
  for (const sample of converted) read(sample);
  return converted;
};
