/** The wording of the client library's errors on the command line. */
import * as assert from "uvu/assert";
import { messageOf } from "../../../src/cli/connection/lock-client.ts";
import { RefusedError } from "../../../src/client/errors.ts";
import { wrongCluster } from "../../../src/machine/error-replies.ts";
import { suite } from "../../support/suite.ts";

suite("cli/lock-client", (test) => {
  test("a cluster without the default databases names the option for a tenant's locks", () => {
    const part = { cluster: "old", addresses: ["host:7001"] };
    const error = new RefusedError("listing", wrongCluster("the default databases", part).text);

    assert.match(messageOf(error), /connect to host:7001; .*pass --user with a tenant's user$/);
  });
});
