/** Formatting of errors, including the error that Node throws when all addresses of a host are unreachable. */
import { once } from "node:events";
import { connect, type LookupFunction } from "node:net";
import * as assert from "uvu/assert";
import { errorMessage } from "../../src/base/error-message.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

suite("base/error-message", (test, linuxTest) => {
  test("an ordinary error keeps its message", () => {
    assert.is(errorMessage(new Error("one")), "one");
  });

  // Only Linux answers at every address of 127.0.0.0/8.
  linuxTest("the message of an AggregateError lists all of its errors", async () => {
    const port = await freePort();
    const lookup: LookupFunction = (_name, _options, callback) => {
      const addresses = ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
      callback(null, addresses);
    };
    const socket = connect({ host: "several.test", port, lookup, autoSelectFamily: true });
    const [error] = (await once(socket, "error").catch((thrown: unknown) => [thrown])) as [Error];

    assert.is(error.message, "");
    const refused = (host: string): string => `connect ECONNREFUSED ${host}:${port}`;
    assert.is(errorMessage(error), `${refused("127.0.0.1")}, ${refused("127.0.0.2")}`);
  });
});
