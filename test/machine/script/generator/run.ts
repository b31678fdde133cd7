/** Applies a generated program to a new state machine, and records everything on which replicas must agree. */
import { createHash } from "node:crypto";
import { machineCommands } from "../../../../src/commands/machine-commands.ts";
import { demandFor, LOCK_KINDS } from "../../../../src/machine/events.ts";
import { FEATURE_LEVEL } from "../../../../src/machine/feature-level.ts";
import { Machine } from "../../../../src/machine/machine.ts";
import type { Operation } from "../../../../src/machine/operation.ts";
import type { ScriptEngine } from "../../../../src/machine/script/port.ts";
import { HASHES } from "../../../../src/server/hashes.ts";
import { localEntry } from "../../machine-fixture.ts";
import { shaOf } from "../script-fixture.ts";
import type { Words } from "./command-mixes.ts";
import type { Program } from "./programs.ts";

export interface Result {
  /** A hash of the reply, the state and the steps of each script. */
  readonly digest: string;
  /** The start of the reply. */
  readonly reply: string;
  /** The CPU time of the request, without its set-up. */
  readonly cpuMs: number;
}

function operationsOf(commands: readonly Words[], level: number): Operation[] {
  return commands.flatMap((words): Operation[] => {
    if (words[0] === "EVAL") {
      const [, body = "", count, ...args] = words;
      const keys = args.splice(0, Number(count));
      return [{ kind: "eval", db: 0, sha: shaOf(body), body, keys, args, readOnly: false }];
    }
    // As on a node, every word is a separate flat string.
    const received = words.map((word) => Buffer.from(word, "latin1").toString("latin1"));
    const parsed = machineCommands.parse(received, 0, level);
    return parsed.kind === "operation" ? [parsed.operation] : [];
  });
}

/** Throws whatever `apply` throws. `clock` returns CPU time in milliseconds. */
export function runProgram(
  engine: ScriptEngine,
  { setUp, request, pauseMs = 0, isObserved = false }: Program,
  { level = FEATURE_LEVEL, clock = (): number => 0 } = {},
): Result {
  const steps: number[] = [];
  const scripts: ScriptEngine = {
    compile: (...args) => engine.compile(...args),
    run: (run, host) => {
      const spent = host.spent?.bind(host);
      host.spent = (count): void => {
        steps.push(count);
        steps.push(host.stepsLeft ?? 0);
        spent?.(count);
      };
      return engine.run(run, host);
    },
  };
  const machine = new Machine({ hashes: HASHES, scripts, commands: machineCommands });
  const apply = (operations: Operation[], index: number): unknown => {
    const nowMs = index === 1 ? index : index + pauseMs;
    return machine.apply(localEntry({ nowMs, wallMs: nowMs, operations, level }), index);
  };
  apply(operationsOf(setUp, level), 1);
  if (isObserved) machine.buildEventsFor(demandFor(LOCK_KINDS));
  const operations = operationsOf(request, level);
  const startMs = clock();
  const replies = apply(
    request.length === 1 ? operations : [{ kind: "transaction", watched: [], operations }],
    2,
  );
  const cpuMs = clock() - startMs;

  const hash = createHash("sha1").update(
    `${machine.digest()} ${machine.fingerprint} ${steps.join()}`,
  );
  let room = 32 * 1024 * 1024;
  // A reply can repeat one string more often than a JavaScript string could hold it.
  const reply = JSON.stringify(replies, (_, value: unknown) => {
    if (typeof value === "string") return (room -= value.length) > 0 ? value : value.length;
    return typeof value === "bigint" || typeof value === "number" ? String(value) : value;
  });
  return { digest: hash.update(reply).digest("hex"), reply: reply.slice(0, 200), cpuMs };
}
