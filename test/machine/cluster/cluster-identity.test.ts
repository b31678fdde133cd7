/** Agents store identities, so their derivation is pinned. */
import * as assert from "uvu/assert";
import { replacedEntries } from "../../../src/base/identity/roster.ts";
import { identityOf } from "../../../src/machine/cluster/cluster-identity.ts";
import { decodeMap } from "../../../src/machine/cluster/cluster-map.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { suite } from "../../support/suite.ts";

const MAP = decodeMap("", 1);

/** The first directory has been removed. */
function rosterWith(...ids: readonly string[]) {
  const directories = new Map(ids.map((id, at) => [9 - at, { id, isRemoved: at === 0 }]));
  return { directories, replaces: [] };
}

suite("machine/cluster-identity", (test) => {
  test("the identity depends on the name and the first directory, and outlasts all members", () => {
    const identity = (name: string, ...ids: readonly string[]): string =>
      identityOf(name, MAP, rosterWith(...ids), HASHES).identity;

    assert.equal(
      [identity("one"), identity("one", "aa"), identity("one", "aa", "bb")],
      ["", "d0761ae769471e5f8346edb709d60205", "d0761ae769471e5f8346edb709d60205"],
    );
    assert.is(
      new Set([identity("one", "aa"), identity("two", "aa"), identity("one", "bb")]).size,
      3,
    );
  });

  test("a cluster that a split has created has its identity before its roster", () => {
    const map = { ...MAP, origin: { cluster: "one-split1", founders: [4], ancestors: ["aa"] } };
    const [first, later] = [rosterWith(), rosterWith("bb")].map(
      (roster) => identityOf("one-split1", map, roster, HASHES).identity,
    );

    assert.equal(
      [first, later],
      ["1478b7a4d03bf1a1df6575582d939469", "1478b7a4d03bf1a1df6575582d939469"],
    );
  });

  test("a restored cluster names the old one by its name and its identity", () => {
    const old = rosterWith("aa");
    const replaces = replacedEntries(identityOf("one", MAP, old, HASHES), old.directories);

    assert.equal(identityOf("two", MAP, { ...rosterWith("bb"), replaces }, HASHES).replaces, [
      "one",
      "d0761ae769471e5f8346edb709d60205",
    ]);
  });

  test("a restored cluster keeps the ancestors of a split, and does not replace them", () => {
    const parent = "a".repeat(32);
    const map = { ...MAP, origin: { cluster: "one-split1", founders: [4], ancestors: [parent] } };
    const old = identityOf("one-split1", map, rosterWith(), HASHES);
    const roster = { ...rosterWith("bb"), replaces: replacedEntries(old, new Map()) };
    const { identity, replaces, ancestors } = identityOf("two", MAP, roster, HASHES);

    assert.equal([replaces, ancestors], [["one-split1", old.identity], [parent]]);
    assert.is(identity, identityOf("two", MAP, rosterWith("bb"), HASHES).identity);
  });
});
