/** The rates of errors by code and tenant. */
import * as assert from "uvu/assert";
import { unknownCommand } from "../../../src/commands/error-replies.ts";
import { NOT_AN_INTEGER } from "../../../src/machine/error-replies.ts";
import { RecentErrors } from "../../../src/server/diagnostics/recent-errors.ts";
import { suite } from "../../support/suite.ts";

suite("server/recent-errors", (test) => {
  test("errors are counted by code and tenant, for one window", () => {
    const errors = new RecentErrors();
    errors.rates(0);
    for (const db of [0, 300, 300]) errors.add("QUOTA too many locks", db);
    const rates = [
      { code: "QUOTA", db: 300, perSecond: 0.4 },
      { code: "QUOTA", db: 0, perSecond: 0.2 },
    ];
    assert.equal(
      [1_000, 5_000, 9_000, 10_000].map((ms) => errors.rates(ms)),
      [[], rates, rates, []],
    );
  });

  test("ERR has a cause, which never quotes the client", () => {
    const errors = new RecentErrors();
    errors.rates(0);
    const texts = [
      unknownCommand(["secret", "value"]).text,
      NOT_AN_INTEGER.text,
      `ERR user_script:1: secret script: ${"a".repeat(40)}, on @user_script:1.`,
      "ERR secret",
    ];
    for (const text of texts) errors.add(text, 0);
    assert.equal(
      errors.rates(5_000).map(({ code, cause }) => [code, cause]),
      [
        ["ERR", "unknown command"],
        ["ERR", "value is not an integer or out of range"],
        ["ERR", "error in a script"],
        ["ERR", undefined],
      ],
    );
  });

  test("a script's own texts and surplus codes count as ERR", () => {
    const errors = new RecentErrors();
    errors.rates(0);
    for (const text of ["secret value", "<B> x", "A".repeat(25)]) errors.add(text, 300);
    for (const letter of "AB")
      for (let size = 1; size <= 19; size += 1) errors.add(letter.repeat(size), 300);
    const rates = errors.rates(5_000);
    assert.equal([rates.length, rates[0]], [5, { code: "ERR", db: 300, perSecond: 2 }]);
  });
});
