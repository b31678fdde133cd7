/**
 * Clients that each take one bound lock and then send nothing for longer than the session timeout. A healthy node must
 * keep its sessions even in a group that it does not host and has no reason to contact [G5].
 */
import type { Reply } from "../../../src/base/reply.ts";
import { NOBODY } from "../../../src/commands/lock/lock-acquire-options.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { Violation } from "../checkers/checker.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import type { SimConnection } from "../clients/lock-connection.ts";
import type { LockAsk } from "../lock-history.ts";
import { isArray } from "../lock-history.ts";
import type { SimNode } from "../sim-node.ts";

export const QUIET_NODES = "a healthy node keeps its bound locks [G5]";

/** Above the ids of the connections of all other clients. */
const FIRST_CONNECTION = 1_000_000;

const KEYS_TRIED = 50;

const STEP_US = 10_000;

class QuietClient {
  readonly node: SimNode;
  readonly #key: string;
  readonly #connection: SimConnection | null;
  /** Undefined while a command is in progress. */
  reply: Reply | undefined;

  constructor(node: SimNode) {
    this.node = node;
    this.#key = remoteKeyOf(node);
    this.#connection = node.connect(FIRST_CONNECTION + node.id, {
      answered: (reply) => {
        this.reply = reply;
      },
      broken: () => undefined,
    });
  }

  acquire(): void {
    const lock = { db: 0, key: this.#key, owner: this.#key, ttlMs: 0, waitMs: 0, bind: true };
    const operation = {
      kind: "lock-acquire",
      mode: "exclusive",
      ...{ ...NOBODY, ...lock, permits: 1, limit: 0 },
      ...{ priority: 0, reentrant: false, delayMs: 0, data: "", async: false, claimMs: 0 },
    } as const;
    this.#send({ kind: "lock-wait", operation });
  }

  release(): void {
    const lock = { db: 0, key: this.#key, owner: this.#key, token: "", all: true };
    const operation: Operation = { kind: "lock-release", ...lock };
    this.#send({ kind: "operation", operation });
  }

  close(): void {
    this.#connection?.close();
  }

  #send(ask: LockAsk): void {
    this.reply = undefined;
    this.#connection?.send(ask);
  }
}

/** Returns a key of a group that the node does not host, if there is such a group with slots. */
function remoteKeyOf({ id, core }: SimNode): string {
  const keys = Array.from({ length: KEYS_TRIED }, (_, at) => `quiet:${id}:${at}`);
  const isRemote = (key: string): boolean =>
    core?.group(core.routes.groupOfOperation({ kind: "get", db: 0, key })).hosted === null;
  return keys.find(isRemote) ?? `quiet:${id}`;
}

/** Runs the simulation through the quiet period. The cluster must be healed and at rest. */
export function holdQuietly({ nodes, events, swarm, tally }: FaultyWorld): void {
  const clients = nodes.filter(({ retired }) => !retired).map((node) => new QuietClient(node));
  const expect = (command: string, isRight: (reply: Reply) => boolean): void => {
    const endMs = events.nowMs + 2 * swarm.requestTimeoutMs;
    while (clients.some(({ reply }) => reply === undefined) && events.nowMs < endMs) {
      events.runUntil(events.nowUs + STEP_US);
    }
    const failed = clients.find(({ reply }) => reply === undefined || !isRight(reply));
    if (failed === undefined) return;
    const what = `${command} on node ${failed.node.id} returns ${JSON.stringify(failed.reply)}`;
    throw new Violation(QUIET_NODES, what);
  };
  for (const client of clients) client.acquire();
  expect("LOCK.ACQUIRE", isArray);
  const quietMs = 1.5 * swarm.sessionTimeoutMs + swarm.sessionGraceMs;
  events.runUntil(events.nowUs + quietMs * 1000);
  for (const client of clients) client.release();
  expect("LOCK.RELEASE", (reply) => reply === 1);
  for (const client of clients) client.close();
  tally.add("quiet locks kept", clients.length);
}
