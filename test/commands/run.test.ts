/** Effects and replies of the commands that are logged verbatim. */
import * as assert from "uvu/assert";
import { VALUE_BYTES_MAX } from "../../src/base/limits.ts";
import { asking, SHARED } from "../machine/locks/lock-rig.ts";
import { suite } from "../support/suite.ts";
import { CommandRig } from "./command-rig.ts";
import { textOf } from "./fakes.ts";

const WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value";
const NOT_A_FLOAT = "ERR value is not a valid float";
const NOT_FINITE = "ERR increment would produce NaN or Infinity";

suite("commands/run", (test) => {
  test("GETRANGE and SUBSTR return an inclusive byte range", () => {
    const parts: readonly (readonly [range: string, value: string | null, part: string])[] = [
      ["0 2", "hello", "hel"],
      ["1 -2", "hello", "ell"],
      ["-3 -1", "hello", "llo"],
      ["3 9223372036854775807", "hello", "lo"],
      ["-9 -7", "hello", "h"],
      ["-7 -9", "hello", ""],
      ["4 3", "hello", ""],
      ["9 12", "hello", ""],
      ["0 -1", "", ""],
      ["0 -1", null, ""],
    ];
    for (const name of ["getrange", "SUBSTR"]) {
      for (const [range, value, part] of parts) {
        const rig = new CommandRig();
        if (value !== null) rig.run("set", "k", value);
        assert.is(rig.run(name, "k", ...range.split(" ")), part, range);
      }
    }
    const not = textOf(new CommandRig().run("getrange", "k", "0", "x"));
    assert.is(not, "ERR value is not an integer or out of range");
  });

  test("SETRANGE overwrites part of a value, and pads a gap with zero bytes", () => {
    const rig = new CommandRig();
    rig.run("set", "k", "hello", "px", "100000");
    assert.is(rig.run("setrange", "k", "1", "ipp"), 5);
    assert.is(rig.run("get", "k"), "hippo");
    assert.is(rig.run("setrange", "k", "7", "!"), 8);
    assert.is(rig.run("get", "k"), "hippo\0\0!");
    assert.is(rig.run("pttl", "k"), 100_000);
    assert.is(rig.run("setrange", "none", "9", ""), 0);
    for (const offset of [String(VALUE_BYTES_MAX), "9223372036854775807"]) {
      assert.match(String(textOf(rig.run("setrange", "none", offset, "x"))), /^ERR string exceeds/);
    }
    assert.is(rig.run("exists", "none"), 0);
    assert.is(rig.run("setrange", "none", String(VALUE_BYTES_MAX - 1), "x"), VALUE_BYTES_MAX);
    rig.apply(asking("many", "me", SHARED));
    assert.is(textOf(rig.run("setrange", "many", "0", "")), WRONG_TYPE);
  });

  // What redis-server 7.0.15 answers on x86-64.
  const sums: readonly (readonly [value: string, by: string, sum: string])[] = [
    ["3.0", "0.1", "3.1"],
    ["10.5", "0.1", "10.6"],
    ["5.0e3", "2.0e2", "5200"],
    ["0.1", "0.2", "0.3"],
    ["1.", ".5", "1.5"],
    ["1", "+5", "6"],
    ["-1.5", "0.25", "-1.25"],
    ["-0", "-0", "0"],
    ["1", "-1", "0"],
    ["1", "1e-20", "1"],
    ["1", "1e17", "100000000000000001"],
    ["1e30", "1", "1000000000000000000024696061952"],
    ["123456789012345678901234567890", "1", "123456789012345678899921813504"],
    ["0.12345678901234567890", "0", "0.12345678901234568"],
    ["99999999999999999999.99", "0.01", "100000000000000000000"],
    ["1e+5", "1e-5", "100000.00001000000000317"],
    ["1e400", "-1e400", "0"],
    ["1e-4940", "1", "1"],
    ["0x10", "1", "17"],
    ["1", "0x1p-3", "1.125"],
    ["inf", "1", NOT_FINITE],
    ["1", "-Infinity", NOT_FINITE],
    ["1e4932", "1e4932", NOT_FINITE],
    ["nan", "1", NOT_A_FLOAT],
    [" 1", "1", NOT_A_FLOAT],
    ["1", "1 ", NOT_A_FLOAT],
    ["", "1", NOT_A_FLOAT],
    ["1", "1e", NOT_A_FLOAT],
    ["1", ".", NOT_A_FLOAT],
    ["1e5000", "1", NOT_A_FLOAT],
    ["1", "1e-5000", NOT_A_FLOAT],
    ["1", "1e99999999999999999999", NOT_A_FLOAT],
  ];
  for (const [value, by, sum] of sums) {
    test(`INCRBYFLOAT adds '${by}' to '${value}': ${sum}`, () => {
      const rig = new CommandRig();
      rig.run("set", "k", value, "px", "100000");
      assert.is(textOf(rig.run("incrbyfloat", "k", by)), sum);
      assert.is(rig.run("get", "k"), sum.includes(" ") ? value : sum);
      assert.is(rig.run("pttl", "k"), 100_000);
    });
  }

  test("INCRBYFLOAT starts at 0, and rejects a key that is not a string", () => {
    const rig = new CommandRig();
    assert.is(rig.run("incrbyfloat", "k", "1.50"), "1.5");
    assert.is(rig.run("incrbyfloat", "k", "-1.5"), "0");
    rig.apply(asking("many", "me", SHARED));
    assert.is(textOf(rig.run("incrbyfloat", "many", "1")), WRONG_TYPE);
  });

  test("an unknown command in a log entry returns an error", () => {
    const rig = new CommandRig();
    const command = {
      kind: "command",
      db: 0,
      args: ["later", "k"],
      keys: ["k"],
      write: true,
    } as const;
    assert.is(
      textOf(rig.apply(command)),
      "ERR unknown command 'later', with args beginning with: 'k' ",
    );
  });
});
