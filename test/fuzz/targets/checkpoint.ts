/** The state file of a data directory, from its bytes to the restored groups. The directory's log is fixed. */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert } from "../../../src/base/assert.ts";
import { Prng } from "../../../src/base/prng.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { recoverGroups } from "../../../src/node/recovery.ts";
import { StartError } from "../../../src/node/start-error.ts";
import { checkIdentity } from "../../../src/storage/folder.ts";
import { DATA_FILE, META_ROW } from "../../../src/storage/format.ts";
import { endOfBytes, segmentName } from "../../../src/storage/log-segment.ts";
import { StorageOpenError } from "../../../src/storage/open-error.ts";
import { scan } from "../../../src/storage/recovery.ts";
import { StateFile } from "../../../src/storage/state-file.ts";
import { StateDamage } from "../../../src/storage/state-rows.ts";
import { nativeScripts } from "../../sim/script-engine.ts";
import { withFixedChecksums } from "../checksums.ts";
import type { FuzzTarget } from "../target.ts";
import { ROOT, unlessRejected } from "../target.ts";

const RECORDED = "level-16-member";

const directory = mkdtempSync(join(tmpdir(), "paxlock-fuzz-"));
process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
const [statePath, logPath] = [join(directory, DATA_FILE), join(directory, segmentName(1))];

function recover(): void {
  const state = StateFile.openReadOnly(statePath);
  try {
    const values = state.values();
    const meta = checkIdentity(values.get(META_ROW), { directory });
    const { recovery } = scan({ directory, meta, state, values });
    const machine = { groups: meta.groups, scripts: nativeScripts, commands: machineCommands };
    const parts = { self: meta.nodeId, initialMembers: [], random: new Prng(1) };
    recoverGroups({ ...parts, recovery, machine });
  } finally {
    state.close();
  }
}

/** Unpacks a recorded directory without its preallocated zeros, and returns its state file. */
function prepare(): Buffer {
  const archive = join(ROOT, `test/upgrade/folders/${RECORDED}.tar.gz`);
  const names = [DATA_FILE, segmentName(1)].map((name) => `${RECORDED}/${name}`);
  execFileSync("tar", ["-xzf", archive, "-C", directory, "--strip-components=1", ...names]);
  const files = [statePath, logPath]
    .map((path) => readFileSync(path))
    .map((bytes) => bytes.subarray(0, endOfBytes(bytes)));
  const [state, log] = withFixedChecksums(files, recover);
  assert(state !== undefined && log !== undefined, "both files are converted");
  writeFileSync(statePath, state);
  writeFileSync(logPath, log);
  recover();
  return state;
}

const sample = prepare();

export const fuzz: FuzzTarget["fuzz"] = (input) => {
  writeFileSync(statePath, input);
  unlessRejected([StorageOpenError, StateDamage, StartError], recover);
};

export const samples: FuzzTarget["samples"] = () => [sample];
