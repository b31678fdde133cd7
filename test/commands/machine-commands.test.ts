/** Parsing the commands that scripts call into operations. */
import * as assert from "uvu/assert";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { KEY_BYTES_MAX } from "../../src/base/limits.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { ScriptCommand } from "../../src/machine/script/port.ts";
import { suite } from "../support/suite.ts";
import { textOf, words } from "./fakes.ts";

function parse(line: string): ScriptCommand {
  return machineCommands.parse(words(line), 2, FEATURE_LEVEL);
}

function errorOf(line: string): unknown {
  const command = parse(line);
  return command.kind === "reply" ? textOf(command.reply) : command.kind;
}

suite("commands/machine-commands", (test) => {
  test("data commands become operations of the script's database", () => {
    assert.equal(parse("get k"), {
      kind: "operation",
      operation: { kind: "get", db: 2, key: "k" },
      write: false,
    });
    const set = parse("SET k v NX PX 5");
    assert.is(set.kind === "operation" && set.write, true);
  });

  test("a command that Redis flags as a write counts as one, even if it changes nothing", () => {
    const getex = parse("getex k");

    assert.is(getex.kind === "operation" && getex.write, true);
  });

  test("a write with invalid arguments still counts as a write for read-only scripts", () => {
    for (const line of ["set k v px x", "flushall x", "psetex k x v"]) {
      const refused = parse(line);
      assert.is(refused.kind === "reply" && refused.write, true, line);
    }
    const read = parse("scan x");
    assert.is(read.kind === "reply" && read.write, undefined);
  });

  test("each call is checked against its own rules, whichever rules came before", () => {
    const kinds = ["~* +@all", "~a +@all", "~* +@all", "", "~* +@all -hget", "~k +hget"].map(
      (access) => machineCommands.parse(words("hget k f"), 2, FEATURE_LEVEL, access).kind,
    );
    assert.equal(kinds, ["operation", "reply", "operation", "reply", "reply", "operation"]);
  });

  test("the error for an unknown command names it", () => {
    const text = "ERR Unknown Redis command called from script";
    assert.is(errorOf("XADD k 0"), `${text}: 'XADD'`);
    assert.is(errorOf("client foo"), `${text}: 'client foo'`);
    assert.is(errorOf(`${"x".repeat(200)}`), `${text}: '${"x".repeat(128)}'`);
    assert.is(errorOf("unwatch"), "ERR This Redis command is not allowed from script");
  });

  test("errors have the texts of Redis 7.2 for scripts", () => {
    const notAllowed = "ERR This Redis command is not allowed from script";
    assert.is(errorOf("get"), "ERR Wrong number of args calling Redis command from script");
    assert.is(errorOf("set k v nx xx"), "ERR syntax error");
    for (const line of ["eval x 0", "auth x", "hello 3", "client id", "config get x", "wait 0 0"]) {
      assert.is(errorOf(line), notAllowed, line);
    }
    for (const line of ["info", "lastsave", "slowlog len", "command count"]) {
      assert.is(errorOf(line), notAllowed, `${line}: its answer may differ between replicas`);
    }
  });

  test("PING, ECHO, TIME and SELECT need no key", () => {
    assert.is(errorOf("ping"), "PONG");
    assert.is(errorOf("ping x"), "x");
    assert.is(errorOf("echo x"), "x");
    assert.equal(parse("TIME"), { kind: "time" });
    assert.equal(parse("select 4"), { kind: "select", db: 4 });
    assert.is(errorOf("select 16"), "ERR DB index is out of range");
  });

  test("SCAN and KEYS answer in the form a client would get", () => {
    const scan = parse("scan 0");
    const keys = parse("keys *");

    assert.equal(scan.kind === "operation" ? scan.finish?.([5, ["a"]]) : null, ["5120", ["a"]]);
    assert.equal(keys.kind === "operation" ? keys.finish?.([0, ["a", "b"]]) : null, ["a", "b"]);
    assert.is(parse("dbsize").kind, "operation");
    const flush = parse("flushall");
    assert.is(flush.kind === "operation" && flush.write, true);
  });

  test("GETEX rejects an invalid expiry only if the key exists", () => {
    const command = parse("getex k ex 0");

    assert.is(command.kind === "operation" ? command.finish?.(null) : "", null);
    assert.is(
      command.kind === "operation" ? textOf(command.finish?.("v") ?? "") : "",
      "ERR invalid expire time in 'getex' command",
    );
  });

  test("the key size limit also applies in scripts", () => {
    const command = machineCommands.parse(["get", "k".repeat(KEY_BYTES_MAX + 1)], 0, FEATURE_LEVEL);

    assert.match(String(command.kind === "reply" ? textOf(command.reply) : ""), /^LIMIT a key of/);
  });
});
