/** Runs `paxlock restore` against a simulated cluster. The command may be interrupted, and its writes may arrive again later. */
import type { RestorePort } from "../../../src/backup/restore-driver.ts";
import { runSteps } from "../../../src/backup/restore-driver.ts";
import type { RestoreOrder } from "../../../src/backup/restore-plan.ts";
import type { Failure, Steps } from "../../../src/backup/restore-steps.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Ask } from "../dispatch.ts";
import { WALL_START_MS } from "../sim-node.ts";
import { LEASE_MS_MAX } from "./lease-clients.ts";
import type { SimCluster } from "./sim-cluster.ts";

/** The operator gives up on a command that has not ended after this long, for example because its node crashed. */
const COMMAND_TIMEOUT_MS = 1_200;

/** A duplicate of a write arrives within this time. */
export const DUPLICATE_MS_MAX = 300;

/** The wall clocks of the nodes start up to 100 s apart. The true time is in the middle. */
export const TRUE_WALL_MS = WALL_START_MS + 50_000;

export const CAREFUL_ORDER: RestoreOrder = {
  ...{ holdMs: LEASE_MS_MAX, tokensAbove: null },
  ...{ force: false, forceFreeze: false, forceTokens: false, oldClusterStopped: false },
};

export interface CommandOptions {
  readonly cluster: SimCluster;
  readonly random: Prng;
  /** The operator interrupts the command instead of sending the write with this number. */
  readonly interruptAt?: number;
  /** Runs before each write is sent. */
  readonly beforeWrite?: (send: () => void) => void;
}

/** `done` receives null if the command was interrupted, or timed out. */
export function runCommand<Result>(
  { cluster, random, interruptAt = Infinity, beforeWrite = (send) => send() }: CommandOptions,
  steps: Steps<Result>,
  done: (outcome: Result | Failure | null) => void,
): void {
  const after = (ms: number, task: () => void): void => void cluster.events.in(ms * 1000, task);
  const node = random.pick(cluster.nodes);
  let isOver = false;
  let writes = 0;
  const end = (outcome: Result | Failure | null): void => {
    if (!isOver) after(0, () => done(outcome));
    isOver = true;
  };
  const send = (ask: Ask, replied: (reply: Reply) => void): void => {
    const resolve = (reply: Reply): void => after(0, () => replied(reply));
    if (!isOver) node.request([{ ask, sink: { resolve } }]);
  };
  const port: RestorePort = {
    readAll: (operation, replied) => {
      send({ kind: "every-group", operation, merge: (all) => all }, (replies) => {
        replied(Array.isArray(replies) ? (replies as readonly Reply[]) : [replies]);
      });
    },
    write: (group, operation, replied) => {
      writes += 1;
      if (writes === interruptAt) end(null);
      if (isOver) return;
      const ask = { kind: "group", group, operation } as const;
      beforeWrite(() => send(ask, replied));
      if (!random.chance(1, 6)) return;
      const sink = { resolve: () => undefined };
      after(random.below(DUPLICATE_MS_MAX), () => node.request([{ ask, sink }]));
    },
    after,
  };
  after(COMMAND_TIMEOUT_MS, () => end(null));
  runSteps(port, steps, end);
}
