/**
 * Compares a replica's cost of `SET … XX PX` as a parsed operation, which the log uses, and as a verbatim command. See
 * "Most commands are logged verbatim" in `src/commands/README.md`.
 *
 * `node --import tsx bench/micro/as-sent.ts`. Each entry has 50 commands, on 20,000 held locks.
 */
import { errorReply } from "../../src/base/reply.ts";
import { setSpec } from "../../src/commands/data/set.ts";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { set } from "../../src/machine/keyspace/string-operations.ts";
import { Machine } from "../../src/machine/machine.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import { measureCases, type Case } from "../measure.ts";

const BATCH = 50;
const ENTRIES = 400;
const OWNER = "123e4567-e89b-12d3-a456-426614174000";

type Make = (number: number, when: "NX" | "XX") => Operation;

function argumentsOf(number: number, when: string): string[] {
  return ["SET", `lock:orders:${10_000_000 + number}`, OWNER, when, "PX", "30000"];
}

const parsed: Make = (number, when) => {
  const operation = setSpec.parse(argumentsOf(number, when), 0);
  if ("text" in operation) throw new Error(operation.text);
  return operation;
};

const asSent: Make = (number, when) => {
  const args = argumentsOf(number, when);
  return { kind: "command", db: 0, args, keys: args.slice(1, 2), write: true };
};

function casesOf(name: string, make: Make): Case[] {
  const machine = new Machine({
    hashes: HASHES,
    scripts: { compile: () => null, run: () => ({ kind: "done", reply: null }) },
    commands: {
      execute: (keyspace, { args, db }) => {
        const operation = setSpec.parse(args, db);
        return "text" in operation ? operation : set(keyspace, operation);
      },
      parse: () => ({ kind: "reply", reply: errorReply("ERR no scripts here") }),
    },
  });
  const entriesOf = (when: "NX" | "XX"): Uint8Array[] =>
    Array.from({ length: ENTRIES }, (_, entry) =>
      encodeEntry({
        nowMs: 1,
        wallMs: 1,
        operations: Array.from({ length: BATCH }, (__, at) => make(entry * BATCH + at, when)),
        level: FEATURE_LEVEL,
        proposal: null,
        origins: NO_ORIGINS,
      }),
    );
  const read = (bytes: Uint8Array | undefined) => {
    const entry = bytes === undefined ? null : decodeEntry(bytes);
    if (entry === null) throw new Error("the entry was not read");
    return entry;
  };
  for (const bytes of entriesOf("NX")) machine.apply(read(bytes), machine.appliedIndex + 1);
  const renewals = entriesOf("XX");
  const entries = renewals.map(read);
  const size = `${((renewals[0]?.length ?? 0) / BATCH).toFixed(0)} bytes`;
  let call = 0;
  const next = (): number => (call = (call + 1) % ENTRIES);
  return [
    { name: `read, ${name}, ${size}`, operations: BATCH, run: () => read(renewals[next()]) },
    {
      name: `execute, ${name}`,
      operations: BATCH,
      run: () => {
        const entry = entries[next()];
        if (entry !== undefined) machine.apply(entry, machine.appliedIndex + 1);
      },
    },
  ];
}

console.log(measureCases([...casesOf("parsed", parsed), ...casesOf("as sent", asSent)]));
