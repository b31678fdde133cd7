/** Tries every schedule of a few faults on three real nodes, and judges what clients that follow the manual rely on. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { AgentClients } from "./schedules/agent-clients.ts";
import { BoundClients } from "./schedules/bound-clients.ts";
import {
  crash,
  cutFollowerFrom,
  delayClients,
  freeze,
  HAND_OVER_AND_BACK,
  isolate,
  MOVE_SLOT,
  MUTE_FOLLOWER,
  resetClients,
  restart,
  SLOW_DISKS,
} from "./schedules/faults.ts";
import type { Scene } from "./schedules/schedule.ts";
import type { Plan } from "./schedules/sweep.ts";
import { sweep } from "./schedules/sweep.ts";

const BIND: Scene = {
  groups: 1,
  start: (stage) =>
    new BoundClients(stage).holder("follower").holder("leader").waiter().taker().claimer(),
};

const SESSIONS: Scene = {
  groups: 2,
  start: (stage) => new BoundClients(stage).resumer("follower").resumer("leader").taker(),
};

const MOVES: Scene = {
  groups: 2,
  start: (stage) => new BoundClients(stage).holder("follower").resumer("follower").waiter().taker(),
};

const AGENTS: Scene = { groups: 1, start: (stage) => new AgentClients(stage) };

const CUT_LINK = cutFollowerFrom("leader");
const OF_FOLLOWER = [isolate("follower"), freeze("follower"), crash("follower")];
const OF_LEADER = [isolate("leader"), freeze("leader"), crash("leader")];
const OF_THIRD = [isolate("third node"), freeze("third node"), crash("third node")];
const SILENCES = [isolate("follower"), freeze("follower"), CUT_LINK, MUTE_FOLLOWER];
const OF_NODES = [...OF_FOLLOWER, ...OF_LEADER, CUT_LINK, MUTE_FOLLOWER, SLOW_DISKS];
const OF_CLIENTS = (["follower", "leader"] as const).flatMap((role) => [
  resetClients(role),
  delayClients(role),
  restart(role),
]);

const ANY = /./;
const LOSS = /^lock-node-lost/;
const EITHER = [false, true];

/** The fault of a node lasts until just before its loss, into its grace period, or beyond it. */
const LENGTHS = [200, 2_000, 4_000, 5_500, 7_900, 9_000];

/** Each plan must contain a schedule that matches its pattern, which shows that the rare events still occur. */
const SWEEPS: readonly (readonly [title: string, Scene, Plan, RegExp])[] = [
  [
    "BIND under one fault",
    BIND,
    [
      {
        faults: [...OF_NODES, restart("follower"), restart("leader")],
        lengths: LENGTHS,
        events: ANY,
      },
    ],
    /lost is committed/,
  ],
  [
    "BIND under a second fault at the loss of a node",
    BIND,
    [
      { faults: SILENCES, lengths: [], events: LOSS },
      {
        faults: [...OF_LEADER, isolate("third node"), SLOW_DISKS, HAND_OVER_AND_BACK],
        lengths: [2_000],
        events: /attach/,
        overlaps: EITHER,
      },
    ],
    /lost is proposed, then .* until lock-session-attach/,
  ],
  [
    "BIND while the leader changes during a silence",
    BIND,
    [
      { faults: SILENCES, lengths: [2_000, 4_000, 4_300] },
      { faults: [HAND_OVER_AND_BACK, crash("leader")], lengths: [3_000, 9_000], overlaps: [true] },
    ],
    /also hand/,
  ],
  [
    "sessions that are resumed between two faults",
    SESSIONS,
    [
      {
        faults: [
          freeze("follower"),
          isolate("follower"),
          freeze("leader"),
          resetClients("follower"),
        ],
        lengths: [],
        events: /session/,
      },
      { faults: [...OF_LEADER, isolate("third node")], lengths: [400, 9_000], overlaps: EITHER },
    ],
    /attach is proposed, also/,
  ],
  [
    "a fault at each step of a slot move",
    MOVES,
    [
      { faults: [MOVE_SLOT], lengths: [], events: /step/ },
      { faults: [...OF_FOLLOWER, ...OF_LEADER, ...OF_THIRD], lengths: [2_000], events: LOSS },
    ],
    /"enter" is committed, .*lost is proposed/,
  ],
  [
    "a slot move at the loss of a node",
    MOVES,
    [
      {
        faults: [cutFollowerFrom("third node"), isolate("follower"), freeze("follower")],
        lengths: [4_800],
        events: LOSS,
      },
      { faults: [MOVE_SLOT], lengths: [700], events: /step/, overlaps: EITHER },
    ],
    /lost is committed, also .*"leave"/,
  ],
  [
    "waits behind agents under one fault",
    AGENTS,
    [{ faults: [...OF_NODES, ...OF_CLIENTS], lengths: [200, 2_000], events: ANY }],
    /wait-undo/,
  ],
  [
    "waits behind agents under two faults",
    AGENTS,
    [
      {
        faults: [
          isolate("follower"),
          freeze("follower"),
          resetClients("follower"),
          restart("follower"),
        ],
        lengths: [300],
        events: ANY,
      },
      { faults: [...OF_LEADER, crash("third node")], lengths: [2_000], overlaps: EITHER },
    ],
    /until .*, also/,
  ],
];

suite(
  "sim/schedules",
  (test) => {
    for (const [title, scene, plan, expected] of SWEEPS) {
      test(title, () => {
        const schedules = sweep(scene, plan);
        console.log(`summary: ${title}: ${schedules.length} schedules`);
        assert.ok(
          schedules.some((name) => expected.test(name)),
          schedules.join("\n"),
        );
      });
    }
  },
  { timeoutMs: 600_000 },
);
