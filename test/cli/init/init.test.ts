/** The directories that `paxlock init` writes and changes. `test/deployment` runs them. */
// runner: slow
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { parse } from "yaml";
import { formatPeers } from "../../../src/base/address.ts";
import { certificatesIn } from "../../../src/cli/init/certificates.ts";
import { appFiles } from "../../../src/cli/init/client-files.ts";
import { Directory } from "../../../src/cli/init/directory.ts";
import { runInit } from "../../../src/cli/init/init.ts";
import { CommandFailed } from "../../../src/cli/output/complain.ts";
import type { Configuration } from "../../../src/config/configuration.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

class Generated {
  readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  /** Returns the output, or the error message. */
  async init(line: string): Promise<string> {
    const argv = [...line.split(" ").filter((word) => word !== ""), "--dir", this.root];
    return runInit(argv).catch((thrown: unknown) => {
      if (thrown instanceof CommandFailed) return `${thrown.exitCode}: ${thrown.message}`;
      throw thrown;
    });
  }

  read(name: string): string {
    return readFileSync(join(this.root, name), "utf8");
  }

  paths(): string[] {
    return readdirSync(this.root, { recursive: true, encoding: "utf8" }).sort();
  }

  contents(): string[] {
    return this.paths().map((name) =>
      statSync(join(this.root, name)).isFile() ? this.read(name) : name,
    );
  }

  configuration(name: string): Configuration {
    const argv = ["--config", join(this.root, name)];
    const loaded = loadConfiguration({
      argv,
      env: {},
      workingDirectory: "/",
      readFile: readFileSync,
    });
    if (!loaded.ok) throw new Error(loaded.message);
    return loaded.configuration;
  }

  node(id: number): Configuration {
    return this.configuration(`node-${id}/node.conf`);
  }
}

async function withGenerated(body: (files: Generated) => Promise<void> | void): Promise<void> {
  await withTemporaryDirectory(async (root) => {
    const files = new Generated(root);
    assert.match(await files.init("10.0.0.1 10.0.0.2 10.0.0.3 --extra-hosts lb.example"), /^Wrote/);
    const ca = files.read("admin/ca.pem");
    const application = { name: "a", password: "p", addresses: ["old:1"], ca, agentPort: 6379 };
    const relay = { url: "rediss://cache:6379/2", files: { "relay-ca.pem": "of Redis\n" } };
    new Directory(root).create("app-a", appFiles({ ...application, relay }));
    await body(files);
  });
}

function trusts(authorities: string, certificate: string): boolean {
  const leaf = new X509Certificate(certificate);
  return certificatesIn(authorities).some((each) =>
    leaf.verify(new X509Certificate(each).publicKey),
  );
}

