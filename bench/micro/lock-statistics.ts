/**
 * Measures what the lock statistics add to applying a lock/unlock pair on a leader.
 *
 * `node --import tsx bench/micro/lock-statistics.ts`. Each entry has 50 operations, on ten patterns.
 */
import { randomUUID } from "node:crypto";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { Machine } from "../../src/machine/machine.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { LockCollector } from "../../src/statistics/collector.ts";
import { measureCases, type Case } from "../measure.ts";

const BATCH = 50;
const ENTRIES = 100;

const NAMES: Readonly<Record<string, (word: string, number: number) => string>> = {
  numbered: (word, number) => `lock:${word}:${10_000_000 + number}`,
  UUID: (word) => `lock:${word}:${randomUUID()}`,
  slug: (word) => `lock:${word}:${randomUUID().replaceAll(/\d/g, "x").slice(0, 18)}`,
};

function pairsCase(names: string, isOn: boolean): Case {
  const machine = new Machine({
    hashes: HASHES,
    scripts: { compile: () => null, run: () => ({ kind: "done", reply: null }) },
    commands: { execute: () => null, parse: () => ({ kind: "reply", reply: null }) },
  });
  const collector = new LockCollector(0, (thrown) => {
    throw thrown;
  });
  machine.sampleLocksInto(isOn ? collector.samples : null);
  const batches = Array.from({ length: ENTRIES }, (_, entry) => {
    const keys = Array.from({ length: BATCH }, (__, at) => {
      const name = NAMES[names]?.(`order${"abcdefghij".charAt(at % 10)}`, entry * BATCH + at);
      // A name that is decoded from a buffer is a flat string.
      return Buffer.from(name ?? "", "latin1").toString("latin1");
    });
    const lease = { expireMode: "after", expireMs: 30_000, answer: "status" } as const;
    return [
      keys.map((key): Operation => {
        return { kind: "set", db: 0, key, value: "owner", when: "nx", compare: "", ...lease };
      }),
      keys.map((key): Operation => ({ kind: "delete", db: 0, keys: [key] })),
    ];
  });
  let nowMs = 0;
  return {
    name: `${names} names, statistics ${isOn ? "on" : "off"}`,
    operations: BATCH,
    run: () => {
      for (const operations of batches[(nowMs / 2) % ENTRIES] ?? []) {
        nowMs += 1;
        const header = { nowMs, wallMs: 0, level: FEATURE_LEVEL, proposal: null };
        machine.apply({ ...header, operations, origins: NO_ORIGINS }, nowMs);
        collector.collect();
      }
    },
  };
}

console.log(
  measureCases(
    Object.keys(NAMES).flatMap((names) => [false, true].map((isOn) => pairsCase(names, isOn))),
  ),
);
