/** The hint of `paxlock status` about applications without a tenant. */
import * as assert from "uvu/assert";
import { userHints } from "../../../src/cli/admin/unlimited-users.ts";
import { suite } from "../../support/suite.ts";

const ADMINISTRATOR = "user default on #00 ~* &* +@all";
const TENANT = "user orders on #00 ~* &* +@all tenant=orders";
const UNLIMITED = "user billing on #00 ~billing:* resetchannels +@all -@dangerous +info";

function subject(...lines: string[]): string | undefined {
  return userHints([ADMINISTRATOR, ...lines])[0]?.split(" no tenant")[0];
}

suite("cli/unlimited-users", (test) => {
  test("an application without a tenant is named only if another one shares the cluster", () => {
    const many = ["a", "b", "c", "d"].map((name) => `user ${name} on #00 ~* -@all +set +eval`);

    assert.is(subject(UNLIMITED), undefined);
    assert.is(subject(UNLIMITED, TENANT), "user billing has");
    assert.is(subject(...many), "users a, b, c and 1 more have");
  });

  test("administrators, disabled users and users that cannot write are not applications", () => {
    for (const other of [
      "user root on #00 ~* &* +@all",
      "user billing off #00 ~billing:* +@all",
      "user prometheus on #00 resetchannels -@all +info",
      "user reader on #00 %R~* +@all",
      "user reader on #00 ~* -@all +@read",
    ]) {
      assert.is(subject(TENANT, other), undefined, other);
    }
  });
});
