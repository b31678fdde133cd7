/** The decimal text of the largest results of INCRBYFLOAT. */
import fc from "fast-check";
import { formatLongDouble } from "../../../src/commands/data/long-double.ts";
import { suite } from "../../support/suite.ts";

suite("commands/huge-floats", (test) => {
  test("a whole number has the same digits as a bigint", () => {
    const property = fc.property(
      fc.bigInt(-(2n ** 64n), 2n ** 64n),
      fc.nat(16_384),
      (digits, exponent) =>
        formatLongDouble({ digits, exponent }) === String(digits << BigInt(exponent)),
    );
    fc.assert(property, { numRuns: 500, seed: 1 });
  });
});
