/** Reply records: one definition gives the encoder and the parser. */
import * as assert from "uvu/assert";
import {
  dictionary,
  flag,
  inline,
  integer,
  list,
  marker,
  named,
  nullable,
  optional,
  read,
  record,
  required,
  text,
} from "../../src/admin/record.ts";
import { MOVES, SPLIT } from "../../src/admin/replies.ts";
import { errorReply } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";

const SAMPLE = record({
  nodeId: required(integer),
  isUp: named("up", flag),
  leader: nullable(integer),
  zones: list(text),
  note: optional(text),
  stopping: marker,
  problem: inline({ code: required(integer), reason: text }),
});

const MINIMAL = { nodeId: 1, isUp: false, leader: null, zones: [] };

suite("admin/record", (test) => {
  test("a record survives encoding and parsing", () => {
    const value = {
      nodeId: 1,
      isUp: true,
      leader: 0,
      zones: ["a"],
      note: "",
      stopping: true,
      problem: { code: 0, reason: "r" },
    };

    assert.equal(SAMPLE.decode(SAMPLE.encode(value)), value);
  });

  test("absent fields and unset markers are left out, but nil is sent", () => {
    const entries = Object.entries({ "node-id": 1, up: 0, leader: null, zones: [] });

    assert.equal(SAMPLE.encode({ ...MINIMAL, stopping: false }), { kind: "map", entries });
  });

  test("missing fields get defaults, and unknown fields are ignored", () => {
    assert.equal(SAMPLE.decode(["future", ["x"], "node-id", 1]), MINIMAL);
  });

  test("a reply without a required field is rejected", () => {
    for (const reply of [null, "x", [], ["node-id", "1"], errorReply("ERR x")]) {
      assert.is(SAMPLE.decode(reply), undefined);
    }
  });

  test("a dictionary keeps the spelling and order of its names", () => {
    const names = ["aB", "2", "1", "__proto__"];
    const values = read(
      dictionary(integer),
      names.flatMap((name) => [name, 1]),
    );

    assert.equal([...values.keys()], names);
  });

  test("an error reply is parsed as the split stage none, or as an empty list of moves", () => {
    assert.is(read(SPLIT, errorReply("ERR x")).stage, "none");
    assert.equal(read(MOVES, errorReply("ERR x")), []);
  });
});
