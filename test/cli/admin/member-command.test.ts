/** The arguments of `paxlock member`. */
import * as assert from "uvu/assert";
import { parseMemberArguments } from "../../../src/cli/admin/member-command.ts";
import { suite } from "../../support/suite.ts";

const parse = (line: string) => parseMemberArguments(line.split(" ").filter(Boolean));

suite("cli/member-command", (test) => {
  test("options may come before or after the operands, and addresses are canonical", () => {
    const { order, timeoutMs } = parse("--timeout 30s replace 2 4 Node-4:16379 --port 7000");

    assert.equal(order, { kind: "replace", old: 2, node: 4, address: "node-4:16379" });
    assert.is(timeoutMs, 30_000);
    assert.equal(parse("remove Node-4").order, {
      kind: "remove",
      nodes: ["node-4"],
      isDryRun: false,
    });
  });

  test("invalid arguments are rejected with their cause", () => {
    for (const [line, cause] of [
      ["", /the action is missing/],
      ["lst", /did you mean list/],
      ["add 4", /usage: paxlock member add ID HOST:PORT/],
      ["add 256 host:1", /from 1 to 255/],
      ["update 4 host", /has no port/],
      ["replace 2 2 host:1", /needs an unused id/],
      ["remove 2 --json", /only to paxlock member list/],
      ["remove", /usage: paxlock member remove ID\.\.\./],
      ["add 4 host:1 --dry-run", /only to paxlock member remove/],
    ] as const) {
      assert.throws(() => parse(line), cause, line);
    }
  });
});