suite("cli/init", (test) => {
  test("the error for a damaged cluster.json names the cause", async () => {
    await withGenerated(async (files) => {
      const intact = files.read("admin/cluster.json");
      for (const [text, cause] of [
        [intact.slice(0, 40), "it is not valid JSON ("],
        ["null", "it must be an object"],
        [intact.replace("peer-port", "peer"), "ports.peer-port is missing"],
        [intact.replace('"id": 2', '"id": "2"'), "members[1].id must be a whole number"],
        [intact.replace(/"members": [^\]]*/, '"members": ['), "members is empty"],
      ] as const) {
        new Directory(files.root).update("admin", { "cluster.json": text });
        assert.match(await files.init("--renew"), `cluster.json is damaged: ${cause}`);
      }
    });
  });

  test("nodes get a secure configuration, and each secret is private and only where it is needed", async () => {
    await withGenerated((files) => {
      const holders = (name: string): string[] =>
        files
          .paths()
          .filter((_, index) => files.contents()[index]?.includes(files.read(name).trim()));
      const { nodeId, bind, port, bootstrap, peerTls, peers } = files.node(2);

      assert.equal([nodeId, bind, port, bootstrap], [2, ["10.0.0.2"], 0, false]);
      assert.is(peerTls?.cert, join(files.root, "node-2/node.pem"));
      assert.is(formatPeers(peers), "1=10.0.0.1:16379,2=10.0.0.2:16379,3=10.0.0.3:16379");
      assert.is(
        new X509Certificate(files.read("node-2/node.pem")).subjectAltName,
        "IP Address:10.0.0.2, DNS:lb.example",
      );
      for (const name of files.paths())
        assert.is(statSync(join(files.root, name)).mode & 0o77, 0, name);
      for (const name of ["admin/ca.key", "node-1/node.key", "prometheus/password"])
        assert.equal(holders(name), [name]);
      assert.equal(
        holders("admin/password"),
        ["admin", "node-1", "node-2", "node-3"].map((name) => `${name}/password`),
      );
    });
  });

  test("a refused command names its cause and changes nothing", async () => {
    await withGenerated(async (files) => {
      mkdirSync(join(files.root, "node-4"));
      const before = files.contents();
      for (const [line, message] of [
        ["a b c", /^1: .*admin already exists/],
        ["", /^2: the HOST is missing/],
        ["a A. b", /^2: a would have two nodes/],
        ["a:6379", /^2: "a:6379" is not a machine's/],
        ["a;b", /^2: .* is not a machine's/],
        ["a user:secret@b", /^2: HOST 2 is not a machine's/],
        ["a,b,c", /^2: .* separate the hosts with spaces/],
        ["--renew --extra-hosts a,*.b", /^2: host 2 of --extra-hosts is not/],
        ["0:0::0", /^2: .* is not a machine's/],
        ["a b c --peer-port 6379", /^2: port 6379 is used twice/],
        ["a b c --cluster-id ../x", /^2: --cluster-id must/],
        ["--add 10.0.0.2", /^2: 10.0.0.2 would have two nodes/],
        ["--replace 1", /^1: .*node-4 already exists/],
        ["--replace 9", /^2: there is no node "9"/],
        ["--renew a", /^2: .* takes no HOST/],
        ["--renew --tls-port 7000", /^2: --tls-port cannot be used/],
        ["--renew --restore", /^2: --renew cannot be used/],
        [`--restore --cluster-id ${files.node(1).clusterId}`, /^2: --cluster-id must differ/],
        ["--ca drop", /^1: the next step is paxlock init --ca add/],
      ] as const) {
        assert.match(await files.init(line), message, line);
      }
      assert.equal(files.contents(), before);
      assert.match(
        await new Generated(join(files.root, "node-4")).init("--renew"),
        "does not exist",
      );
    });
  });

  test("a membership change reaches every list of nodes, keeps edits and reuses no ID", async () => {
    await withGenerated(async (files) => {
      appendFileSync(join(files.root, "node-3/node.conf"), "session-grace 9s\nzone c\n");

      assert.match(await files.init("--add 10.0.0.4"), "paxlock member add 4 10.0.0.4:16379\n");
      assert.match(await files.init("--remove 4"), "paxlock member remove 4\n");
      assert.match(await files.init("--replace 1 db"), "paxlock member replace 1 5 db:16379\n");

      const hosts = ["db", "10.0.0.2", "10.0.0.3"];
      const { join: joins, sessionGraceMs, zone, bind, clusterId } = files.node(5);
      assert.equal(
        [joins, sessionGraceMs, zone, bind, clusterId],
        [true, 9_000, "", ["*"], files.node(2).clusterId],
      );
      assert.is(files.node(3).zone, "c");
      for (const id of [2, 3, 5]) {
        assert.is(
          formatPeers(files.node(id).peers),
          "2=10.0.0.2:16379,3=10.0.0.3:16379,5=db:16379",
        );
      }
      for (const name of ["admin/paxlock.conf", "app-a/agent.conf"]) {
        assert.is(
          files.configuration(name).client.address,
          hosts.map((host) => `rediss://${host}:6379`).join(","),
        );
      }
      const scrape = parse(files.read("prometheus/scrape.yaml")) as {
        scrape_configs: { static_configs: unknown }[];
      };
      assert.equal(scrape.scrape_configs[0]?.static_configs, [
        { targets: hosts.map((host) => `${host}:8443`) },
      ]);
      assert.equal(readdirSync(join(files.root, "retired", clusterId)).sort(), [
        "node-1",
        "node-4",
      ]);
      assert.not.match(files.read("node-5/install.sh"), ".signal");
    });
  });

  test("the nodes of a restore form another cluster, and cannot bootstrap one that serves", async () => {
    await withGenerated(async (files) => {
      const old = files.node(1);
      await files.init("--replace 1");

      await files.init("--restore");

      const { clusterId, peers, join: joins, password } = files.node(3);
      assert.is.not(clusterId, old.clusterId);
      assert.equal(
        [formatPeers(peers), joins, password],
        [formatPeers(old.peers), false, old.password],
      );
      assert.equal(
        [...new Set(files.read("node-3/install.sh").match(/\w+\.signal/g))],
        ["restore.signal"],
      );
    });
  });

  test("a new member and the nodes of a restore inherit added options", async () => {
    await withGenerated(async (files) => {
      appendFileSync(join(files.root, "node-3/node.conf"), "groups 2\n");
      await files.init("--replace 3");
      assert.is(files.node(4).groups, 2);

      await files.init("--restore");

      assert.match(files.read("node-1/node.conf"), /^groups 2$/m);
    });
  });

  test("during a replacement of the CA, the files of any two consecutive steps trust each other", async () => {
    await withGenerated(async (files) => {
      const state = () => ({
        certificates: [1, 2, 3].map((id) => files.read(`node-${id}/node.pem`)),
        authorities: ["admin", "node-1", "node-3", "app-a", "prometheus"].map((name) =>
          files.read(`${name}/ca.pem`),
        ),
      });
      const first = state();
      for (const step of ["add", "switch", "drop"]) {
        const before = state();
        assert.not.match(await files.init(`--ca ${step}`), /--ca \w+$/m, "--dir is repeated");
        const after = state();
        assert.match(await files.init(`--ca ${step}`), "1: the next step is");
        for (const authorities of [...before.authorities, ...after.authorities]) {
          assert.ok(
            [...before.certificates, ...after.certificates].every((each) =>
              trusts(authorities, each),
            ),
            step,
          );
        }
      }
      for (const each of state().authorities)
        assert.not.ok(trusts(each, first.certificates[0] ?? ""));
    });
  });

  test("files may have a byte-order mark, CRLF and no final line break", async () => {
    await withGenerated(async (files) => {
      const { password } = files.node(1);
      for (const name of files.paths().filter((each) => each.includes("/"))) {
        const text = `\uFEFF${files.read(name).trimEnd().replaceAll("\n", "\r\n")}`;
        writeFileSync(join(files.root, name), text);
      }

      assert.match(await files.init("--replace 1"), "member replace 1 4");
      await files.init("--ca add");

      assert.is(files.node(4).password, password);
      assert.not.match(files.read("node-4/node.conf"), /[\r\uFEFF]/);
      assert.is(files.read("app-a/ca.pem").match(/^-----BEGIN/gm)?.length, 2);
    });
  });

  test("an application keeps its relay when the members and the CA change", async () => {
    await withGenerated(async (files) => {
      for (const change of ["--replace 1 db", "--ca add", "--ca switch", "--ca drop", "--restore"])
        await files.init(change);

      const { address, relay = [] } = files.configuration("app-a/agent.conf").client;
      assert.match(address, "rediss://db:6379");
      assert.equal(Object.fromEntries(relay), {
        relay: "rediss://cache:6379/2",
        "relay-ca-cert-file": join(files.root, "app-a/relay-ca.pem"),
      });
      assert.is(files.read("app-a/relay-ca.pem"), "of Redis\n");
    });
  });

  test("the backup script keeps the newest files up to a count and a size, and deletes nothing after a failure", async () => {
    await withGenerated((files) => {
      const backups = join(files.root, "backups");
      const name = (number: number): string => `paxlock-${20_000_000 + number}T000000Z.backup`;
      const run = (paxlock: string): string[] => {
        const script = files.read("node-1/backup.sh").replace("/var/backups/paxlock", backups);
        execFileSync("sh", [
          "-c",
          `paxlock() { ${paxlock}; }\ndate() { echo 30000000T000000Z; }\n${script}`,
        ]);
        return readdirSync(backups).sort();
      };
      mkdirSync(backups);
      for (let number = 1; number <= 170; number += 1)
        writeFileSync(join(backups, name(number)), "");

      assert.throws(() => run('touch unverified; [ "$2" != --verify ]'));
      assert.is(readdirSync(backups).length, 171);
      assert.is(run("touch unverified")[0], name(4));
      for (const number of [100, 101]) truncateSync(join(backups, name(number)), 2e9);
      assert.is(run("touch unverified")[0], name(101));
      assert.equal(run("truncate -s 4G unverified"), [name(10_000_000)]);
    });
  });
});
