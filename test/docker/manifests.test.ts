/** Checks the Compose file against the files that it mounts and the node's options. */
// runner: slow
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { parse } from "yaml";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { configurationOf, folder, read, type Labels } from "./manifest.ts";

suite("docker/manifests", (test) => {
  test("each node of Compose may bootstrap once, even if its data is lost", async () => {
    const { services } = parse(read("compose.yaml"), { merge: true }) as {
      readonly services: Readonly<Record<string, { readonly command: readonly [string] }>>;
    };
    await withTemporaryDirectory(async (root) => {
      mkdirSync(join(root, "paxlock-bootstrapped"));
      const startEmpty = (id: string): string[] => {
        const data = join(root, "paxlock");
        rmSync(data, { recursive: true, force: true });
        mkdirSync(data);
        const script = (services[`node${id}`]?.command[0] ?? "")
          .replaceAll("$$", () => "$")
          .replaceAll("/var/lib", root)
          .replace(/^exec .*/m, "");
        execFileSync("/bin/sh", ["-ec", script], { env: { PAXLOCK_NODE_ID: id } });
        return readdirSync(data);
      };
      for (const expected of [["bootstrap.signal"], []])
        for (const id of ["1", "2", "3"]) assert.equal(startEmpty(id), expected);
    });
  });

  test("the files that Compose mounts exist, and the nodes' variables are valid", () => {
    const { services } = parse(read("compose.yaml"), { merge: true }) as {
      readonly services: Readonly<
        Record<string, { readonly volumes?: readonly string[]; readonly environment?: Labels }>
      >;
    };
    assert.equal(Object.keys(services), [
      ...["node1", "node2", "node3", "agent", "prometheus", "grafana", "postgres"],
    ]);
    for (const [service, { volumes = [], environment = {} }] of Object.entries(services)) {
      for (const volume of volumes.filter((each) => each.startsWith("."))) {
        const [path = ""] = volume.split(":");
        assert.ok(existsSync(new URL(path, folder)), `${service} mounts ${path}`);
      }
      if (!service.startsWith("node")) continue;
      const env = Object.entries(environment).map(([key, value]) => [
        key,
        String(value).replace(/^\$\{\w+:-(.*)\}$/, "$1"),
      ]);
      const { nodeId, peers, httpAllowedHosts, bootstrap } = configurationOf(
        Object.fromEntries(env) as Labels,
      );
      assert.is(bootstrap, false);
      // The list turns the Host check on for all requests, and Prometheus uses these names.
      assert.equal(httpAllowedHosts, ["node1", "node2", "node3"]);
      assert.is(peers[nodeId - 1]?.address, `${service}:16379`);
    }
  });
});
