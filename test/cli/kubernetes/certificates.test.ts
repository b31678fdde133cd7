/** The certificates that the chart's Job issues. */
// runner: slow
import { X509Certificate } from "node:crypto";
import * as assert from "uvu/assert";
import {
  certificatesIn,
  newAuthority,
  newNodeIdentity,
} from "../../../src/cli/init/certificates.ts";
import { syncCertificates } from "../../../src/cli/kubernetes/certificates.ts";
import type { CertificateSettings, User } from "../../../src/cli/kubernetes/settings.ts";
import { suite } from "../../support/suite.ts";
import { FakeApi } from "./fake-api.ts";

const DELAY_MS = 1_000;

class Secrets extends FakeApi {
  nowMs = DELAY_MS;

  constructor() {
    super();
    for (const name of ["tls", "ca", "app"]) this.putSecret(name);
  }

  /** Returns the obstacle or the error. */
  async sync(changes: Partial<CertificateSettings> = {}): Promise<string | null> {
    const defaults = {
      store: { name: "ca" },
      authorities: ["a"],
      revision: "1",
      hosts: ["paxlock"],
    };
    const settings = {
      ...{ name: "paxlock", trust: { name: "tls" }, secretDelayMs: DELAY_MS },
      users: [{ secret: { name: "app" } } as User],
      certificates: { ...defaults, ...changes },
    };
    return syncCertificates(this.api, settings, this.nowMs).catch(String);
  }

  get certificate(): string {
    return this.secret("tls", "tls.crt");
  }

  /** True if both the nodes and the application trust the certificate. */
  trust(certificate: string): boolean {
    return [this.secret("tls", "ca.crt"), this.secret("app", "ca.pem")].every((text) =>
      certificatesIn(text).some((ca) =>
        new X509Certificate(certificate).verify(new X509Certificate(ca).publicKey),
      ),
    );
  }

  /** Interrupts each step at every write, and checks that running pods can connect throughout. */
  async replaceCa(): Promise<void> {
    const first = this.certificate;
    for (const authorities of [["a", "b"], ["b", "a"], ["b"]]) {
      const before = this.certificate;
      let result: string | null;
      do {
        this.writesLeft = 1;
        result = await this.sync({ authorities });
        assert.ok(this.trust(before) && this.trust(this.certificate));
      } while (result?.includes("planted failure") === true);
      assert.is(result, null);
      this.nowMs += DELAY_MS;
    }
    assert.equal([this.trust(first), this.secret("ca", "a.key")], [false, ""]);
  }
}

suite("kubernetes/certificates", (test) => {
  test("a certificate is issued once, and again for a new revision or name", async () => {
    const secrets = new Secrets();
    const issued = new Set<string>();
    const counts = [];
    for (const changes of [{}, {}, { revision: "2" }, { revision: "2", hosts: ["other"] }]) {
      assert.is(await secrets.sync(changes), null);
      assert.ok(secrets.trust(secrets.certificate));
      counts.push(issued.add(secrets.certificate).size);
    }
    assert.equal(counts, [1, 1, 2, 3]);
    assert.ok(new X509Certificate(secrets.certificate).checkHost("other"));
  });

  test("the CA is replaced in three steps, none of which can be skipped or rushed", async () => {
    const secrets = new Secrets();
    await secrets.sync();
    for (const authorities of [["b"], ["b", "a"]])
      assert.match(
        (await secrets.sync({ authorities })) ?? "",
        "set it to {a,b}, then {b,a}, then {b}",
      );
    await secrets.sync({ authorities: ["a", "b"] });
    assert.match((await secrets.sync({ authorities: ["b"] })) ?? "", "set it to {b,a}, then {b}");
    assert.match((await secrets.sync({ authorities: ["b", "a"] })) ?? "", "may not have reached");
    secrets.nowMs += DELAY_MS;
    await secrets.replaceCa();
  });

  test("a lost CA is not silently replaced, and its certificate is enough to continue", async () => {
    const secrets = new Secrets();
    await secrets.sync();
    secrets.putSecret("ca");
    assert.match((await secrets.sync()) ?? "", 'has lost the CA "a"');
    assert.ok(secrets.trust(secrets.certificate));
    secrets.putSecret("ca", { "a.crt": secrets.secret("tls", "ca.crt") });
    assert.is(await secrets.sync(), null);
    await secrets.replaceCa();
  });

  test("a certificate from elsewhere is never replaced", async () => {
    const secrets = new Secrets();
    const authority = await newAuthority();
    const { certificate } = await newNodeIdentity(authority, "own", ["paxlock"]);
    secrets.putSecret("tls", { "tls.crt": certificate, "ca.crt": authority.certificate });
    assert.match((await secrets.sync()) ?? "", "name that Secret in tls.secret");
    assert.is(secrets.certificate, certificate);
  });

  test("a cluster that uses the operator's certificate gets a new CA only after its copy is deleted", async () => {
    const secrets = new Secrets();
    secrets.putSecret("tls-in-use", { "tls.crt": "own" });
    secrets.putSecret("app", { "ca.pem": "own" });
    assert.match((await secrets.sync()) ?? "", "the nodes use your own certificate");
    assert.equal([secrets.certificate, secrets.secret("app", "ca.pem")], ["", "own"]);
    secrets.resources.delete("secrets/tls-in-use");
    assert.is(await secrets.sync(), null);
  });

  test("a CA whose key is missing signs nothing, and can be replaced", async () => {
    const secrets = new Secrets();
    await secrets.sync();
    secrets.putSecret("ca", { "a.crt": secrets.secret("ca", "a.crt") });
    assert.match((await secrets.sync({ revision: "2" })) ?? "", 'no key of the CA "a"');
    await secrets.replaceCa();
  });
});
