/** Options of commands other than `serve` are either recognised or rejected with a one-line error. */
import * as assert from "uvu/assert";
import { BREAK_COMMAND } from "../../src/cli/commands/break.ts";
import type { Command } from "../../src/cli/commands/definition.ts";
import { EXEC_COMMAND } from "../../src/cli/commands/exec.ts";
import { LOCAL_COMMAND } from "../../src/cli/commands/local.ts";
import { LOG_DUMP_COMMAND } from "../../src/cli/commands/log.ts";
import { STATUS_COMMAND } from "../../src/cli/commands/status.ts";
import { ownDuration, ownNumber, splitOptions } from "../../src/cli/own-options.ts";
import { suite } from "../support/suite.ts";
import { valueOrUsageError } from "./usage-error.ts";

function refusal(command: Command, ...argv: readonly string[]): string {
  const split = valueOrUsageError(() => splitOptions(argv, command));
  assert.type(split, "string", argv.join(" "));
  return typeof split === "string" ? split : "";
}

function read(
  option: typeof ownNumber,
  text: string | undefined,
  bounds: Parameters<typeof ownNumber>[1],
): number | string {
  return valueOrUsageError(() =>
    option(new Map(text === undefined ? [] : [[bounds.name, text]]), bounds),
  );
}

suite("cli/own-options", (test) => {
  test("a command's own options are extracted, and those of serve keep their order", () => {
    const split = splitOptions(
      ["--port", "7000", "--json", "--host=::1", "--requirepass=-x", "--wait", "5"],
      STATUS_COMMAND,
    );

    assert.equal(split, {
      own: new Map([
        ["json", ""],
        ["host", "::1"],
        ["wait", "5"],
      ]),
      serve: ["--port", "7000", "--requirepass", "-x"],
      operands: [],
      command: [],
    });
  });

  test("a usage error says how to correct it", () => {
    assert.is(
      refusal(LOCAL_COMMAND, "--node", "3"),
      'unknown option --node (did you mean --nodes?); see "paxlock help local"',
    );
    assert.is(
      refusal(LOG_DUMP_COMMAND, "--port", "1"),
      'unknown option --port; see "paxlock help log"',
    );
    assert.is(refusal(LOCAL_COMMAND, "--nodes"), "--nodes needs a value: --nodes <number>");
    assert.is(
      refusal(LOCAL_COMMAND, "--dir", "--nodes", "3"),
      "--dir needs a value: --dir <directory>",
    );
    assert.is(refusal(STATUS_COMMAND, "--json=yes"), "--json takes no value");
    assert.is(
      refusal(STATUS_COMMAND, "here"),
      'unexpected argument "here": options are written --name value; see "paxlock help status"',
    );
  });

  test("the key and the command are separated from options, and -- ends the options", () => {
    const parts = (...argv: readonly string[]): unknown => {
      const split = valueOrUsageError(() => splitOptions(argv, EXEC_COMMAND));
      return typeof split !== "string" ? [split.operands, split.command, [...split.own]] : split;
    };

    assert.equal(parts("a", "make", "all"), [["a"], ["make", "all"], []]);
    assert.equal(parts("--shared", "a", "--", "ls", "-l", "--", "x"), [
      ["a"],
      ["ls", "-l", "--", "x"],
      [["shared", ""]],
    ]);
    assert.equal(parts("a", "--ttl", "5s", "--", "ls"), [["a"], ["ls"], [["ttl", "5s"]]]);
    assert.equal(parts("-", "--", "-x"), [["-"], ["-x"], []]);
    assert.is(parts("a", "ls", "-l"), refusal(EXEC_COMMAND, "a", "ls", "-l"));
    assert.is(
      parts("a", "ls", "--all"),
      'put -- before a command that has options of its own, such as "--all"',
    );
    assert.is(parts("a"), 'the command is missing; see "paxlock help exec"');
    assert.is(parts("a", "--"), 'the command is missing; see "paxlock help exec"');
    assert.is(parts("--", "a", "b"), 'the KEY is missing; see "paxlock help exec"');
    assert.match(String(parts("a", "b", "--", "c")), 'unexpected argument "b"');
    assert.is(refusal(BREAK_COMMAND), 'the KEY is missing; see "paxlock help break"');
    assert.match(refusal(BREAK_COMMAND, "a", "b"), 'unexpected argument "b"');
    assert.not.match(refusal(BREAK_COMMAND, "a", "-asecret"), "secret");
  });

  test("a key that begins with dashes can be given after --", () => {
    const parts = (...argv: readonly string[]): unknown => {
      const split = valueOrUsageError(() => splitOptions(argv, BREAK_COMMAND));
      return typeof split !== "string" ? [split.operands, [...split.own]] : split;
    };

    assert.equal(parts("--yes", "--", "--yes"), [["--yes"], [["yes", ""]]]);
    assert.equal(parts("--", "--"), [["--"], []]);
    assert.equal(parts("-1.5", "--yes"), [["-1.5"], [["yes", ""]]]);
    assert.is(parts("--"), 'the KEY is missing; see "paxlock help break"');
    assert.match(String(parts("a", "--", "--yes")), 'unexpected argument "--yes"');
    assert.is(refusal(STATUS_COMMAND, "--"), refusal(STATUS_COMMAND, "--", "a"));
  });

  test("repeated list options accumulate, and other options take their last value", () => {
    const argv = ["--address", "a:1", "--address=b:2,c:3", "--host", "x", "--host", "y", "k"];
    const split = splitOptions([...argv, "--reason", "1", "--reason", "2"], BREAK_COMMAND);

    assert.equal(
      [...split.own],
      [
        ["address", "a:1,b:2,c:3"],
        ["host", "x,y"],
        ["reason", "2"],
      ],
    );
  });

  test("a duration defaults to milliseconds, and must be in range", () => {
    const bounds = { name: "ttl", min: 300, max: 86_400_000, otherwise: 7 };
    assert.equal(
      [undefined, "300", "300ms", "5s", "2M", "24h"].map((text) => read(ownDuration, text, bounds)),
      [7, 300, 300, 5_000, 120_000, 86_400_000],
    );
    for (const text of ["", "0", "299", "25h", "-1", "1.5ms", "1,5s", "5 x", "soon"]) {
      assert.match(
        String(read(ownDuration, text, bounds)),
        "is not a time from 300ms to 24h",
        text,
      );
    }
  });

  test("a numeric option must be an integer within its range", () => {
    const bounds = { name: "nodes", min: 1, max: 9, otherwise: 3 };
    assert.is(read(ownNumber, undefined, bounds), 3);
    assert.is(read(ownNumber, "9", bounds), 9);
    for (const text of ["0", "10", "", "x", "1.5", "-1", "1e0", "9".repeat(400)]) {
      assert.match(
        String(read(ownNumber, text, bounds)),
        "is not a whole number from 1 to 9",
        text,
      );
    }
  });
});
