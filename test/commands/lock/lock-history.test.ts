/** LOCK.HISTORY after a split. */
import * as assert from "uvu/assert";
import { errorReply } from "../../../src/base/reply.ts";
import { suite } from "../../support/suite.ts";
import { fakeServer, fakeSession, plan } from "../fakes.ts";

suite("commands/lock-history", (test) => {
  test("after a split, the new cluster's administrator can query the history, and is warned about the default databases", () => {
    const asked: unknown[] = [];
    const server = fakeServer({
      foreign: { ...fakeServer().foreign, databaseError: () => errorReply("WRONGCLUSTER") },
      historyQueries: {
        ...fakeServer().historyQueries,
        query: ({ tenant, isForeign }) => void asked.push([tenant, isForeign]),
      },
    });
    for (const line of ["LOCK.HISTORY KEY job TENANT shop", "LOCK.HISTORY KEY job"]) {
      const first = plan(line, fakeSession(), server);
      const query = first.kind === "alone" ? first.plan() : first;
      if (query.kind === "external") query.run(() => undefined);
    }

    assert.equal(asked, [
      ["shop", false],
      ["", true],
    ]);
  });
});
