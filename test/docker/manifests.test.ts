/** Checks the Compose file against the files that it mounts and the node's options. */
// runner: slow
import { existsSync } from "node:fs";
import * as assert from "uvu/assert";
import { parse } from "yaml";
import { suite } from "../support/suite.ts";
import { configurationOf, folder, read, type Labels } from "./manifest.ts";

suite("docker/manifests", (test) => {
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
      const { nodeId, peers, httpAllowedHosts } = configurationOf(
        Object.fromEntries(env) as Labels,
      );
      // The list turns the Host check on for all requests, and Prometheus uses these names.
      assert.equal(httpAllowedHosts, ["node1", "node2", "node3"]);
      assert.is(peers[nodeId - 1]?.address, `${service}:16379`);
    }
  });
});
