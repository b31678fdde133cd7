/** Each error of the lock engine starts with a registered code and says what to do. */
import * as assert from "uvu/assert";
import { ERROR_CODES } from "../../src/commands/error-codes.ts";
import * as errors from "../../src/machine/error-replies.ts";
import { suite } from "../support/suite.ts";

const CASES = [
  [errors.WRONG_TYPE, "WRONGTYPE Operation against a key holding the wrong kind of value"],
  [
    errors.modeDiffers("permits", "shared"),
    "WRONGTYPE the lock is held or waited for with PERMITS, which SHARED does not go with; ask in that mode, or when the lock is free",
  ],
  [errors.queueFull(2), "QUEUEFULL no more than 2 may wait; try again later, or raise MAXWAITERS"],
  [errors.deadlock(["a", "b", "a"]), "DEADLOCK a -> b -> a"],
  [
    errors.limitDiffers(3, 4),
    "LIMITDIFFERS the lock goes by a limit of 3 permits, not 4; all clients have to name the same, or LOCK.SETOPTIONS changes it",
  ],
  [
    errors.permitsDiffer(2, 1),
    "ERR the owner holds 2 permits and asks for 1; it has to release those first",
  ],
  [
    errors.modeOfSeveralHolds(2),
    "ERR the owner holds the lock 2 times; it can change its mode when it holds it once",
  ],
  [
    errors.SHARES_ALREADY,
    "ERR the owner shares the lock; ask without REENTRANT to have it exclusively, or release it first",
  ],
  [
    errors.HOLDS_AT_ODDS,
    "ERR the owner's holds would end apart; take all of them with BIND over one connection, or all without BIND",
  ],
  [
    errors.HOLDER_AWAY,
    "TRYAGAIN the owner holds the lock by a connection that is gone; come back with its session, or ask again when the session has ended",
  ],
  [
    errors.HOLDS_ALONE,
    "ERR the owner holds one of the locks exclusively; let others share it first, by LOCK.ACQUIRE with SHARED, or release it",
  ],
  [
    errors.leaseTooLong(2_000, 1_000),
    "ERR a lease of 2000 ms is longer than the lock's MAXTTL of 1000 ms; ask for less and renew it",
  ],
  [
    errors.leaseTooLong(0, 1_000),
    "ERR a lease without end is longer than the lock's MAXTTL of 1000 ms; ask for 1000 ms at most and renew it",
  ],
  [
    errors.PERMITS_ABOVE_LIMIT,
    "ERR more permits than the limit of the lock; ask for fewer, or raise LIMIT by LOCK.SETOPTIONS",
  ],
  [errors.tooManyHolders(5), "OOM command not allowed: the lock has 5 holders, as many as may be"],
  [errors.tooManyHolds(5), "ERR the owner holds the lock 5 times already; it releases too seldom"],
] as const;

suite("commands/lock: refusals of the machine", (test) => {
  test("each lock error has its expected text and a registered code", () => {
    const codes = new Set(ERROR_CODES.map(({ code }) => code));
    for (const [error, text] of CASES) {
      assert.is(error.text, text);
      assert.ok(codes.has(text.split(" ")[0] ?? ""), text);
    }
  });

  test("every constant error text is printable ASCII", () => {
    for (const [name, error] of Object.entries(errors)) {
      if (typeof error === "object") assert.match(error.text, /^[ -~]+$/, name);
    }
  });

  test("a long cycle is shown with its beginning and its end, whatever bytes its owners have", () => {
    const owners = Array.from({ length: 100 }, (_, index) => `owner-${index}`);
    const { text } = errors.deadlock([...owners, "owner-0"]);

    assert.is(text.split(" -> ").length, 16);
    assert.match(text, /^DEADLOCK owner-0 -> owner-1 -> .* -> owner-13 -> \.\.\. -> owner-0$/);
    assert.is(errors.deadlock(["a\r\nb", "c"]).text, "DEADLOCK a  b -> c");
  });
});
