/** The client's reading of the server's errors. */
import * as assert from "uvu/assert";
import { classify, mayHaveWaited, ServerError } from "../../src/client/requests/failures.ts";
import * as errors from "../../src/group/error-replies.ts";
import { suite } from "../support/suite.ts";

suite("client/failures", (test) => {
  test("an interrupted wait counts as waiting, and a group that does not reply counts as an outage", () => {
    const { WAIT_LOST, WAIT_STOPPED, CANCELLED_UNKNOWN, STOPPED_UNKNOWN, WAIT_UNKNOWN } = errors;
    const replies = [WAIT_LOST, WAIT_STOPPED, CANCELLED_UNKNOWN, STOPPED_UNKNOWN, WAIT_UNKNOWN];

    assert.equal(
      replies.map(({ text }) => mayHaveWaited(classify(new ServerError(text)))),
      [true, true, true, true, false],
    );
  });
});
