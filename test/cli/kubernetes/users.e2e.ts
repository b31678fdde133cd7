/** The tenants, users and passwords that the chart's Job applies to a real node. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { newAuthority } from "../../../src/cli/init/certificates.ts";
import { passwordRule } from "../../../src/cli/init/client-files.ts";
import { passwordRules, withRequests, type Request } from "../../../src/cli/init/users.ts";
import { removeSurplus } from "../../../src/cli/kubernetes/members.ts";
import type { Login, User } from "../../../src/cli/kubernetes/settings.ts";
import {
  applyUsers,
  dropOldPasswords,
  withOldPasswords,
} from "../../../src/cli/kubernetes/users.ts";
import { runPaxlock, withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { FakeApi } from "./fake-api.ts";

const loginOf = (name: string): Login => ({
  name,
  secret: { name },
  source: null,
  revision: "1",
  keepsOldPasswords: false,
});

const BILLING: User = { ...loginOf("billing"), limits: { locks: 7 } };

const settingsOf = (users: readonly User[], admin = loginOf("default")) => ({
  admin,
  users,
  addresses: ["rediss://paxlock-1:6379"],
});

/** The node is the only one, and has the address of a pod. */
async function withNode(
  body: (request: Request, fake: FakeApi, port: number) => Promise<void>,
): Promise<void> {
  const peers = [
    "--node-id",
    "1",
    "--peers",
    "1=locks-1.locks-nodes:16379",
    "--bootstrap-wait",
    "0",
  ];
  const args = [
    ...peers,
    "--peer-bind",
    `127.0.0.1:${await freePort()}`,
    "--requirepass",
    "secret",
  ];
  await withPaxlock({ args }, async ({ port }) => {
    const fake = new FakeApi();
    fake.putSecret("default", { password: "secret\n" });
    for (const name of ["billing", "prometheus"]) fake.putSecret(name);
    const address = { host: "127.0.0.1", port, password: "secret" };
    await withRequests(address, async (request) => {
      await request("TENANT", "SET", "first");
      await request("PAXOS.IDENTITY");
    });
    await withRequests(address, async (request) => body(request, fake, port));
  });
}

