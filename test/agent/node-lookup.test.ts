/** The lookup of the nodes' host names. */
import type { LookupAddress } from "node:dns";
import type { LookupFunction } from "node:net";
import * as assert from "uvu/assert";
import { nodeLookup } from "../../src/client/connector/node-lookup.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
const ADDRESSES: LookupAddress[] = [
  ...HOSTS.map((address) => ({ address, family: 4 })),
  { address: "::1", family: 6 },
];

const firstOf = (lookup: LookupFunction): Promise<unknown> =>
  new Promise((resolve) => lookup("nodes", {}, (error, address) => resolve(error ?? address)));

suite("agent: lookups", (test) => {
  test("dials share a query, also just after its end, and start at different addresses of the preferred family", async () => {
    let queries = 0;
    const lookup = nodeLookup((_name, _options, done) => {
      queries += 1;
      setImmediate(() => done(null, ADDRESSES));
    });

    const found = [
      ...(await Promise.all([firstOf(lookup), firstOf(lookup)])),
      await firstOf(lookup),
    ];

    assert.equal([found.map(String).sort(), queries], [HOSTS, 1]);
  });

  test("neither a failure nor an address is kept for long", async () => {
    const failure = new Error("not found");
    let address: string | null = null;
    const lookup = nodeLookup((_name, _options, done) =>
      address === null ? done(failure, []) : done(null, [{ address, family: 4 }]),
    );
    assert.is(await firstOf(lookup), failure);

    for (const host of HOSTS) {
      address = host;
      await until("the new address is used", async () => (await firstOf(lookup)) === host);
    }
  });
});
