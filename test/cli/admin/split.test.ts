/** The options of `paxlock split`. `cluster/split/splitting.e2e.ts` runs the command against real nodes. */
import * as assert from "uvu/assert";
import { orderOf } from "../../../src/cli/admin/split.ts";
import { suite } from "../../support/suite.ts";

const orderWith = (options: Readonly<Record<string, string>>) =>
  orderOf(new Map(Object.entries(options)));

suite("cli/split", (test) => {
  test("a dry run changes nothing, even with --force", () => {
    assert.equal(orderWith({ nodes: "4,5,6", tenants: "a,b", force: "", "dry-run": "" }), {
      kind: "dry-run",
      words: ["NODES", "4", "5", "6", "TENANTS", "a", "b"],
    });
  });

  test("missing, invalid and conflicting options are named", () => {
    assert.throws(() => orderWith({ nodes: "4,5,6" }), /--nodes and --tenants/);
    assert.throws(() => orderWith({ nodes: "4,,6", tenants: "a" }), /--nodes and --tenants/);
    assert.throws(() => orderWith({ nodes: "4-6", tenants: "a" }), /not "4-6"/);
    assert.throws(() => orderWith({ nodes: "256", tenants: "a" }), /from 1 to 255/);
    assert.throws(() => orderWith({ cancel: "", force: "" }), /cannot be used with --force/);
  });
});
