/** Random programs: pipelines of commands, SCAN and RANDOMKEY between them, leases that end. */
import fc from "fast-check";
import { asCommand, dataCommand, newCommand, value, type Keys } from "./commands.ts";
import { connectionCommand } from "./connection-commands.ts";
import type { Command, Program, Step } from "./program.ts";
import { clientScriptCommand, randomScriptCommand, scriptManagement } from "./scripts.ts";

/** Where a pipeline is cut into pieces: nowhere, or anywhere. */
const cuts = fc.oneof(
  fc.constant([]),
  fc.array(fc.double({ min: 0, max: 1, noNaN: true }), { maxLength: 4 }),
);

export function pipelineOf(
  command: fc.Arbitrary<string[]>,
  { keys, maxLength }: { readonly keys: Keys; readonly maxLength: number },
): fc.Arbitrary<Step> {
  const any = fc.oneof(
    { weight: 15, arbitrary: asCommand(command) },
    { weight: 1, arbitrary: newCommand(keys) },
  );
  return fc.record({
    kind: fc.constant("pipeline" as const),
    commands: fc
      .array(any, { minLength: 1, maxLength })
      .map((commands) => commands.flatMap((next) => countingExactly(next, keys))),
    cuts,
  });
}

/** DBSIZE in Redis counts an expired key until the key is accessed, so access all keys first. */
function countingExactly(command: Command, { single }: Keys): Command[] {
  if (command.args[0]?.toLowerCase() !== "dbsize") return [command];
  return [...single.map((key) => ({ args: ["EXISTS", key] })), command];
}

const scanOptions = fc
  .array(
    fc.oneof(
      fc.tuple(fc.constantFrom("MATCH", "match"), fc.constantFrom("*", "a*", "[a-k]", "{t}*", "")),
      fc.tuple(
        fc.constantFrom("COUNT", "count"),
        fc.constantFrom("1", "3", "1000", "0", "-1", "x"),
      ),
      fc.tuple(fc.constantFrom("TYPE", "type"), fc.constantFrom("string", "STRING", "list", "zap")),
      fc.tuple(fc.constantFrom("NOSUCH", "MATCH")),
    ),
    { maxLength: 2 },
  )
  .map((lists) => lists.flat());

const scan = scanOptions.map((options): Step => ({ kind: "scan", options }));
const randomKey = fc.constant<Step>({ kind: "randomkey" });
const draws = fc
  .constantFrom("0", "1", "2", "3", "4", "9", "-1", "-9")
  .map((count): Step => ({ kind: "draws", count }));

/** Data commands in every order. */
export function dataProgram(keys: Keys): fc.Arbitrary<Program> {
  const pipeline = pipelineOf(dataCommand(keys), { keys, maxLength: 16 });
  const step = fc.oneof(
    { weight: 12, arbitrary: pipeline },
    { weight: 2, arbitrary: scan },
    { weight: 1, arbitrary: randomKey },
    { weight: 1, arbitrary: draws },
  );
  const protocol = fc.constantFrom<readonly Step[]>([], [hello("3")]);
  return fc
    .tuple(protocol, fc.array(step, { minLength: 1, maxLength: 6 }))
    .map(([first, steps]) => [...first, ...steps]);
}

function hello(version: string): Step {
  return { kind: "pipeline", commands: [{ args: ["HELLO", version] }], cuts: [] };
}

const SHORTEST_MS = 60;
const LONGEST_MS = 140;

/** Sets short leases with every command that can set one, and waits for them to expire. */
export function leaseProgram(keys: Keys): fc.Arbitrary<Program> {
  const key = fc.constantFrom(...keys.together);
  const time = fc.integer({ min: SHORTEST_MS, max: LONGEST_MS }).map(String);
  const take = fc
    .tuple(key, key, value, time, fc.integer({ min: 0, max: 8 }))
    .map(([name, other, text, lease, way]): string[][] => {
      switch (way) {
        case 0:
          return [["SET", name, text, "NX", "PX", lease]];
        case 1:
          return [["PSETEX", name, lease, text]];
        case 2:
          return [
            ["SET", name, text],
            ["PEXPIRE", name, lease],
          ];
        case 3:
          return [["GETEX", name, "PX", lease]];
        case 4:
          return [["PEXPIRE", name, lease, "LT"]];
        case 5:
          return [
            ["SET", name, text, "PX", lease],
            ["RENAME", name, other],
          ];
        case 6:
          return [
            ["SET", name, text, "PX", lease],
            ["COPY", name, other, "REPLACE"],
          ];
        case 7:
          return [
            ["SET", name, text, "PX", lease],
            ["SET", name, "kept", "KEEPTTL"],
          ];
        default:
          return [
            [
              "EVAL",
              "return redis.call('set',KEYS[1],ARGV[1],'px',ARGV[2])",
              "1",
              name,
              text,
              lease,
            ],
          ];
      }
    });
  const undo = fc
    .tuple(key, fc.constantFrom(["PERSIST"], ["DEL"], ["GET"], ["INCR"], ["GETDEL"]))
    .map(([name, [command = ""]]): string[][] => [[command, name]]);
  const leases = fc
    .array(fc.oneof({ weight: 3, arbitrary: take }, { weight: 1, arbitrary: undo }), {
      minLength: 1,
      maxLength: 12,
    })
    .map((lists): Step => {
      const commands = lists.flat().map((args): Command => ({ args }));
      return { kind: "leases", commands, shortestMs: SHORTEST_MS, longestMs: LONGEST_MS };
    });
  const after = pipelineOf(dataCommand(keys), { keys, maxLength: 10 });
  const round = fc.tuple(leases, scan, after).map((steps): Step[] => [...steps, lookAtAll(keys)]);
  return fc.array(round, { minLength: 1, maxLength: 2 }).map((rounds) => rounds.flat());
}

