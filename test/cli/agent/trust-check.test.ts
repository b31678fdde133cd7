/** An agent warns about the certificates in its own files, which the nodes do not know. */
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { createServer } from "node:tls";
import * as assert from "uvu/assert";
import { trustProblem } from "../../../src/cli/agent/trust-check.ts";
import { parseCertificates } from "../../../src/transport/certificate-expiry.ts";
import { suite } from "../../support/suite.ts";
import { dated, pemOf, type Dated } from "../../transport/dated-certificates.ts";

/** Returns the agent's problem with a node that presents `chain`, without the date. */
async function problemOf(
  chain: readonly [Dated, ...Dated[]],
  cas: readonly Dated[],
  own: readonly Dated[] = [],
): Promise<string | undefined> {
  const server = createServer({ cert: pemOf(...chain), key: chain[0].key }, (socket) =>
    socket.on("error", () => undefined).resume(),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    const ca = pemOf(...cas);
    const problem = await trustProblem(
      `127.0.0.1:${(server.address() as AddressInfo).port}`,
      { ca },
      { chain: parseCertificates(pemOf(...own)), authorities: parseCertificates(ca) },
    );
    return problem?.text.replace(/ by \S+/, "");
  } finally {
    server.close();
  }
}

suite("cli/agent/trust-check", (test) => {
  test("the CA of the node's chain counts until it has a successor with its key", async () => {
    const root = await dated("root", 1);
    const intermediate = await dated("intermediate", 300, { signer: root });
    const leaf = await dated("node", 50, { signer: intermediate, isLeaf: true });
    const chain = [leaf, intermediate] as const;

    assert.is(
      await problemOf(chain, [await dated("root", 300), root]),
      'needs a renewed certificate in --tls-ca-cert-file ("CN=root")',
    );
    assert.is(await problemOf(chain, [root, await dated("root", 300, { keyOf: root })]), undefined);
  });

  test("an unused CA in a bundle does not count, and the agent's own certificate does", async () => {
    const signer = await dated("root", 300);
    const leaf = await dated("node", 50, { signer, isLeaf: true });
    const bundle = [await dated("root", 1), await dated("another", -1), signer];

    assert.is(await problemOf([leaf], bundle, [leaf]), undefined);
    assert.is(
      await problemOf([leaf], bundle, [await dated("agent", 1, { signer, isLeaf: true })]),
      'needs a renewed certificate in --tls-cert-file ("CN=agent")',
    );
  });
});
