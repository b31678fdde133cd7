/** Mutual TLS between nodes, with certificates of the system's openssl. */
// runner: slow
import { appendFile, copyFile, readFile, utimes, writeFile } from "node:fs/promises";
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import { loadPeerTls, TlsIdentity } from "../../src/transport/tls.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { Authority } from "./certificates.ts";
import type { TestNode } from "./support.ts";
import { allLinked, linkAll, pause, withNodes, until } from "./support.ts";

suite(
  "transport/tls",
  (test) => {
    test("nodes with certificates of one authority are linked, and large bodies arrive", async () => {
      await withAuthority(async (authority) => {
        const tls = load(await authority.sign("both"));
        await withNodes(
          [
            { id: 1, tls },
            { id: 2, tls },
          ],
          async (nodes) => {
            await linkAll(nodes);
            const [one, two] = nodes as [TestNode, TestNode];
            one.say(2, "over TLS");
            assert.ok(two.transport.send(1, new Uint8Array(3_000_000).fill(5)));
            await until("arrived", () => two.bodies.length === 1 && one.bodies.length === 1);

            assert.equal(two.events, ["connected 1", "received 1 over TLS"]);
            assert.is(one.bodies[0]?.length, 3_000_000);
          },
        );
      });
    });

    test("a node that moves to a host that its certificate does not name is reported as rejected", async () => {
      await withAuthority(async (authority) => {
        const options = [
          { id: 1, tls: load(await authority.sign("one")) },
          { id: 2, tls: load(await authority.sign("two", { names: "DNS:old" })), announces: true },
          { id: 3 },
        ];
        await withNodes(options, async (nodes) => {
          const [one, two, gone] = nodes as [TestNode, TestNode, TestNode];
          await gone.close();
          for (const node of [one, two]) node.start([one.address, { ...gone.address, id: 2 }]);

          await until("rejected", () => one.transport.problemOf(2)?.code === "tls");
          assert.match(one.transport.problemOf(2)?.reason ?? "", "is not valid for 127.0.0.1");
        });
      });
    });

    test("a lost TLS link is made again", async () => {
      await withAuthority(async (authority) => {
        const tls = load(await authority.sign("both"));
        await withNodes(
          [
            { id: 1, tls },
            { id: 2, tls },
          ],
          async (nodes) => {
            await linkAll(nodes);
            const [one, two] = nodes as [TestNode, TestNode];
            two.transport.setPeers([]);
            two.transport.setPeers([one.address]);
            await until("linked again", () => two.events.length === 3 && allLinked(nodes));
          },
        );
      });
    });

    test("certificates of two authorities keep nodes apart, and both say so", async () => {
      await withTwoNodes(
        async (authority, other) => {
          return [await authority.sign("one"), await other.sign("two")];
        },
        ([one, two]) => {
          assert.match(
            one.lines.join("\n"),
            /^node 2 at \S+ has a certificate that is not signed by a CA in --peer-tls-ca \([A-Z_]+\); have it signed by one, or add its CA$/m,
          );
          assert.match(
            two.lines.join("\n"),
            /^node 1 at \S+ has a certificate that is not signed by a CA/m,
          );
        },
      );
    });

    test("a caller whose certificate the other side does not know is told so", async () => {
      await withTwoNodes(
        async (authority, other) => {
          const files = await authority.sign("one");
          const strange = await other.sign("two");
          // Node 2 trusts node 1, but not the other way round.
          return [files, { ...strange, ca: files.ca }];
        },
        ([one, two]) => {
          assert.match(
            two.lines.join("\n"),
            /^node 1 at \S+ refuses this node: node 1 does not accept the caller's certificate \([A-Z_]+\); have it signed by a CA in that node's --peer-tls-ca$/m,
          );
          assert.match(
            one.lines.join("\n"),
            /^rejected a connection from 127.0.0.1: node 1 does not accept/m,
          );
        },
      );
    });

    test("the dialling node rejects a certificate for another host", async () => {
      await withTwoNodes(
        async (authority) => {
          return [await authority.sign("one"), await authority.sign("two", { names: "DNS:other" })];
        },
        ([one]) => {
          assert.match(
            one.lines.join("\n"),
            /^node 2 at \S+ has a certificate that is not valid for 127.0.0.1; issue one with that name in subjectAltName$/m,
          );
        },
      );
    });

    test("the dialling node rejects an expired certificate", async () => {
      await withTwoNodes(
        async (authority) => {
          const old = await authority.sign("two", { days: -1 });
          return [await authority.sign("one"), expiredSinceStart(old)];
        },
        ([one]) => {
          assert.match(
            one.lines.join("\n"),
            /^node 2 at \S+ has a certificate that is not valid now \(CERT_HAS_EXPIRED\); renew it, or correct the clock$/m,
          );
        },
      );
    });

    test("one node with TLS and one without refuse one another, and both say what to do", async () => {
      await withTwoNodes(
        async (authority) => [await authority.sign("one"), null],
        ([one, two]) => {
          const both =
            "give all nodes --peer-tls-cert, --peer-tls-key and --peer-tls-ca, or none of them";
          const oneSays = one.lines.join("\n");
          const twoSays = two.lines.join("\n");
          assert.match(
            oneSays,
            new RegExp(`^node 2 at \\S+ does not speak TLS \\(\\S+\\); ${both}$`, "m"),
          );
          assert.match(
            oneSays,
            new RegExp(
              `^rejected a connection from 127.0.0.1: node 1 requires TLS .*; ${both}$`,
              "m",
            ),
          );
          assert.match(
            twoSays,
            new RegExp(`^node 1 at \\S+ refuses this node: node 1 requires TLS .*; ${both}$`, "m"),
          );
          assert.match(
            twoSays,
            new RegExp(
              `^rejected a connection from 127.0.0.1: the caller uses TLS .*; ${both}$`,
              "m",
            ),
          );
        },
      );
    });

    test("a certificate that was renewed is used from the next connection on", async () => {
      await withAuthority(async (authority, folder) => {
        const wrong = await authority.sign("wrong", { names: "DNS:other" });
        const files = { ...wrong, cert: join(folder, "cert.pem"), key: join(folder, "key.pem") };
        await copyFile(wrong.cert, files.cert);
        await copyFile(wrong.key, files.key);
        const good = await authority.sign("good");
        const [first, second] = [load(good), load(files)];
        await withNodes(
          [
            { id: 1, tls: first },
            { id: 2, tls: second },
          ],
          async (nodes) => {
            const [one, two] = nodes as [TestNode, TestNode];
            one.start([two.address]);
            two.start([one.address]);
            await until("refused", () => one.lines.length > 0);
            await copyFile(good.cert, files.cert);
            await copyFile(good.key, files.key);
            await utimes(files.cert, 1, 1);
            await until("linked", () => allLinked(nodes));
          },
        );
      });
    });

    test("the reported expiry is the earliest in each file, and follows a renewal", async () => {
      await withAuthority(async (authority) => {
        const files = await authority.sign("one", { days: 1 });
        const tls = load(files);
        const after = (hours: number): string[] =>
          tls
            .certificates(() => undefined, Date.now() + hours * 3_600_000)
            .map(({ kind, subject, state }) => `${kind} ${subject} ${state}`);
        assert.equal(after(17), ["peer CN=one valid", "peer-ca CN=ours valid"]);
        assert.equal(after(19), ["peer CN=one expiring", "peer-ca CN=ours valid"]);
        assert.equal(after(37), ["peer CN=one expired", "peer-ca CN=ours expiring"]);

        await authority.sign("one", { days: 400 });
        assert.is(after(385 * 24)[0], "peer CN=one valid");
        assert.is(after(387 * 24)[0], "peer CN=one expiring");

        // The chain expires with its authority.
        await appendFile(files.cert, await readFile(files.ca));
        assert.equal(after(49), ["peer CN=ours expired", "peer-ca CN=ours expired"]);
      });
    });

    test("an invalid renewed certificate is logged, and the old one stays in use", async () => {
      await withAuthority(async (authority) => {
        const files = await authority.sign("one");
        const tls = load(files);
        const before = tls.current(() => undefined);
        assert.is(
          tls.current(() => undefined),
          before,
        );
        await writeFile(files.cert, "half a fi");
        const lines: string[] = [];

        assert.is(
          tls.current((line) => void lines.push(line)),
          before,
        );
        assert.match(lines.join(), /contains no certificate.*; the previous certificate stays/);
        assert.is(await readFile(files.cert, "utf8"), "half a fi");
      });
    });
  },
  { needs: "openssl", timeoutMs: 20_000 },
);

