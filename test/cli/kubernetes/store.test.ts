/** The Secret that keeps the generated values while tools replace the rendered ones. */
import * as assert from "uvu/assert";
import { Secret } from "../../../src/cli/kubernetes/secret.ts";
import type { CertificateSettings, Login, User } from "../../../src/cli/kubernetes/settings.ts";
import { Store } from "../../../src/cli/kubernetes/store.ts";
import { suite } from "../../support/suite.ts";
import { FakeApi } from "./fake-api.ts";

const RENDERED = ["admin", "tls", "ca", "app"];
const APP = { name: "app", namespace: "shop" };

class Release extends FakeApi {
  constructor() {
    super();
    this.replace();
  }

  replace(): void {
    for (const name of RENDERED) this.putSecret(name);
  }

  /** Starts a Job or a watcher. */
  async start(apps = ["app"], hasOwnCertificate = false): Promise<Store> {
    const settings = {
      ...{ name: "paxlock", foundingRecord: "founded", trust: { name: "tls" } },
      certificates: hasOwnCertificate ? null : ({ store: { name: "ca" } } as CertificateSettings),
      admin: { secret: { name: "admin" } } as Login,
      users: apps.map((name) => ({ secret: { name, namespace: "shop" } }) as User),
    };
    const store = new Store(this.api, settings, () => undefined);
    await store.restore();
    return store;
  }

  get values(): string[] {
    return RENDERED.map((name) => this.secret(name, "value"));
  }
}

suite("kubernetes/store", (test) => {
  test("the Secrets of an earlier release get their contents back after they are replaced", async () => {
    const release = new Release();
    release.resources.set("configmaps/founded", {});
    for (const name of RENDERED) release.putSecret(name, { value: name });
    await release.start();
    release.replace();
    await release.start();
    assert.equal(release.values, RENDERED);
  });

  test("a running Job never sees an emptied Secret, and its last write is kept", async () => {
    const release = new Release();
    const [{ api }, other] = [await release.start(), await release.start()];
    for (const value of ["first", "second"]) {
      await (await Secret.read(api, APP)).update({ value });
      release.replace();
      assert.is((await Secret.read(other.api, APP)).get("value"), value);
    }
  });

  test("an operator's edit is kept, and a removed application's password is not", async () => {
    const release = new Release();
    for (const value of ["generated", "edited"]) {
      for (const name of RENDERED) release.putSecret(name, { value });
      await release.start();
    }
    await release.start([]);
    release.replace();
    await release.start(["deleted", "app"]);
    assert.equal(release.values, ["edited", "edited", "edited", ""]);
  });

  test("the chart's CA survives a change to the operator's certificate that a replacing tool reverts", async () => {
    const release = new Release();
    for (const name of RENDERED) release.putSecret(name, { value: name });
    await release.start();
    await release.start(["app"], true);
    release.replace();
    await release.start();
    assert.equal(release.values, RENDERED);
  });

  test("values do not count as applied if other values came and went while their Job ran", async () => {
    const store = await new Release().start();
    for (const started of [["first", "second"], ["first"]]) {
      for (const hash of started) await store.noteStarted(hash);
      await store.noteApplied("first");
      assert.is((await store.applied()) === "first", started.length === 1);
    }
  });

  test("an existing cluster whose Secrets are lost gets new ones only after the operator has created the store", async () => {
    const release = new Release();
    release.resources.set("configmaps/founded", {});
    for (let attempt = 0; attempt < 2; attempt += 1)
      assert.match(await release.start().then(() => "", String), "the Secret admin is empty");
    release.putSecret("paxlock-store");
    await release.start();
  });
});
