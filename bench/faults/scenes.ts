/** The faults of the fault benchmark. Each lasts until the end of its run. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { until } from "../../test/support/until.ts";
import type { Member } from "./systems.ts";
import { OPEN_FILES, type Testbed } from "./testbed.ts";

export interface Stage {
  readonly testbed: Testbed;
  readonly leader: Member;
  readonly follower: Member;
  /** Aborts at the end of the run. */
  readonly signal: AbortSignal;
}

export interface Scene {
  readonly name: string;
  readonly victims: readonly ("leader" | "follower")[];
  /** The status must name the first victim together with this cause. */
  readonly cause: RegExp;
  /** Runs before the measurement starts. */
  prepare?(stage: Stage): Promise<void>;
  /** May resolve to a remark for the report. */
  inject(stage: Stage): Promise<string | void> | void;
}

const slowDisks = (["leader", "follower"] as const).flatMap((role) =>
  [0.2, 1, 3, 10].map((seconds): Scene => ({
    name: `${role}-fsync-${seconds}s`,
    victims: [role],
    cause: /disk/,
    inject: (stage) => stage.testbed.setFsync(stage[role], 1_000 * seconds),
  })),
);

export const SCENES: readonly Scene[] = [
  ...slowDisks,
  {
    name: "follower-disk-full",
    victims: ["follower"],
    cause: /disk/,
    inject: ({ testbed, follower }) => testbed.setFsync(follower, "fails"),
  },
  {
    name: "follower-catch-up",
    victims: ["follower"],
    cause: /behind|link/,
    async prepare({ testbed, leader, follower }) {
      await testbed.server(follower).end("SIGKILL");
      for (let key = 0; key < 400; key += 1) {
        const value = randomBytes(10_000).toString("hex");
        await until("a value is stored", () =>
          testbed.system.store(leader, `missed:${key}`, value).then(
            () => true,
            () => false,
          ),
        );
      }
    },
    async inject({ testbed, leader, follower, signal }) {
      for (const { id } of testbed.members) testbed.network.limit(id, follower.id, 10e6);
      const startMs = performance.now();
      testbed.start(follower);
      while (!signal.aborted) {
        const goal = (await testbed.system.state(leader))?.appliedIndex ?? Infinity;
        await sleep(500);
        if (((await testbed.system.state(follower))?.appliedIndex ?? 0) >= goal)
          return `caught up in ${Math.round((performance.now() - startMs) / 1_000)} s`;
      }
      return "did not catch up";
    },
  },
  {
    name: "leader-flapping",
    victims: ["leader"],
    cause: /contact|link|connect/,
    async inject({ testbed: { network }, leader, signal }) {
      while (!signal.aborted) {
        network.isolate(leader.id);
        await sleep(2_000);
        network.healAll();
        await sleep(7_000);
      }
    },
  },
  {
    name: "leader-starved",
    victims: ["leader"],
    cause: /CPU/,
    async inject({ testbed, leader, signal }) {
      while (!signal.aborted) {
        testbed.server(leader).signal("SIGSTOP");
        await sleep(400);
        testbed.server(leader).signal("SIGCONT");
        await sleep(100);
      }
    },
  },
  {
    name: "leader-out-of-files",
    victims: ["leader"],
    cause: /clients|connections/,
    async inject({ leader, signal }) {
      const ended = once(signal, "abort");
      const leaked = [];
      while (leaked.length < OPEN_FILES && !signal.aborted) {
        leaked.push(connect(leader.clientPort, "127.0.0.1").on("error", () => undefined));
        await sleep(2);
      }
      await ended;
      for (const socket of leaked) socket.destroy();
    },
  },
  {
    name: "crash-with-slow-follower",
    victims: ["follower", "leader"],
    cause: /disk/,
    async inject({ testbed, leader, follower }) {
      testbed.setFsync(follower, 1_200);
      await testbed.server(leader).end("SIGKILL");
    },
  },
];
