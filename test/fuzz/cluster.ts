/** A simulated cluster with the real Lua engine, which serves several inputs in turn. */
import { assert, present } from "../../src/base/assert.ts";
import { REDIS_VERSION } from "../../src/commands/redis/redis-version.ts";
import { TestClient } from "../server/streams/test-client.ts";
import { TestNode } from "../server/streams/test-node.ts";
import { newEngine } from "../machine/script/script-fixture.ts";
import type { FrontEnd } from "../sim/real-clients/front-end.ts";

export const TENANT_LOGIN = { user: "app", password: "secret" };

const SET_UP = [
  "TENANT SET app LOCKS 1000 WAITERS 100 BYTES 1000000",
  "ACL SETUSER app on >secret ~* &* +@all tenant=app",
];

/** A new cluster takes as long as many inputs. */
const INPUTS_PER_CLUSTER = 100;

/** After these commands, a cluster may ignore the next inputs. */
const RECONFIGURES = /acl|config|paxos\.|tenant|pause|kill|shutdown/i;

/** Checkpoints are frequent, so that the stored replies and values are encoded too. */
const CHECKPOINT_BYTES = 2_000;

const scripts = await newEngine(REDIS_VERSION);

export class FuzzedCluster {
  static #current: FuzzedCluster | null = null;
  readonly node = new TestNode(3, { scripts, checkpointBytes: CHECKPOINT_BYTES });
  #inputs = 0;

  /** A contained bug throws, as in every simulation. */
  static run(input: string, body: (cluster: FuzzedCluster) => void): void {
    const cluster = FuzzedCluster.#current ?? new FuzzedCluster();
    FuzzedCluster.#current = null;
    if (/removenode/i.test(input)) cluster.node.expectRemovals();
    body(cluster);
    cluster.#inputs += 1;
    if (cluster.#inputs < INPUTS_PER_CLUSTER && !RECONFIGURES.test(input))
      FuzzedCluster.#current = cluster;
  }

  constructor() {
    const admin = new TestClient(this.node);
    for (const command of SET_UP) admin.call(command);
    this.node.pass(200);
    assert(admin.text === "+OK\r\n+OK\r\n", `the cluster has its tenant: ${admin.text}`);
  }

  frontEnd(role: "leader" | "follower"): FrontEnd {
    const { frontEnds } = this.node;
    const hasRole = ({ port }: FrontEnd): boolean =>
      (port.groupStatistics()[0]?.leader === port.nodeId) === (role === "leader");
    return present(frontEnds.find(hasRole), `the cluster has a ${role}`);
  }
}
