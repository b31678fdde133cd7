/** Helpers for tests of splits. The cluster has the tenants `a`, `b` and `c`, each with a user and a few locks. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import type { MapReply, Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { mergeOk } from "../../../src/commands/plans.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { isWrite } from "../../../src/machine/operations/table.ts";
import { databaseOf } from "../../../src/machine/access/tenants.ts";
import type { ClusterOptions, ClusterWorld } from "../../replica/cluster-world.ts";
import { textOf } from "../../replica/cluster-world.ts";
import { Answer, setNx } from "../../replica/world.ts";
import { placedWorld } from "../placement/placed-world.ts";

const KEYS = ["k1", "k2", "k3", "k4"];

/** The arguments that split off nodes 4 to 6 with tenant `a`. */
export const SPLIT = "nodes 4 5 6 tenants a";

export class SplitWorld {
  readonly world: ClusterWorld;
  /** The database of each tenant. The empty name stands for clients without a tenant. */
  readonly databases = new Map([["", 0]]);
  readonly #tokens = new Map<string, string>();

  constructor(options: ClusterOptions = {}) {
    this.world = placedWorld({ timings: { balanceMs: 500 }, ...options });
    for (const name of ["a", "b", "c"]) this.createTenant(1, name);
    for (const name of this.databases.keys()) this.#tokens.set(name, this.#lock(name));
  }

  admin(node: NodeId, line: string): Reply {
    return this.world.answered(this.world.node(node).admin(...line.split(" ")));
  }

  /** Returns the reply of PAXOS.SPLIT as text. */
  split(node: NodeId, words: string): string {
    const reply = this.admin(node, `paxos.split ${words}`.trim());
    return reply === OK ? "OK" : textOf(reply);
  }

  status(node: NodeId, words = ""): Readonly<Record<string, Reply>> {
    const reply = this.admin(node, `paxos.split ${words}`.trim());
    return isError(reply) ? { error: reply.text } : Object.fromEntries((reply as MapReply).entries);
  }

  awaitStage(node: NodeId, stage: string, words = SPLIT): void {
    for (let round = 0; this.status(node, `check ${words}`)["stage"] !== stage; round += 1) {
      assert.ok(round < 100, JSON.stringify(this.status(node, `check ${words}`)));
      this.world.pass(200);
    }
  }

  prepare(node: NodeId, words = SPLIT): void {
    this.awaitStage(node, "planned", words);
    assert.is(this.split(node, `start ${words}`), "OK");
    this.awaitStage(node, "ready", words);
    // Give the groups time to log that they are sealed for the split, and to report that to the other nodes.
    this.world.pass(1_000);
  }

  complete(node: NodeId, words = SPLIT): void {
    this.prepare(node, words);
    assert.is(this.split(node, "commit"), "OK");
    this.awaitStage(node, "done", words);
    this.world.pass(2_000);
  }

  /** Runs a command that changes users or tenants in group 0. */
  record(node: NodeId, line: string): Reply {
    return this.world.answered(this.world.node(node).write(0, command(line.split(" "))));
  }

  createTenant(node: NodeId, name: string): void {
    const record = this.record(node, `tenant set ${name} note groups 2`) as readonly string[];
    const adopted = new Answer();
    const { core } = this.world.node(node);
    core.everyGroup.send(command(["tenant", "set", name, "adopt", ...record]), {
      resolve: (replies) => adopted.resolve(mergeOk(replies)),
    });
    assert.is(this.world.answered(adopted), OK);
    assert.is(this.record(node, `tenant set ${name} open`), OK);
    assert.is(this.record(node, `acl setuser user-${name} on tenant=${name}`), OK);
    this.world.until("the tenant is known", () => core.catalog.tenant(name) !== null);
    this.databases.set(name, databaseOf(present(core.catalog.tenant(name), "the tenant exists")));
  }

  db(tenant: string): number {
    return present(this.databases.get(tenant), "the tenant exists");
  }

  /** Sends an operation through the router of a node, as for a client. */
  run(node: NodeId, operation: Operation): Reply {
    const { router, routes } = this.world.node(node).core;
    const answer = new Answer();
    const method = isWrite(operation) ? "write" : "read";
    router.send(routes.groupOfOperation(operation), operation, method, answer);
    return this.world.answered(answer);
  }

  /** Asserts that the nodes have the tenants' locks with their tokens, and can take new ones. */
  assertServes(nodes: readonly NodeId[], tenants: readonly string[]): void {
    for (const node of nodes) {
      for (const tenant of tenants) {
        assert.is(this.#readTokens(node, tenant), this.#tokens.get(tenant));
        const key = `new ${this.world.clock.monotonicMs()}`;
        assert.is(this.run(node, { ...setNx(key, "v"), db: this.db(tenant) }), OK);
      }
    }
  }

  assertRejects(nodes: readonly NodeId[], tenant: string, addresses: string): void {
    for (const node of nodes) {
      const text = textOf(this.run(node, { ...setNx("k1", "intruder"), db: this.db(tenant) }));
      assert.match(text, new RegExp(`^WRONGCLUSTER .*; connect to ${addresses}$`));
    }
  }

  #lock(tenant: string): string {
    const db = this.db(tenant);
    for (const key of KEYS) assert.is(this.run(1, { ...setNx(key, "owner", 3_600_000), db }), OK);
    return this.#readTokens(1, tenant);
  }

  #readTokens(node: NodeId, tenant: string): string {
    const db = this.db(tenant);
    return KEYS.map((key) => textOf(this.run(node, { kind: "lock-token", db, key }))).join();
  }
}

export function command(args: readonly string[]): Operation {
  return { kind: "command", db: 0, args, keys: [], write: true };
}
