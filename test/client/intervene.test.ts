/** A break or revoke is retried only if the server checks its token. */
import * as assert from "uvu/assert";
import { RefusedError, UnavailableError } from "../../src/client/errors.ts";
import { intervene } from "../../src/client/intervene.ts";
import type { Requester } from "../../src/client/requester.ts";
import { suite } from "../support/suite.ts";

/** Mocks a cluster older than 0.6.0 with a lock whose token is 7. A null `reply` simulates a lost reply. */
function oldCluster(reply: number | null): { requester: Requester; breaks: string[] } {
  const breaks: string[] = [];
  const requester = {
    info: async () => ({ holders: [{ token: 7n }] }),
    send: async (verb: string, args: readonly string[]) => {
      if (args.includes("TOKEN")) throw new RefusedError(verb, "ERR syntax error");
      breaks.push(args.join(" "));
      return { reply, sentMs: 0, doubt: reply === null };
    },
  };
  return { requester: requester as unknown as Requester, breaks };
}

suite("client/intervene", (test) => {
  test("the client checks the token itself if the cluster cannot", async () => {
    const { requester, breaks } = oldCluster(1);

    assert.is(await intervene(requester, "LOCK.BREAK", "k", { token: 6n }), 0);
    assert.is(await intervene(requester, "LOCK.BREAK", "k", { token: 7n }), 1);
    assert.equal(breaks, ["LOCK.BREAK k"]);
  });

  test("a lost reply to an unchecked break is reported", async () => {
    const { requester } = oldCluster(null);

    const thrown = await intervene(requester, "LOCK.BREAK", "k", {}).catch(
      (error: unknown) => error,
    );

    assert.instance(thrown, UnavailableError);
    assert.match(String(thrown), "may have taken effect");
  });
});
