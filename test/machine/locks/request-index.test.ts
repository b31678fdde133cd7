/** Compares the index of requests with a plain list. */
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import { RequestIndex } from "../../../src/machine/locks/request-index.ts";
import { suite } from "../../support/suite.ts";

suite("machine/locks/request-index", (test) => {
  test("the index finds every record of a request, also when request numbers repeat or collide", () => {
    const random = new Prng("request-index");
    const drawRequest = (): number => 1 + random.below(3) + 4_096 * random.below(4);
    const index = new RequestIndex();
    const records: { row: number; request: number }[] = [];
    for (let row = 1; row <= 3_000; row += 1) {
      const [removed] = records.splice(random.below(30), 1);
      if (removed === undefined) {
        const record = { row, request: drawRequest() };
        records.push(record);
        index.add(record);
      } else index.remove(removed);

      const wanted = drawRequest();
      assert.equal(
        index.of(wanted),
        records.filter(({ request }) => request === wanted),
      );
    }
  });
});
