/**
 * How often EXEC aborts although its watched key has stayed missing, while other locks are released, in virtual time.
 * It also times a lock and its release with and without the deletion log.
 *
 * `node --expose-gc --import tsx bench/micro/needless-aborts.ts`
 */
import { NIL_ARRAY } from "../../src/base/reply.ts";
import { FEATURES } from "../../src/machine/feature-level.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { lock, many, Rig } from "../../test/machine/machine-fixture.ts";
import { measureCases } from "../measure.ts";

const RELEASES_PER_MS = 10;

/** `--short` runs microbenchmarks without `--expose-gc`. */
const [WINDOWS, WATCHES_PER_WINDOW] = globalThis.gc === undefined ? [1, 10] : [50, 2_000];

let serial = 0;

/** Takes and releases locks with new names, in one entry. */
function release(rig: Rig, prefix: string, count: number): void {
  const pair = (key: string): Operation[] => [lock(key, "me", 30_000), many("delete", key)];
  rig.apply(...Array.from({ length: count }, () => pair(`${prefix}${(serial += 1)}`)).flat());
}

function countAborts(prefix: string, windowMs: number): number {
  const rig = new Rig();
  rig.apply();
  let aborts = 0;
  for (let round = 0; round < WINDOWS; round += 1) {
    const keys = Array.from({ length: WATCHES_PER_WINDOW }, () => `${prefix}${(serial += 1)}`);
    const args = ["watch", ...keys];
    const versions = rig.read({ kind: "command", db: 0, args, keys, write: false }) as string[];
    for (let ms = 0; ms < windowMs; ms += 1) release(rig.pass(1), prefix, RELEASES_PER_MS);
    for (const [index, key] of keys.entries()) {
      const watched = [{ db: 0, key, version: versions[index] ?? "" }];
      if (rig.apply({ kind: "transaction", watched, operations: [] }) === NIL_ARRAY) aborts += 1;
    }
  }
  return aborts;
}

for (const prefix of ["lock:order:", "{lock}:order:"]) {
  for (const windowMs of [1, 10, 100, 1_000]) {
    const aborts = countAborts(prefix, windowMs);
    console.log(`${prefix}N, ${windowMs} ms: ${aborts} of ${WINDOWS * WATCHES_PER_WINDOW} aborted`);
  }
}

const PAIRS = 100;

console.log(
  measureCases(
    [FEATURES.missingKeyVersions - 1, FEATURES.missingKeyVersions].map((level) => {
      const rig = new Rig({ level });
      const run = (): void => release(rig, "lock:order:", PAIRS);
      return { name: `a lock and its release at level ${level}`, operations: PAIRS, run };
    }),
  ),
);
