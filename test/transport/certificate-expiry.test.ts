/** A later certificate in a file hides the expiry of another only if it replaces that one everywhere. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { loadPeerTls } from "../../src/transport/tls.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { dated, pemOf, type Dated } from "./dated-certificates.ts";

/** Returns the days that a node reports for its chain and for its CAs. */
function daysLeft(chain: readonly [Dated, ...Dated[]], cas: readonly Dated[]): Promise<number[]> {
  return withTemporaryDirectory((scratch) => {
    const [cert, key, ca] = [join(scratch, "cert"), join(scratch, "key"), join(scratch, "ca")];
    writeFileSync(cert, pemOf(...chain));
    writeFileSync(key, chain[0].key);
    writeFileSync(ca, pemOf(...cas));
    const loaded = loadPeerTls({ cert, key, ca });
    if (!loaded.ok) throw new Error(loaded.message);
    const statuses = loaded.tls.certificates(() => undefined);
    return Promise.resolve(statuses.map(({ remainingMs }) => Math.round(remainingMs / 86_400_000)));
  });
}

suite("transport/certificate-expiry", (test) => {
  test("a CA counts beside a later one with its subject and another key, in either order", async () => {
    const [old, next] = [await dated("ca", 1), await dated("ca", 300)];
    const leaf = await dated("node", 50, { signer: old, isLeaf: true });

    assert.equal(await daysLeft([leaf], [old, next]), [50, 1]);
    assert.equal(await daysLeft([leaf], [next, old]), [50, 1]);
  });

  test("a CA is replaced by one with its subject and key, unless that leaves a gap", async () => {
    const old = await dated("ca", 1);
    const leaf = await dated("node", 50, { signer: old, isLeaf: true });
    const beside = async (name: string, fromDay: number): Promise<number[]> =>
      daysLeft([leaf], [old, old, await dated(name, 300, { keyOf: old, fromDay })]);

    assert.equal(await beside("ca", -1), [50, 300]);
    assert.equal(await beside("ca", 2), [50, 1]);
    assert.equal(await beside("another", -1), [50, 1]);
  });

  test("a CA with the same key replaces none that the node's chain names by serial number", async () => {
    const root = await dated("root", 900);
    const old = await dated("intermediate", 1, { signer: root });
    const next = await dated("intermediate", 300, { signer: root, keyOf: old });
    const leaf = await dated("node", 50, { signer: old, isLeaf: true, namesSerial: true });

    assert.equal(await daysLeft([leaf], [root, old, next]), [50, 1]);
    assert.equal(await daysLeft([leaf, old, next], [root]), [1, 900]);
  });

  test("an intermediate CA is replaced only by one with its key and its signer", async () => {
    const [root, otherRoot] = [await dated("root", 900), await dated("root", 900)];
    const old = await dated("intermediate", 1, { signer: root });
    const leaf = await dated("node", 50, { signer: old, isLeaf: true });

    for (const [options, isReplaced] of [
      [{ signer: root, keyOf: old }, true],
      [{ signer: root }, false],
      [{ signer: otherRoot, keyOf: old }, false],
    ] as const) {
      const next = await dated("intermediate", 300, options);
      assert.equal(await daysLeft([leaf, old, next], [root]), [isReplaced ? 50 : 1, 900]);
      assert.equal(await daysLeft([leaf], [root, old, next]), [50, isReplaced ? 300 : 1]);
    }
  });

  test("of several certificates for the node, the one that it presents counts", async () => {
    const signer = await dated("ca", 900);
    const old = await dated("node", 1, { signer, isLeaf: true });

    for (const key of [{}, { keyOf: old }]) {
      const next = await dated("node", 50, { signer, isLeaf: true, ...key });
      assert.equal(await daysLeft([old, next], [signer]), [1, 900]);
      assert.equal(await daysLeft([next, old], [signer]), [50, 900]);
    }
  });
});
