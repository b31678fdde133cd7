/** The configuration with which `--auto-join` starts a node. `kubernetes/kubelet.ts` tests the joining itself. */
import * as assert from "uvu/assert";
import { formatPeers } from "../../src/base/address.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { AutoJoin } from "../../src/node/auto-join.ts";
import { createLog } from "../../src/node/log.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const PEERS = "1=a:1,2=b:1,3=c:1";

/** Returns the peers of a node that is started at the address `d:1` on an existing data directory. */
function peersOf(directory: string, nodeId: number, initialMembers: string): string {
  const loaded = loadConfiguration({
    argv: ["--dir", directory, "--peers", PEERS, "--auto-join", "a:2", "--peer-address", "d:1"],
    env: {},
    workingDirectory: directory,
    readFile: () => new Uint8Array(),
  });
  if (!loaded.ok) throw new Error(loaded.message);
  const connect = (): never => {
    throw new Error("a node with data needs no connection to start");
  };
  const sink = { write: () => true };
  const log = createLog({ level: "silent", format: "json", terminal: false, sink });
  const meta = { clusterId: "paxlock", groups: 1, createdBy: "", incarnation: "" };
  const autoJoin = new AutoJoin(loaded.configuration, connect, log);
  return formatPeers(autoJoin.afterOpen({ ...meta, nodeId, initialMembers }).peers);
}

suite("node/auto-join", (test) => {
  // The transport checks for a copy of a running node only if the node's own entry differs from the member list.
  test("every node announces its --peer-address, even if --peers lists it elsewhere", () =>
    withTemporaryDirectory(async (directory) => {
      assert.is(peersOf(directory, 2, PEERS), "1=a:1,2=d:1,3=c:1");
      assert.is(peersOf(directory, 4, ""), "4=d:1");
    }));
});
