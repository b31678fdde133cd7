/** A script is charged for the elements that its commands scan, even if their replies are short. */
// runner: slow
import * as assert from "uvu/assert";
import { SCRIPT_STEPS_MAX } from "../../../src/base/limits.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { evalOperation } from "../../../src/machine/operation.ts";
import { textOf } from "../../commands/fakes.ts";
import { Rig } from "../machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { newEngine, shaOf } from "./script-fixture.ts";

const SIZE = 5_000;

/** Pairs of a command that fills a value and a command that scans it. */
const SCANS = [
  ["'rpush', 'k', i", "'linsert', 'k', 'after', 'none', 'x'"],
  ["'rpush', 'k', i", "'lpos', 'k', 'none'"],
  ["'sadd', 'k', i", "'sdiff', 'k', 'k'"],
  ["'hset', 'k', i, i", "'hscan', 'k', 0, 'match', 'none'"],
  ["'set', i, i", "'keys', 'none'"],
] as const;

async function repeated([fill, scan]: readonly [string, string], times: number) {
  const rig = new Rig({ scripts: await newEngine(), commands: machineCommands });
  const body = `for i = 1, ${SIZE} do redis.call(${fill}) end for i = 1, ${times} do redis.call(${scan}) end return 1`;
  const rest = { db: 0, keys: [], args: [], readOnly: false, access: undefined };
  return rig.apply(evalOperation({ sha: shaOf(body), body, ...rest }));
}

suite(
  "script/scan-steps",
  (test) => {
    for (const scan of SCANS) {
      test(`a script that loops over ${scan[1]} is aborted at the step limit`, async () => {
        assert.is(await repeated(scan, 10), 1);
        assert.match(String(textOf(await repeated(scan, SCRIPT_STEPS_MAX / SIZE))), /steps/);
      });
    }
  },
  { timeoutMs: 60_000 },
);
