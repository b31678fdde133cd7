/**
 * Runs the three-node scenarios in `data/*.txt`. Each block has commands, a `----` line, and the expected output.
 *
 * - `wait ms` advances time and ticks every node once. `tick n count` ticks one node.
 * - `propose n text` proposes a value. `handover n to` transfers leadership.
 * - `crash n` restarts a node, which loses everything that was not stored.
 * - `store n` makes a node's oldest pending write durable.
 * - `deliver from to` delivers all messages in flight from one node to another. `lose from to` drops them.
 * - `join n` starts a new node that is not a member.
 * - `add n id`, `promote n id` and `remove n id` ask node n to change the membership.
 * - `members n` prints node n's member list, with `?` after each learner.
 * - `cut n …` isolates these nodes. `cut` without arguments reconnects them.
 * - `settle` delivers and stores everything until the group is idle. It prints only commits and roles.
 * - `show` prints one line per node.
 *
 * `REWRITE=1` records the current output. Review the diff like a code change.
 */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { Stage } from "./stage.ts";

const folder = new URL("data/", import.meta.url);

/** Runs a script, and returns it with the actual output in place of the recorded output. */
function perform(script: string): string {
  const stage = new Stage(3);
  const blocks = script.trimEnd().split("\n\n");
  const told = blocks.map((block) => {
    const commands = (block.split("\n----")[0] ?? "").split("\n");
    const happened = commands
      .filter((line) => line !== "" && !line.startsWith("#"))
      .flatMap((command) => stage.perform(command));
    const isProse = commands.every((line) => line.startsWith("#"));
    return isProse ? block : [...commands, "----", ...happened].join("\n");
  });
  return `${told.join("\n\n")}\n`;
}

suite("paxos/script", (test) => {
  for (const file of readdirSync(folder).sort()) {
    test(`the script ${file} produces its recorded output`, () => {
      const script = readFileSync(new URL(file, folder), "utf8");

      const told = perform(script);

      if (process.env["REWRITE"] === "1") writeFileSync(new URL(file, folder), told);
      else assert.fixture(told, script);
    });
  }
});
