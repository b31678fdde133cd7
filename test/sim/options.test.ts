/** Tests flag parsing, invalid flags, and the flags that a replay command must include. */
import * as assert from "uvu/assert";
import { readFlags } from "./options.ts";
import { suite } from "../support/suite.ts";

suite("sim/options", (test) => {
  test("flags override the randomly chosen parameters, and appear in the replay command", () => {
    const flags = readFlags(["--seed=7", "--runs=3", "--nodes=5", "--faults=crash,disk"]);
    if (typeof flags === "string") throw new Error(flags);
    assert.is(flags.seed, "7");
    assert.is(flags.runs, 3);
    assert.equal(flags.given, { nodes: 5, faults: ["disk", "crash"] });
    assert.equal(flags.overrides, ["--nodes=5", "--faults=crash,disk"]);
  });

  test("--seed accepts a git hash, and the seed is null if the flag is omitted", () => {
    const hash = "a78752a281a325fbf1f3fac46d2b9c10447d70ba";
    const given = readFlags([`--seed=${hash}`]);
    assert.is(typeof given === "string" ? given : given.seed, hash);
    const none = readFlags([]);
    assert.is(typeof none === "string" ? none : none.seed, null);
  });

  test("placement needs three nodes, and the memory limit needs placement", () => {
    const problemOf = (...args: string[]): string => JSON.stringify(readFlags(args));
    assert.match(problemOf("--placement=later", "--nodes=2"), /at least 3 nodes/);
    assert.match(problemOf("--memory-limit"), /needs --placement/);
  });

  test("invalid flags are rejected with their cause", () => {
    for (const [flag, reason] of [
      ["--nodes=0", /from 1 to 9/],
      ["--placement=on", /bootstrap or later or any or off/],
      ["--shard=3/2", /I from 1 to N/],
      ["--shard=2", /I from 1 to N/],
      ["--runs=many", /whole number/],
      ["--faults=fire", /not 'fire'/],
      ["--drift=little", /--drift is beyond/],
      ["--seed=", /empty/],
      ["--speed=9", /Unknown option/],
    ] as const) {
      const flags = readFlags([flag]);
      assert.match(typeof flags === "string" ? flags : "accepted", reason);
    }
  });

  test("--cycles takes no value, and appears in the replay line", () => {
    const flags = readFlags(["--cycles"]);
    if (typeof flags === "string") throw new Error(flags);
    assert.equal(flags.given, { cycles: true });
    assert.equal(flags.overrides, ["--cycles"]);
  });

  test("--moves and --no-moves turn slot moves on and off, and --short shortens runs", () => {
    const [on, off] = [readFlags(["--moves", "--short"]), readFlags(["--no-moves"])];
    if (typeof on === "string" || typeof off === "string") throw new Error("they are flags");
    assert.equal(on.given, { short: true, moves: true });
    assert.equal(on.overrides, ["--short", "--moves"]);
    assert.equal(off.given, { moves: false });
  });

  test("faults can be switched off altogether", () => {
    const flags = readFlags(["--faults=none"]);
    assert.equal(typeof flags === "string" ? flags : flags.given, { faults: [] });
  });
});