suite("kubernetes/users", (test) => {
  test("an application gets its limits and its agent's files, and keeps its keys when it is removed", () =>
    withNode(async (request, fake) => {
      const limits = async (): Promise<string> => String(await request("TENANT", "GET", "billing"));
      const prometheus = { ...loginOf("prometheus"), limits: null };
      await applyUsers(fake.api, request, settingsOf([BILLING, prometheus]));
      assert.match(await limits(), "locks,7,waiters,10000,");
      assert.match(
        fake.secret("billing", "agent.conf"),
        /^user billing$[^]*^follow-nodes yes$[^]*^cluster-identity \w+$/m,
      );
      assert.match(String(await request("ACL", "GETUSER", "billing")), "+@all -flushdb -flushall,");
      assert.match(String(await request("ACL", "GETUSER", "prometheus")), "-@all +info,");
      assert.equal(await passwordRules(request, "billing"), [
        passwordRule(fake.secret("billing", "password")),
      ]);
      await request("AUTH", "billing", fake.secret("billing", "password"));
      await request("SET", "job", "holder", "NX", "PX", "600000");
      await request("AUTH", "default", "secret");

      fake.writesLeft = 0;
      await applyUsers(fake.api, request, settingsOf([{ ...BILLING, limits: {} }, prometheus]));
      assert.match(await limits(), "locks,100000,");
      fake.writesLeft = Infinity;
      await applyUsers(fake.api, request, settingsOf([]));
      assert.equal(await request("ACL", "USERS"), ["default"]);
      // The owner is the value of a key, which only the tenant may read.
      assert.match(
        String(await request("TENANT", "CALL", "billing", "LOCK.INFO", "job")),
        /^mode,exclusive,.*owner,\(hidden\),/,
      );
    }));

  test("a relay's files follow the operator's Secret, and leave with the relay", () =>
    withNode(async (request, fake) => {
      const relay = { url: "rediss://cache:6379", source: { name: "redis" } };
      const apply = async (user: User, texts: Record<string, string>): Promise<string> => {
        fake.putSecret("redis", texts);
        await applyUsers(fake.api, request, settingsOf([user]));
        const lines = fake.secret("billing", "agent.conf").match(/^relay.*/gm) ?? [];
        const files = ["relay-ca.pem", "relay.pem", "relay.key"].map((key) =>
          fake.secret("billing", key),
        );
        return [...lines, files.join("|")].join("; ");
      };
      const relayed = { ...BILLING, relay };
      assert.match(await apply(relayed, {}).catch(String), "the Secret redis has no ca.crt");
      assert.match(await apply(relayed, { "tls.crt": "b" }).catch(String), "has no tls.key");
      assert.is(fake.secret("billing", "agent.conf"), "", "no sidecar starts without the relay");
      assert.is(
        await apply(relayed, { "tls.crt": "b", "tls.key": "c" }),
        "relay rediss://cache:6379; relay-cert-file relay.pem; relay-key-file relay.key; |b|c",
      );
      assert.is(
        await apply(relayed, { "ca.crt": "a" }),
        "relay rediss://cache:6379; relay-ca-cert-file relay-ca.pem; a||",
      );
      assert.is(await apply(BILLING, {}), "||");
    }));

  test("the cluster knows its managed users after the Secrets are lost", () =>
    withNode(async (request, fake) => {
      const prometheus = { ...loginOf("prometheus"), limits: null };
      await applyUsers(fake.api, request, settingsOf([BILLING, prometheus]));
      await request("ACL", "SETUSER", "manual", "on", ">own");
      fake.putSecret("default", { password: "secret" });
      fake.putSecret("billing");
      await applyUsers(fake.api, request, settingsOf([BILLING]));
      assert.equal(await request("ACL", "USERS"), ["billing", "default", "helm:users", "manual"]);
      assert.match(String(await request("ACL", "GETUSER", "helm:users")), "flags,off,passwords,,");
      assert.is(await request("AUTH", "billing", fake.secret("billing", "password")), "OK");
    }));

  test("an application of another cluster gets no user, and keeps its files", () =>
    withNode(async (request, fake) => {
      const text = `user billing\ncluster-identity ${"a".repeat(32)}\n`;
      fake.putSecret("billing", { "agent.conf": text });
      const outcome = await applyUsers(fake.api, request, settingsOf([BILLING])).catch(String);
      assert.match(String(outcome), "the Secret billing belongs to another cluster");
      assert.is(fake.secret("billing", "agent.conf"), text);
      assert.equal(await request("ACL", "USERS"), ["default"]);
    }));

  test("the cluster accepts the password in each Secret throughout an interrupted change, and then only that one", () =>
    withNode(async (request, fake) => {
      await applyUsers(fake.api, request, settingsOf([BILLING]));
      fake.putSecret("own", { password: "pässword" });
      const admin = { ...loginOf("default"), source: { name: "own" } };
      const settings = settingsOf([{ ...BILLING, revision: "2" }], admin);
      const rule = (name: string): string => passwordRule(fake.secret(name, "password").trim());
      const old = new Map(["default", "billing"].map((name) => [name, rule(name)]));
      for (const writes of [0, 1, 1]) {
        fake.writesLeft = writes;
        await applyUsers(fake.api, request, settings).catch(String);
        for (const [name, first] of old) {
          const rules = await passwordRules(request, name);
          assert.ok(rules?.includes(first) && rules.includes(rule(name)), name);
        }
      }
      const keeping = { ...settings, admin: { ...admin, keepsOldPasswords: true } };
      assert.equal(await withOldPasswords(request, keeping), settings.users);
      for (const login of await withOldPasswords(request, settings))
        await dropOldPasswords(fake.api, request, login);
      for (const [name, first] of old) {
        assert.is.not(rule(name), first);
        assert.equal(await passwordRules(request, name), [rule(name)]);
      }
      assert.is(await request("AUTH", Buffer.from("pässword").toString("latin1")), "OK");
    }));

  test("a user that was created by hand is taken over only with its tenant and password", () =>
    withNode(async (request, fake) => {
      const apply = (user: User): Promise<string> =>
        applyUsers(fake.api, request, settingsOf([user])).then(() => "", String);
      await request("ACL", "SETUSER", "billing", "on", ">own");
      assert.match(await apply(BILLING), "outside the tenant billing");
      await request("TENANT", "SET", "billing");
      await request("ACL", "SETUSER", "billing", "tenant=billing");
      assert.match(await apply(BILLING), "another password");
      fake.putSecret("own", { password: "own" });
      assert.is(await apply({ ...BILLING, source: { name: "own" } }), "");
      assert.equal(await passwordRules(request, "billing"), [passwordRule("own")]);
    }));

  test("app create recognizes the pods, and only a pod above the replica count is surplus", () =>
    withNode(async (request, _, port) =>
      withTemporaryDirectory(async (cwd) => {
        const login = ["--port", String(port), "--requirepass", "secret"];
        const { stdout } = await runPaxlock(["app", "create", "billing", ...login], { cwd });
        assert.match(stdout, /apps\.billing\.passwordSecret=billing-password[^]*billing-locks/);
        assert.not.match(stdout, "scp");
        writeFileSync(join(cwd, "redis.pem"), (await newAuthority()).certificate);
        const relay = ["--relay", "rediss://cache", "--relay-ca-cert-file", "redis.pem"];
        assert.match(
          (await runPaxlock(["app", "create", "mail", ...relay, ...login], { cwd })).stdout,
          /generic mail-relay --from-file=ca.crt=app-mail\/relay-ca.pem\n.*relay\.url=rediss:\/\/cache:6379 --set apps\.mail\.relay\.secret=mail-relay\n[^]*migrate prepare mail/,
        );
        assert.is(await removeSurplus(request, "locks", 1), null);
        assert.is(await removeSurplus(request, "other", 0), null);
      }),
    ));
});
