/**
 * [S12] Enumerates what can separate a command from the release behind it, on three real nodes: the kind of command and of
 * release, a refusal, the fault and its moment, directly and through an agent, with one group and with two.
 */
import * as assert from "uvu/assert";
import type { NodeId } from "../../src/base/ids.ts";
import { ReleaseOrder } from "../../src/router/release-order.ts";
import { Gates } from "../../src/server/admission/gates.ts";
import { isResent } from "../../src/server/admission/request.ts";
import { OVERLOADED } from "../../src/server/error-replies.ts";
import type { SimAgent } from "../agent/sim-fleet.ts";
import { NODES } from "../agent/sim-fleet.ts";
import { suite } from "../support/suite.ts";
import { RELEASE_ORDER } from "./checkers/release-order.ts";
import { MOVE_SLOT } from "./schedules/faults.ts";
import { PipelinedReleases, REFUSED } from "./schedules/pipelined-releases.ts";
import type { Role } from "./schedules/stage.ts";
import { Stage, TAG } from "./schedules/stage.ts";

const FAULT_MS = 1_500;

/** Before the commands arrive, as they do, while they are proposed, and while the releases are. */
const MOMENTS_MS = [0, 0.7, 2, 5];

/** `node` serves the holders, and `leader` leads the group of their data. */
type Fault = (stage: Stage, nodes: { readonly node: NodeId; readonly leader: NodeId }) => void;

function cut({ fleet: { cluster, events } }: Stage, from: readonly NodeId[], to: NodeId): void {
  for (const id of from.filter((other) => other !== to)) {
    cluster.network.cut(id, to);
    // The link would otherwise deliver its backlog.
    events.in(FAULT_MS * 500, () => cluster.network.breakLink(id, to));
    events.in(FAULT_MS * 1000, () => cluster.network.join(id, to));
  }
}

/** Returns once the slot of the data has begun to leave its group. */
function startMove(stage: Stage): void {
  const kinds = new Set<string>();
  stage.onEntry = ({ operations }) => {
    for (const { kind } of operations) kinds.add(kind);
  };
  MOVE_SLOT.begin(stage);
  for (let ms = 0; !kinds.has("move-step"); ms += 1) {
    assert.ok(ms < 5_000, "the move starts");
    stage.fleet.pass(1);
  }
}

const FAULTS = {
  "the agent gets no replies": ({ fleet }, { node }) => fleet.inject("lost-output", node, FAULT_MS),
  "the data moves before the resend": (stage, { node }) => {
    stage.fleet.inject("lost-output", node, FAULT_MS);
    MOVE_SLOT.begin(stage);
  },
  "the node freezes": ({ fleet }, { node }) => fleet.inject("freeze", node, FAULT_MS),
  "the node gets nothing from the leader": (stage, { node, leader }) => cut(stage, [leader], node),
  "the leader hears nobody": (stage, { leader }) => cut(stage, NODES, leader),
} satisfies Record<string, Fault>;

interface Plan {
  /** The node that serves the holders. */
  readonly role: Role;
  readonly fault: keyof typeof FAULTS;
  readonly refusesWrites?: boolean;
  /** True if the slot of the data is on its way when the commands arrive. */
  readonly isMoving?: boolean;
}

const PLANS = {
  directly: [
    { role: "follower", fault: "the node gets nothing from the leader" },
    { role: "follower", fault: "the leader hears nobody" },
    { role: "leader", fault: "the leader hears nobody" },
  ],
  "through an agent": [
    { role: "follower", fault: "the agent gets no replies" },
    { role: "follower", fault: "the agent gets no replies", refusesWrites: true },
    { role: "leader", fault: "the agent gets no replies", refusesWrites: true },
    { role: "follower", fault: "the node freezes", refusesWrites: true },
    { role: "follower", fault: "the node gets nothing from the leader" },
    { role: "leader", fault: "the leader hears nobody" },
  ],
} satisfies Record<string, readonly Plan[]>;

