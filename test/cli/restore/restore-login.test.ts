/** The password with which an administrator runs `paxlock restore`. `test/deployment` restores with a changed one. */
import * as assert from "uvu/assert";
import { passwordRule } from "../../../src/cli/init/client-files.ts";
import { usersKeepingLogin } from "../../../src/cli/restore/login-password.ts";
import { suite } from "../../support/suite.ts";

const [OLD, NEW] = [passwordRule("old"), passwordRule("new")];

/** Returns the default user's restored passwords, or null if they are those of the copy. */
function restored(passwords: string, password: string, user?: string): string | null {
  const record = new Map(Object.entries({ state: "on", passwords, access: "" }));
  const users = usersKeepingLogin(new Map([["default", record]]), { user, password });
  return users?.get("default")?.get("passwords") ?? null;
}

suite("cli/restore-login", (test) => {
  test("the default user keeps the password of the login in addition to those in the copy", () => {
    assert.is(restored(OLD, "new"), `${OLD} ${NEW}`);
    assert.is(restored(OLD, "new", "default"), `${OLD} ${NEW}`);
  });

  test("a password that still works, an empty one and that of another user are not added", () => {
    for (const passwords of [NEW, "nopass", "requirepass"])
      assert.is(restored(passwords, "new"), null);
    assert.is(restored(OLD, ""), null);
    assert.is(restored(OLD, "new", "operator"), null);
  });
});
