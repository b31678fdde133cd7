/** The help texts. `REWRITE=1` replaces the recorded help. Review the diff like a code change, because users see it. */
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { COMMANDS } from "../../src/cli/command-table.ts";
import { commandHelp, generalHelp, serveHelp } from "../../src/cli/help.ts";
import type { Option } from "../../src/config/options.ts";
import { environmentName, OPTIONS } from "../../src/config/options.ts";
import { describeBounds, describeDefault, describeUnit } from "../../src/config/values.ts";
import { suite } from "../support/suite.ts";

const options: readonly Option[] = OPTIONS;

function allHelp(): string {
  const own = [...COMMANDS.keys()].map((name) => commandHelp(name, true));
  return [generalHelp(), ...own].join("\n");
}

suite("cli/help", (test) => {
  test("general help names every command", () => {
    for (const [name, { definition }] of COMMANDS) {
      assert.ok(generalHelp().includes(`  ${name}`), name);
      assert.ok(generalHelp().includes(definition.summary), name);
    }
  });

  test("without --all, the help of serve shows the common options and counts the others", () => {
    const shown = serveHelp().match(/^ {2}--\S+/gm) ?? [];
    assert.is(shown.length, 24);
    assert.match(
      serveHelp(),
      `${options.length - 24} more options, run "paxlock help serve --all"`,
    );
  });

  test("with --all, the help of serve includes every field of every option definition", () => {
    const text = serveHelp(true).replaceAll(/\s+/g, " ");
    for (const option of options) {
      const parts = [
        `--${option.name} <${option.placeholder}> ${environmentName(option)} ${option.meaning}`,
        `Default: ${describeDefault(option) ?? "empty"}. Value: ${describeBounds(option)}`,
        option.zero?.replace(/^empty: /, "Empty: ") ?? "",
        describeUnit(option) === null ? "" : `(${describeUnit(option)})`,
        option.kind === "duration" && option.minusOne !== undefined
          ? `-1: ${option.minusOne}.`
          : "",
        `Caution: ${option.danger}`,
      ];
      for (const part of parts) assert.ok(text.includes(part), `${option.name}: ${part}`);
    }
  });

  test("the help of every other command includes every field of its option definitions", () => {
    for (const [topic, { definition }] of COMMANDS) {
      if (!("options" in definition)) continue;
      const { name, options: own } = definition;
      const text = commandHelp(topic)?.replaceAll(/\s+/g, " ") ?? "";
      assert.match(text, `paxlock ${name}: `);
      for (const { name: option, placeholder, meaning, default: value } of own) {
        const head = `--${option}${placeholder === undefined ? "" : ` <${placeholder}>`} ${meaning}`;
        const parts = value === undefined ? [head] : [head, `Default: ${value}.`];
        for (const part of parts) assert.ok(text.includes(part), `${name}: ${part}`);
      }
    }
    assert.is(commandHelp("nothing"), null);
    assert.is(commandHelp("help"), generalHelp());
  });

  test("no line of help is wider than a terminal of 92 columns", () => {
    for (const line of allHelp().split("\n")) {
      assert.ok(line.length <= 92, line);
      assert.is(line, line.trimEnd());
    }
  });

  test("the help texts match help.txt", () => {
    const path = fileURLToPath(new URL("help.txt", import.meta.url));
    const text = allHelp();
    if (process.env["REWRITE"] === "1") {
      if (process.env["CI"]) throw new Error("REWRITE is for local use, not for CI");
      writeFileSync(path, text);
    }

    assert.fixture(text, readFileSync(path, "utf8"));
  });
});
