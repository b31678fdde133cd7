/** Typed results keep their type and their bytes when they are stored or sent to a peer. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { errorReply, isError, status } from "../../../src/base/reply.ts";
import * as commandErrors from "../../../src/commands/error-replies.ts";
import * as adminErrors from "../../../src/admin/errors.ts";
import * as groupErrors from "../../../src/group/error-replies.ts";
import { isUnknown, mayHaveFailed } from "../../../src/group/reply-outcome.ts";
import * as machineErrors from "../../../src/machine/error-replies.ts";
import { escapeScriptReply } from "../../../src/machine/replies/result-encoding.ts";
import {
  EVERY_SLOT,
  isMoved,
  isQueued,
  QUEUED,
  scriptNeeds,
} from "../../../src/machine/replies/results.ts";
import { decodeReply, encodeReply } from "../../../src/wire/reply-codec.ts";
import { suite } from "../../support/suite.ts";

const { MOVED } = machineErrors;

function roundTrip(reply: Reply): Reply {
  return decodeReply(encodeReply(reply)) ?? null;
}

suite("machine/result-encoding", (test) => {
  test("every result has the same type after decoding", () => {
    const constants = [machineErrors, adminErrors, groupErrors, commandErrors]
      .flatMap((module): Reply[] => Object.values(module) as Reply[])
      .filter(isError);
    const results = [
      ...[QUEUED, scriptNeeds(0), scriptNeeds(EVERY_SLOT), adminErrors.notAMember(7)],
      machineErrors.unknownCommand(["lock.element", "x"]),
      commandErrors.invalidRule("it's", "syntax"),
      commandErrors.invalidRule(`!${"0".repeat(64)}`, "noSuchPassword"),
      ...constants,
    ];

    assert.ok(constants.includes(MOVED) && constants.includes(adminErrors.ASK_ANOTHER));
    assert.equal(results.map(roundTrip), results);
  });

  test("a typed result is encoded exactly like the equivalent plain reply", () => {
    assert.equal(encodeReply(QUEUED), encodeReply(status("QUEUED")));
    assert.equal(encodeReply(scriptNeeds(5)), encodeReply(errorReply(`${MOVED.text} #5`)));
  });

  test("an error code determines whether the operation may have run", () => {
    const errors = ["TRYAGAIN a", "CLUSTERDOWN a", "MISCONF a", "UNKNOWN a", "ERR UNKNOWN a"].map(
      (text) => roundTrip(errorReply(text)),
    );

    assert.equal(errors.map(mayHaveFailed), [true, true, true, true, false]);
    assert.equal(errors.map(isUnknown), [false, false, false, true, false]);
  });

  test("a plain value with the text of an internal result, such as QUEUED, is not decoded as that result", () => {
    for (const value of ["QUEUED", MOVED.text, [status("QUEUED")], status(MOVED.text)]) {
      const decoded = roundTrip(value);
      assert.equal([decoded, isQueued(decoded), isMoved(decoded)], [value, false, false]);
    }
  });

  test("a script cannot return an error that is decoded as moved", () => {
    for (const suffix of ["", " #5", " and more"]) {
      const forged = errorReply(MOVED.text + suffix);
      assert.not.ok(isMoved(forged));
      assert.not.ok(isMoved(roundTrip(escapeScriptReply(forged))));
    }
  });
});
