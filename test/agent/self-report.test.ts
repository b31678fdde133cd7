/** The report of an agent, which a node reads without a login. */
import * as assert from "uvu/assert";
import { readSelfReport, type SelfReport } from "../../src/agent/self-report.ts";
import { ByteReader, ByteWriter } from "../../src/base/encoding/bytes.ts";
import { CONNECTOR_VERSION } from "../../src/client/connector/version.ts";
import { VERSION } from "../../src/config/version.ts";
import { suite } from "../support/suite.ts";

function decode(...fields: readonly (string | number)[]): SelfReport | null {
  const writer = new ByteWriter();
  for (const field of fields) {
    if (typeof field === "string") writer.text(field);
    else writer.varint(field);
  }
  const reader = new ByteReader(writer.take());
  const report = readSelfReport(reader);
  return reader.finished() ? report : null;
}

suite("agent/self-report", (test) => {
  test("the node shortens and cleans the text, whatever the agent sends", () => {
    assert.equal(
      decode("id", "\u001b\u009b".repeat(999), "1\n2", 1, 5, 2, 1, 3, 4, "x".repeat(999), 7),
      {
        ...{ id: "id", host: "?".repeat(64), version: "1?2", node: 1, connections: 5 },
        ...{ usableNodes: [1, 3], spareAddresses: 4, problem: "x".repeat(200), problemAgeMs: 7 },
      },
    );
  });

  test("a report with too many nodes or an impossible node is malformed", () => {
    assert.is(decode("id", "", "", 1, 0, 2 ** 40, 0, "", 0), null);
    assert.is(decode("id", "", "", 999, 0, 0, 0, "", 0), null);
  });

  test("the connector reports the version in package.json", () => {
    assert.is(CONNECTOR_VERSION, VERSION);
  });
});
