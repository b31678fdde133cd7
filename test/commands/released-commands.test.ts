/** Scripts in old log entries see the command table of the release that wrote them. */
import * as assert from "uvu/assert";
import { SCRIPT_ARITIES } from "../../src/commands/known-to-scripts.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import { suite } from "../support/suite.ts";
import { textOf } from "./fakes.ts";
import { currentCommands, isPinned, pin, pinnedCommands, SPECS } from "./released-commands.ts";

const LENGTH_MAX = 8;
const UNKNOWN = "ERR Unknown Redis command called from script";
const WRONG_ARITY = "ERR Wrong number of args calling Redis command from script";

function answerTo(args: readonly string[], level: number): unknown {
  const command = machineCommands.parse(args, 0, level);
  return command.kind === "reply" ? textOf(command.reply) : command.kind;
}

/** Returns the error of a release that does not have the command. */
function unknown(args: readonly string[], isParentKnown: boolean): string {
  return `${UNKNOWN}: '${args.slice(0, isParentKnown ? 2 : 1).join(" ")}'`;
}

suite("commands/released-commands", (test) => {
  test("scripts know every command that they can call, with its arity", () => {
    for (const { name, arity, flags, run, parse, script } of SPECS) {
      if ((run ?? parse ?? script) === undefined || flags.includes("noscript")) continue;
      assert.is(SCRIPT_ARITIES.get(name), arity, name);
    }
  });

  for (let level = REPLAY_FLOOR; level <= LEAST_FEATURE_LEVEL; level += 1) {
    test(`scripts of level ${level} know the commands of its release, and no newer ones`, () => {
      if (process.env["REWRITE"] === "1" && !process.env["CI"]) pin(level);
      assert.ok(isPinned(level), "pin the newly released level with REWRITE=1");
      const pinned = pinnedCommands(level);
      assert.equal(currentCommands(level), pinned, "a change needs the unreleased feature level");
      const arities = new Map(
        Object.entries(pinned).map(([name, text]) => [name, Number(text.split(" ")[0])]),
      );

      for (const { name, subcommands } of SPECS) {
        const words = name.split("|");
        const arity = arities.get(name);
        // For a container command, any further argument would be read as a subcommand.
        const lengthMax = subcommands === undefined ? LENGTH_MAX : 1;
        for (let length = words.length; length <= lengthMax; length += 1) {
          const args = [...words, ...new Array<string>(length - words.length).fill("x")];
          const answer = answerTo(args, level);
          const call = `${args.join(" ")} at level ${level}`;
          if (arity === undefined) {
            assert.is(answer, unknown(args, arities.has(words[0] ?? "")), call);
          } else {
            const fits = arity < 0 ? length >= -arity : length === arity;
            assert.is(answer === WRONG_ARITY, !fits, call);
          }
        }
      }
    });
  }
});
