/** The standard input of `paxlock call`. */
import * as assert from "uvu/assert";
import { parseCommands } from "../../../src/cli/admin/call.ts";
import { suite } from "../../support/suite.ts";

suite("cli/call input", (test) => {
  test("every kind of line ending ends a command or a comment", () => {
    const commands = parseCommands("# note\rDEL a\rGET b\r\nGET c\nPING");
    assert.equal(commands.map(String), ["DEL,a", "GET,b", "GET,c", "PING"]);
  });

  test("a quoted carriage return is data, and a quote in a comment opens nothing", () => {
    const commands = parseCommands(`# it's\rSET a "x\ry"\rSET b 'x\r# y'\r\n`);
    assert.equal(commands.map(String), ["SET,a,x\ry", "SET,b,x\r# y"]);
    assert.throws(() => parseCommands('\r\n\rSET a "x\ny"'), /line 3 has unbalanced quotes/);
  });

  test("colours, tags and channels need no quotes", () => {
    for (const line of [
      "SET k #fff NX",
      "set k # NX",
      "HSET h fg #fff bg #000",
      "HSET h separator #",
      "SADD tags #a #b c",
      "SREM tags #a b",
      "DEL #a #b #c",
      "LOCK.ACQUIRE job #1 30000",
    ])
      assert.equal(parseCommands(line), [line.split(" ")]);
  });

  test("a comment after a command is rejected, and other uses of # are data", () => {
    for (const line of [
      "DEL a # keep b",
      "DEL a\t#keep b",
      'DEL "a" ## b',
      "DEL a #",
      "RPUSH l a # note",
      "acl deluser a #keep b",
    ])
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