function load(files: TlsFiles): TlsIdentity {
  const loaded = loadPeerTls(files);
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.tls;
}

/** Returns the TLS identity of a node that loaded the certificate before it expired. */
function expiredSinceStart(files: TlsFiles): TlsIdentity {
  const { now } = Date;
  Date.now = () => now() - 2 * 86_400_000;
  try {
    return load(files);
  } finally {
    Date.now = now;
  }
}

function withAuthority(
  body: (authority: Authority, folder: string) => Promise<void>,
): Promise<void> {
  return withTemporaryDirectory(async (folder) => {
    await body(await Authority.create(folder, "ours"), folder);
  });
}

type Tls = TlsFiles | TlsIdentity | null;

/** Runs two nodes that must fail to connect. `judge` checks their logs. */
function withTwoNodes(
  files: (ours: Authority, theirs: Authority) => Promise<[Tls, Tls]>,
  judge: (nodes: [TestNode, TestNode]) => void,
): Promise<void> {
  return withTemporaryDirectory(async (folder) => {
    const ours = await Authority.create(folder, "ours");
    const [first, second] = await files(ours, await Authority.create(folder, "theirs"));
    const [one, two] = [first, second].map((each) =>
      each === null || each instanceof TlsIdentity ? each : load(each),
    );
    await withNodes(
      [
        { id: 1, tls: one ?? null },
        { id: 2, tls: two ?? null },
      ],
      async (nodes) => {
        const [left, right] = nodes as [TestNode, TestNode];
        left.start([right.address]);
        right.start([left.address]);
        const isLogged = (): boolean => {
          try {
            judge([left, right]);
            return true;
          } catch {
            return false;
          }
        };
        // After a timeout, the last call of `judge` reports what is missing.
        await until("logged", isLogged).catch(() => undefined);
        // Further attempts must neither link the nodes nor flood the log.
        await pause(250);

        judge([left, right]);
        assert.equal([...left.events, ...right.events], []);
        assert.ok(left.lines.length <= 4, left.lines.join("\n"));
      },
    );
  });
}