/** The further plans for several groups. */
const MOVES = {
  directly: [{ role: "follower", fault: "the node gets nothing from the leader", isMoving: true }],
  "through an agent": [
    { role: "follower", fault: "the agent gets no replies", isMoving: true },
    { role: "follower", fault: "the data moves before the resend", refusesWrites: true },
  ],
} satisfies Record<keyof typeof PLANS, readonly Plan[]>;

interface Schedule extends Plan {
  readonly groups: number;
  readonly way: keyof typeof PLANS;
  readonly atMs: number;
}

/** Replaces a method while `run` runs. */
function withMethod<Owner, Name extends keyof Owner, Value>(
  [owner, name]: readonly [Owner, Name],
  replace: (original: Owner[Name]) => Owner[Name],
  run: () => Value,
): Value {
  const original = owner[name];
  owner[name] = replace(original);
  try {
    return run();
  } finally {
    owner[name] = original;
  }
}

/** Refuses the marked writes as an overload does: only their first copies. */
function refusing(pass: Gates["pass"]): Gates["pass"] {
  return function (this: Gates, request, from) {
    if (!request.args.includes(REFUSED) || isResent(request)) return pass.call(this, request, from);
    request.plan = { kind: "reply", reply: OVERLOADED };
    return true;
  };
}

function agentAt({ fleet }: Stage, node: NodeId): SimAgent {
  for (let attempt = 0; attempt < 50; attempt += 1) {
    const agent = fleet.startAgent(`${node} ${attempt}`);
    if (agent.node === node) return agent;
    agent.stop();
  }
  throw new Error("the agents do not spread over the nodes");
}

/** Returns a hash tag of another group than that of {@link TAG}, if there is one. */
function otherTag({ fleet, group }: Stage): string {
  const tags = ["{b}", "{c}", "{d}", "{e}", "{f}"];
  return tags.find((tag) => fleet.core(1).routes.groupOf(0, tag) !== group) ?? "{b}";
}

/** Returns the number of earlier commands that have failed. */
function runSchedule(schedule: Schedule): number {
  const { groups, way, role, fault, atMs, refusesWrites = false } = schedule;
  const stage = new Stage(groups);
  const { fleet } = stage;
  const [node, leader] = [stage.node(role).id, stage.node("leader").id];
  const agent = way === "directly" ? null : agentAt(stage, node);
  const holders = new PipelinedReleases(stage, {
    connect: () => agent?.connect() ?? fleet.connect(node),
    connectRival: () => fleet.connect(stage.node("third node").id),
    tags: { lock: otherTag(stage), data: TAG },
    hasSeveralGroups: groups > 1,
    refusesWrites,
  });
  if (schedule.isMoving === true) startMove(stage);
  try {
    return withMethod([Gates.prototype, "pass"], refusing, () => {
      fleet.events.in(atMs * 1000, () => FAULTS[fault](stage, { node, leader }));
      holders.send();
      return holders.judge();
    });
  } catch (cause) {
    throw new Error(`${String(cause)}\nschedule: ${JSON.stringify(schedule)}`, { cause });
  }
}

function sweep(groups: number, way: Schedule["way"]): number {
  const plans: readonly Plan[] = [...PLANS[way], ...(groups > 1 ? MOVES[way] : [])];
  const schedules = plans.flatMap((plan) => MOMENTS_MS.map((atMs) => ({ ...plan, atMs })));
  return schedules.reduce((failed, one) => failed + runSchedule({ ...one, groups, way }), 0);
}

suite("sim/release order", (test) => {
  for (const groups of [1, 2]) {
    for (const way of ["directly", "through an agent"] as const) {
      const scene = `${groups === 1 ? "one group" : "two groups"}, ${way}`;

      test(`[S12] no command escapes its lock: ${scene}`, () => {
        const failed = sweep(groups, way);
        // Without an agent, a release for another group waits, so nothing needs to fail.
        if (groups === 1 || way !== "directly") assert.ok(failed > 0, "a command was repeated");
      });

      test(`a router that lets releases pass is caught: ${scene}`, () => {
        const planted = (): number => sweep(groups, way);
        assert.throws(
          () => withMethod([ReleaseOrder.prototype, "admit"], () => () => false, planted),
          (error: Error) => error.message.includes(RELEASE_ORDER),
        );
      });
    }
  }
});
