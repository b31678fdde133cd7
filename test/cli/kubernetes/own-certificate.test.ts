/** How the chart passes on the operator's certificate. */
// runner: slow
import { X509Certificate } from "node:crypto";
import * as assert from "uvu/assert";
import {
  certificatesIn,
  newAuthority,
  newNodeIdentity,
} from "../../../src/cli/init/certificates.ts";
import { followCertificate } from "../../../src/cli/kubernetes/own-certificate.ts";
import type { User } from "../../../src/cli/kubernetes/settings.ts";
import { suite } from "../../support/suite.ts";
import { FakeApi } from "./fake-api.ts";

const DELAY_MS = 3;

const covers = (authorities: string, certificate: string): boolean =>
  certificatesIn(authorities).some((ca) =>
    new X509Certificate(certificate).verify(new X509Certificate(ca).publicKey),
  );

class Secrets extends FakeApi {
  nowMs = DELAY_MS;
  isEnough = true;

  static async installed(): Promise<Secrets> {
    const secrets = new Secrets();
    secrets.putSecret("app");
    await secrets.issue();
    assert.is(await secrets.follow(), null);
    secrets.nowMs += DELAY_MS;
    return secrets;
  }

  /** Gives the operator's Secret a certificate from a new CA. */
  async issue(changes: Readonly<Record<string, string>> = {}): Promise<void> {
    const authority = await newAuthority();
    const { certificate, key } = await newNodeIdentity(authority, "node", ["paxlock"]);
    const files = { "tls.crt": certificate, "tls.key": key, "ca.crt": authority.certificate };
    this.putSecret("own", { ...files, ...changes });
  }

  async follow(): Promise<string | null> {
    const settings = {
      ...{ name: "paxlock", trust: { name: "nodes" }, secretDelayMs: DELAY_MS },
      ownCertificate: { identity: { name: "own" }, authorities: { name: "own" } },
      users: ["deleted", "app"].map((name) => ({ secret: { name } }) as User),
    };
    const isEnough = async (): Promise<boolean> => Promise.resolve(this.isEnough);
    return followCertificate(this.api, settings, isEnough, () => this.nowMs).catch(String);
  }

  get certificate(): string {
    return this.secret("nodes", "tls.crt");
  }

  get trusted(): string[] {
    return [this.secret("nodes", "ca.crt"), this.secret("app", "ca.pem")];
  }
}

suite("kubernetes/own-certificate", (test) => {
  test("pods that see the Secrets late trust each other throughout an interrupted change of the CA", async () => {
    for (const writes of [[Infinity], [1, 2], [0, 1, 1, 3]]) {
      const secrets = await Secrets.installed();
      const seen = [{ certificate: secrets.certificate, trusted: secrets.trusted }];
      await secrets.issue();
      for (let step = 0; step < 6 * DELAY_MS; step += 1, secrets.nowMs += 1) {
        secrets.writesLeft = writes[step % writes.length] ?? 0;
        await secrets.follow();
        seen.push({ certificate: secrets.certificate, trusted: secrets.trusted });
        const recent = seen.slice(-DELAY_MS - 1);
        for (const trusted of recent.flatMap((each) => each.trusted))
          for (const { certificate } of recent) assert.ok(covers(trusted, certificate));
      }
      const ca = secrets.secret("own", "ca.crt");
      assert.equal(secrets.trusted, [ca, ca]);
      assert.is(secrets.certificate, secrets.secret("own", "tls.crt"));
    }
  });

  test("the nodes keep their certificate if the new one has the wrong key or CA", async () => {
    const secrets = await Secrets.installed();
    const { certificate } = secrets;
    for (const [key, message] of [
      ["ca.crt", "is signed by none of the CAs"],
      ["tls.key", "does not match tls.key"],
    ] as const) {
      await secrets.issue({ [key]: secrets.secret("nodes", key) });
      assert.match(String(await secrets.follow()), message);
      assert.is(secrets.certificate, certificate);
    }
  });

  test("the CA of the nodes' certificate stays trusted, even if a stopped cluster needs none", async () => {
    const secrets = await Secrets.installed();
    const kept = ["tls.crt", "tls.key"].map((key) => [key, secrets.secret("own", key)] as const);
    await secrets.issue(Object.fromEntries(kept));
    for (let step = 0; step < 3; step += 1, secrets.nowMs += DELAY_MS) await secrets.follow();
    for (const trusted of secrets.trusted) assert.ok(covers(trusted, secrets.certificate));
  });

  test("an application keeps another CA while the nodes need it, and the nodes never trust that CA", async () => {
    const secrets = await Secrets.installed();
    const [ca = ""] = secrets.trusted;
    const other = (await newAuthority()).certificate;
    secrets.putSecret("app", { "ca.pem": other });
    secrets.isEnough = false;
    for (let step = 0; step < 2; step += 1, secrets.nowMs += DELAY_MS) await secrets.follow();
    assert.equal(secrets.trusted, [ca, ca + other]);
    secrets.isEnough = true;
    await secrets.follow();
    assert.equal(secrets.trusted, [ca, ca]);
  });
});
