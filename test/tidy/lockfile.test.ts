/** `npm ci` works from any registry, and prints no EBADENGINE warning on Node 20. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";

interface Locked {
  readonly dev?: boolean;
  readonly resolved?: string;
  readonly engines?: { readonly node?: string };
}

const { satisfies, minVersion } = createRequire(import.meta.url)("semver") as {
  readonly satisfies: (version: string, range: string) => boolean;
  readonly minVersion: (range: string) => { readonly version: string };
};

/** Build and lint tools need a later Node 20 than the server does. */
const DEVELOPMENT_NODE = "20.19.0";

const { packages } = JSON.parse(
  readFileSync(new URL("../../package-lock.json", import.meta.url), "utf8"),
) as { readonly packages: Readonly<Record<string, Locked>> };

function pathsWhere(isWanted: (locked: Locked) => boolean): string[] {
  return Object.entries(packages)
    .filter(([, locked]) => isWanted(locked))
    .map(([path]) => path);
}

function rejects({ engines }: Locked, version: string): boolean {
  return !satisfies(version, engines?.node ?? "*");
}

suite("tidy/lockfile", (test) => {
  test("every runtime package supports the oldest Node that Paxlock supports", () => {
    const oldest = minVersion(packages[""]?.engines?.node ?? "*").version;

    assert.equal(
      pathsWhere((locked) => locked.dev !== true && rejects(locked, oldest)),
      [],
    );
  });

  test(`every package supports Node ${DEVELOPMENT_NODE}`, () => {
    assert.equal(
      pathsWhere((locked) => rejects(locked, DEVELOPMENT_NODE)),
      [],
    );
  });

  // npm adds URLs by default. They do no harm until they are committed.
  if (!process.env["CI"]) return;

  test("no package in the lockfile has a download URL", () => {
    assert.equal(
      pathsWhere(({ resolved }) => resolved !== undefined),
      [],
      "run npm install --omit-lockfile-registry-resolved",
    );
  });
});
