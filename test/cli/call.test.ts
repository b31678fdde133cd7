/** The standard input of `paxlock call`. */
import * as assert from "uvu/assert";
import { parseCommands } from "../../src/cli/admin/call.ts";
import { suite } from "../support/suite.ts";

suite("cli/call input", (test) => {
  test("every kind of line ending ends a command or a comment", () => {
    const commands = parseCommands("# note\rDEL a\rGET b\r\nGET c\nPING");
    assert.equal(commands.map(String), ["DEL,a", "GET,b", "GET,c", "PING"]);
  });

  test("a comment after a command is rejected, and other uses of # are data", () => {
    for (const line of ["DEL a # keep b", "DEL a\t#keep b", 'DEL "a" ## b', "DEL a #"])
      assert.throws(() => parseCommands(`PING\n${line}`), /line 2 seems to end with a comment/);
    const hash = `#${"0f".repeat(32)}`;
    for (const line of [
      'DEL a "#" b',
      "DEL a 'x # y' b",
      "HSET #tag a#b #fff",
      `ACL SETUSER ${hash} on`,
    ])
      assert.is(parseCommands(line)[0]?.length, 4, line);
  });
});
