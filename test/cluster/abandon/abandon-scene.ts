/** A cluster in which groups are abandoned. Nodes 1 to 3 host groups 0 and 2, and nodes 4 to 6 host group 1. */
import * as assert from "uvu/assert";
import { groupOfKey } from "../../../src/base/slots/hash-slot.ts";
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { MapReply, Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { moveOperation } from "../../../src/machine/moves/move-steps.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { isWrite } from "../../../src/machine/operations/table.ts";
import type { ClusterOptions, ClusterWorld } from "../../replica/cluster-world.ts";
import { textOf } from "../../replica/cluster-world.ts";
import { acquire } from "../../replica/lock-world.ts";
import { Answer, setNx } from "../../replica/world.ts";
import { placedWorld } from "../placement/placed-world.ts";

export const HOLD = "HOLD 1000";

/** A group counts as leaderless after an election timeout and three leases of 600 ms. */
export const LEADERLESS_MS = 3_600;

/** Returns keys whose initial owner is the group. */
export function keysOf(group: GroupId, count: number): string[] {
  const keys = Array.from({ length: 5 * count + 20 }, (_, index) => `key-${index}`);
  return keys.filter((key) => groupOfKey(key, 3) === group).slice(0, count);
}

export const [LOST = "", LOCK = ""] = keysOf(1, 2);
export const [LIVE = ""] = keysOf(2, 1);

export function put(key: string, value = "kept"): Operation {
  return { ...setNx(key, value), expireMode: "none", expireMs: 0 };
}

export class Scene {
  readonly world: ClusterWorld;

  constructor(options: ClusterOptions = {}, dateMs?: number) {
    this.world = placedWorld({ groups: 3, ...options });
    const { clock } = this.world;
    clock.wallMs = () => (dateMs ?? clock.wall) + clock.monotonic;
    for (const key of [LOST, LIVE]) assert.is(this.run(put(key)), OK);
    this.world.pass(300);
  }

  /** Sends an operation through the router of node 1. */
  send(operation: Operation): Answer {
    const { router, routes } = this.world.node(1).core;
    const answer = new Answer();
    const method = isWrite(operation) ? "write" : "read";
    router.send(routes.groupOfOperation(operation), operation, method, answer);
    return answer;
  }

  run(operation: Operation): Reply {
    return this.world.answered(this.send(operation));
  }

  token(key: string, owner: string): bigint {
    const reply = this.run(acquire(key, owner, { ttlMs: 1_000, waitMs: 0 }));
    assert.ok(Array.isArray(reply), textOf(reply));
    return BigInt((reply as string[])[0] ?? "");
  }

  kill(...nodes: readonly NodeId[]): void {
    for (const id of nodes) this.world.node(id).kill();
  }

  /** Kills nodes, and waits until the others have noticed. */
  lose(...nodes: readonly NodeId[]): void {
    this.kill(...nodes);
    this.world.pass(LEADERLESS_MS);
  }

  admin(line: string, node: NodeId = 2): Reply {
    return this.world.answered(this.world.node(node).admin(...line.split(" ")), 60_000);
  }

  abandon(words: string): Readonly<Record<string, Reply>> {
    const reply = this.admin(`paxos.abandon ${words}`);
    assert.not.ok(isError(reply), textOf(reply));
    return Object.fromEntries((reply as MapReply).entries);
  }

  assertRefused(words: string, reason: RegExp): void {
    assert.match(textOf(this.admin(`paxos.abandon ${words}`)), reason);
  }

  get progress(): string {
    return textOf(this.admin("paxos.abandon"));
  }

  awaitSlots(): void {
    const isWhole = (): boolean =>
      this.world.up.every(
        ({ core: { routes } }) =>
          routes.isWhole && routes.map.abandoned?.every(({ stage }) => stage === "done") === true,
      );
    this.world.until("every slot has one owner", isWhole);
  }

  recover(words = `1 ${HOLD}`): void {
    this.abandon(words);
    this.awaitSlots();
    this.world.pass(2_100);
  }

  /** Starts the transfer of a key's slot. */
  leave(key: string, from: GroupId, to: GroupId): void {
    const slots = KeySlots.of([keySlot(0, key)]).text;
    const step = moveOperation({ step: "leave", slots, to, move: 0, groups: 3 });
    this.world.answered(this.world.leader(from).write(from, step));
  }

  /** Drops the writes of one kind of step that any node sends to a group. */
  block(group: GroupId, step: string): () => void {
    let isBlocked = true;
    for (const { core } of this.world.up) {
      const client = core.group(group);
      const write = client.write.bind(client);
      client.write = (operation, sink) => {
        const isStep = operation.kind === "move-step" && operation.step.step === step;
        if (isBlocked && isStep) sink.resolve(null);
        else write(operation, sink);
      };
    }
    return () => void (isBlocked = false);
  }
}
