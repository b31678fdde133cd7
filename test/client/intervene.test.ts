/** A break or revoke is retried only if the server checks its token. */
import * as assert from "uvu/assert";
import { UnavailableError } from "../../src/client/errors.ts";
import { suite } from "../support/suite.ts";
import {
  errorOf,
  LOST_REPLY,
  replyError,
  scriptedClient,
  type Outcome,
} from "./scripted-client.ts";

/** Returns the result of a break whose first reply is lost, and whose retry finds the holder gone. */
async function breakWithLostReply(info: Outcome): Promise<unknown> {
  const replies = [LOST_REPLY, 0, info];
  const { client } = scriptedClient(() => replies.shift() ?? null);
  return errorOf(client.break("k", { token: 7n, reason: "stuck" }));
}

function lastBreak(reason: string, agoMs: number): Outcome {
  return ["last-break", ["reason", reason, "ago-ms", agoMs]];
}

suite("client/intervene", (test) => {
  test("a break without a token reports an unknown outcome if its reply is lost", async () => {
    const thrown = await errorOf(scriptedClient(() => LOST_REPLY).client.break("k"));

    assert.instance(thrown, UnavailableError);
    assert.match(String(thrown), "may have taken effect");
  });

  test("after a lost reply, a break succeeds only if the lock has recorded it", async () => {
    assert.is(await breakWithLostReply(lastBreak("stuck", 1)), 1);
    assert.is(await breakWithLostReply(lastBreak("stuck", 600_000)), 0);
    assert.is(await breakWithLostReply(null), 0);
  });

  test("after a lost reply, a break whose record is unreadable or replaced has an unknown outcome", async () => {
    for (const info of [replyError("NOPERM no"), lastBreak("another reason", 1)]) {
      assert.match(String(await breakWithLostReply(info)), "may have taken effect");
    }
  });
});
