/** The host and ports that a node advertises to clients. */
import * as assert from "uvu/assert";
import type { Configuration } from "../../src/config/configuration.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { announcedPorts } from "../../src/node/client-ports.ts";
import { suite } from "../support/suite.ts";

function load(line: string): Configuration {
  const readFile = (): Buffer => Buffer.alloc(0);
  const argv = line.split(" ");
  const loaded = loadConfiguration({ argv, env: {}, workingDirectory: "/srv", readFile });
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.configuration;
}

suite("config/announce", (test) => {
  test("announce-host takes names and addresses of both families", () => {
    const host = (text: string): string => load(`--announce-host ${text}`).announceHost;
    for (const text of ["::1", "10.0.0.1", "Node-1.example.", "_app_1_"]) {
      assert.is(host(text), text);
    }
    assert.is(host("[2001:DB8::1]"), "2001:db8::1");
    for (const text of ["a:1", "[::1]:1"]) assert.throws(() => host(text), /includes a port/);
    assert.throws(() => host("a/b"), /neither a host name nor an IP address/);
  });

  test("Sentinel reports the announced port of the selected listener as the master's port", () => {
    const master = (line: string): number | undefined =>
      announcedPorts(load(`--tls-port 2 ${line}`), new Map([["plain", 1]])).get("plain");
    const both = "--announce-port 11 --announce-tls-port 12";
    assert.is(master("--announce-tls-port 12"), 1);
    assert.is(master(both), 11);
    assert.is(master(`${both} --tls-cluster yes`), 12);
    assert.is(master(`${both} --port 0 --tls-cluster no`), 12);
  });

  test("announcing a port requires its listener to be enabled", () => {
    assert.throws(() => load("--announce-cluster-port 1"), /needs cluster-port/);
  });
});
