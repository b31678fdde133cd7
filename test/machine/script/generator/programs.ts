/** The seeded generator of Lua programs and command mixes. */
import { VALUE_BYTES_MAX } from "../../../../src/base/limits.ts";
import type { Choices } from "./choices.ts";
import type { Words } from "./command-mixes.ts";
import {
  command,
  COMMANDS,
  fill,
  fillManyHashes,
  inScript,
  inTransaction,
} from "./command-mixes.ts";
import { findSubjects, luaProgram } from "./lua-programs.ts";
import { longSource } from "./lua-values.ts";

export interface Program {
  /** The function, operator or command under test. */
  readonly subject: string;
  readonly setUp: readonly Words[];
  /** One command, or the commands of a transaction. */
  readonly request: readonly Words[];
  /** The time between the set-up and the request, beyond 1 ms. */
  readonly pauseMs?: number;
  /** True if the request's lock events are built, as on a node whose metrics are read. */
  readonly isObserved?: boolean;
}

/** Builds a program that repeats its action up to `repeats` times, which may be Infinity. */
export type ProgramMaker = (choices: Choices, repeats: number) => Program;

export function scriptProgram(subject: string, source: string): Program {
  return { subject, setUp: [], request: [["EVAL", source, "1", "result"]] };
}

/** Returns one maker for each library function, operator and command, and one for the compiler. */
export async function programMakers(): Promise<ProgramMaker[]> {
  const count = (repeats: number): string => (repeats === Infinity ? "1/0" : String(repeats));
  const scripts = (await findSubjects()).map((subject): ProgramMaker => (choices, repeats) => {
    if (!choices.oneIn("transaction", 8))
      return scriptProgram(subject.name, luaProgram(choices, subject, count(repeats)));
    const single = scriptProgram(subject.name, luaProgram(choices, subject, "1"));
    return { ...single, request: inTransaction(single.request, repeats) };
  });
  const mixes = COMMANDS.map((spec): ProgramMaker => (choices, repeats) => {
    const commands = [command(choices, "first", spec)];
    if (choices.oneIn("mixed", 3)) {
      const related = COMMANDS.filter(({ group }) => group === spec.group || group === "generic");
      commands.push(command(choices, "second", choices.pick("second command", related)));
    }
    const varies = choices.oneIn("varies", 3) ? choices.below("varied argument", 4) : null;
    const request = choices.oneIn("transaction", 3)
      ? inTransaction(commands, repeats)
      : [inScript(commands, count(repeats), varies)];
    const subject = spec.name.toUpperCase();
    if (["DEL", "UNLINK"].includes(subject) && choices.oneIn("many hashes", 4))
      return { subject, setUp: fillManyHashes(choices), request, pauseMs: 10, isObserved: true };
    return { subject, setUp: fill(choices, spec), request };
  });
  const compiler: ProgramMaker = (choices, repeats) => {
    const source = longSource(choices).slice(0, VALUE_BYTES_MAX - 16);
    const request = inTransaction([[source]], repeats).map((_, index) => [
      "EVAL",
      `${source} --${index}`,
      "0",
    ]);
    return { subject: "compiler", setUp: [], request };
  };
  return [...scripts, ...mixes, compiler];
}

/** Shows a program in a few lines. */
export function describe({ setUp, request }: Program): string {
  const word = (text: string): string =>
    text
      .replaceAll(
        /(.{1,20}?)\1{20,}/gs,
        (run, unit: string) => `<${unit} × ${run.length / unit.length}>`,
      )
      .slice(0, 2_000);
  const line = (words: Words): string =>
    words.slice(0, 12).map(word).join(" ") +
    (words.length > 12 ? ` … (${words.length} words)` : "");
  return [
    ...(setUp.length > 0
      ? [
          `after ${setUp.length} commands such as ${[...new Set([...setUp.slice(1, 2), ...setUp.slice(-1)].map(line))].join(" and ")}:`,
        ]
      : []),
    ...(request.length > 1 ? [`a transaction of ${request.length} commands:`] : []),
    ...new Set(request.slice(0, 2).map(line)),
  ].join("\n");
}
