/** `paxlock status` compares every option that the reference asks to be equal on all nodes. */
import * as assert from "uvu/assert";
import { optionWarnings } from "../../src/commands/paxos/option-differences.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { OPTIONS } from "../../src/config/options.ts";
import { sharedOptions } from "../../src/config/shared-options.ts";
import { suite } from "../support/suite.ts";

function optionsOf(...argv: readonly string[]): { name: string; value: string }[] {
  const loaded = loadConfiguration({
    ...{ argv, env: {}, workingDirectory: "/" },
    readFile: () => new Uint8Array(),
  });
  assert.ok(loaded.ok);
  const values = sharedOptions(loaded.configuration, loaded.configuration);
  return [...values].map(([name, value]) => ({ name, value }));
}

suite("config/shared-options", (test) => {
  test("every option that must be equal is reported", () => {
    const equal = OPTIONS.filter(({ danger }) => /use the same \w+ on all nodes/i.test(danger));
    assert.equal(
      [...optionsOf().map(({ name }) => name), "history-owners"].sort(),
      equal.map(({ name }) => name).sort(),
    );
  });

  test("a warning names each differing option, its values and their nodes", () => {
    const odd = optionsOf("--session-timeout", "60s", "--history", "postgres://me:secret@db/locks");
    const warnings = optionWarnings([
      { node: 3, options: optionsOf() },
      { node: 2, options: odd },
      { node: 1, options: optionsOf() },
    ]);
    assert.is(warnings.length, 2);
    assert.is(
      warnings[0],
      "--session-timeout is 5000ms on nodes 1, 3 and 60000ms on node 2; use the same value on all nodes",
    );
    assert.match(warnings[1] ?? "", /^--history is none on nodes 1, 3 and \S*db\S* on node 2;/);
    assert.not.match(warnings.join(), "secret");
  });

  test("other spellings of a value cause no warning", () => {
    const statuses = [
      { node: 1, options: optionsOf("--nx-wait", "yes", "--session-timeout", "5s") },
      { node: 2, options: optionsOf("--nx-wait", "50") },
    ];
    assert.equal(optionWarnings(statuses), []);
  });
});