function lookAtAll(keys: Keys): Step {
  const commands = keys.together.flatMap((name): Command[] => [
    { args: ["EXISTS", name] },
    { args: ["PTTL", name] },
  ]);
  return { kind: "pipeline", commands: [...commands, { args: ["DBSIZE"] }], cuts: [] };
}

/** Scripts of clients and small random ones, between data commands on the same keys. */
export function scriptProgram(keys: Keys): fc.Arbitrary<Program> {
  const command = fc.oneof(
    { weight: 6, arbitrary: clientScriptCommand(keys) },
    { weight: 6, arbitrary: randomScriptCommand(keys) },
    { weight: 1, arbitrary: scriptManagement },
    { weight: 3, arbitrary: dataCommand({ single: keys.together, together: keys.together }) },
  );
  const protocol = fc.constantFrom<readonly Step[]>([], [hello("3")]);
  return fc
    .tuple(
      protocol,
      fc.array(pipelineOf(command, { keys, maxLength: 8 }), { minLength: 1, maxLength: 3 }),
    )
    .map(([first, steps]) => [...first, ...steps]);
}

/** Complete and partial transactions, of commands that reply the same inside and outside a transaction. */
export function transactionProgram({ together }: Keys): fc.Arbitrary<Program> {
  const key = fc.constantFrom(...together.slice(0, 3));
  const of = (...commands: readonly string[]): fc.Arbitrary<string[]> =>
    fc.tuple(fc.constantFrom(...commands), key).map(([command, name]) => {
      const [verb = "", ...rest] = command.split(" ");
      return [verb, name, ...rest];
    });
  const alone = (...commands: readonly string[]): fc.Arbitrary<string[]> =>
    fc.constantFrom(...commands).map((command) => command.split(" "));
  const writes = of(
    "SET 1",
    "SET x NX",
    "INCR",
    "APPEND 1",
    "DEL",
    "HSET f v",
    "RPUSH a b",
    "SADD m",
  );
  const reads = of("GET", "TYPE", "EXISTS", "STRLEN", "HGETALL", "LRANGE 0 -1", "SCARD", "TTL");
  const wrong = of("SET", "GET x", "SET v nosuch", "INCRBY x", "NOSUCH", "EXPIRE x");
  const frame = alone("MULTI", "multi", "EXEC", "EXEC", "DISCARD", "UNWATCH", "EXEC x", "MULTI x");
  const others = alone("SELECT 0", "SELECT 1", "SELECT 99", "PING", "ECHO x", "DBSIZE", "RESET");
  const script = key.map((name) => ["EVAL", "return redis.call('incr',KEYS[1])", "1", name]);
  const whole = fc
    .array(fc.oneof(writes, reads, writes, wrong, others, script), { maxLength: 5 })
    .map((commands) => [["MULTI"], ...commands, ["EXEC"]]);
  const command = fc.oneof(
    { weight: 4, arbitrary: whole },
    ...[of("WATCH", "WATCH a"), frame, writes, reads, wrong, others].map((arbitrary) => ({
      weight: 1,
      arbitrary: arbitrary.map((args) => [args]),
    })),
  );
  const pipeline = fc.record({
    kind: fc.constant("pipeline" as const),
    commands: fc
      .array(command, { minLength: 1, maxLength: 6 })
      // The pipeline's end marker must run outside a transaction.
      .map((lists) => [...lists.flat(), ["DISCARD"]].map((args): Command => ({ args }))),
    cuts,
  });
  const protocol = fc.constantFrom<readonly Step[]>([], [hello("3")]);
  return fc
    .tuple(protocol, fc.array(pipeline, { minLength: 1, maxLength: 4 }))
    .map(([first, steps]) => [...first, ...steps]);
}

/** Connection and server commands, mixed with a few data commands. */
export function connectionProgram(keys: Keys): fc.Arbitrary<Program> {
  const pipeline = pipelineOf(connectionCommand(keys), { keys, maxLength: 10 });
  return fc.array(pipeline, { minLength: 1, maxLength: 4 });
}

/**
 * Connection commands for servers with a password. CLIENT REPLY OFF and SKIP are excluded, because their effect
 * depends on the authentication state, which the program does not track.
 */
export function passwordProgram(keys: Keys): fc.Arbitrary<Program> {
  const command = connectionCommand(keys).map((args) =>
    /^client reply (off|skip)$/i.test(args.join(" ")) ? ["AUTH", "secret"] : args,
  );
  const pipeline = pipelineOf(command, { keys, maxLength: 10 });
  return fc.array(pipeline, { minLength: 1, maxLength: 4 });
}
