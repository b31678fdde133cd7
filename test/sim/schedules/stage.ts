/** The cluster of one schedule: three real nodes in virtual time, on which client programs run. */
import { assert, present } from "../../../src/base/assert.ts";
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { Entry } from "../../../src/machine/entry.ts";
import type { SimAgent } from "../../agent/sim-fleet.ts";
import { NODES, SimFleet } from "../../agent/sim-fleet.ts";
import type { AppConnection, Result } from "../agents/connection.ts";
import type { SimNode } from "../sim-node.ts";

/** The hash tag of the keys that the faults are aimed at. */
export const TAG = "{a}";

/** Long enough for a fault to begin between the proposal of a request and its reply. */
export const DISK_US = 2_000;

/** At the start, the `leader` leads the group of {@link TAG}, and the `follower` leads no group. */
export type Role = "leader" | "follower" | "third node";

/** A client's sequential code. Each value that it yields starts a wait, and receives the function that continues. */
export type Program<Value = void> = Generator<(resume: () => void) => void, Value, void>;

export class Stage {
  readonly fleet: SimFleet;
  readonly group: GroupId;
  /** Called inside a leader's event loop turn, before it sends the entry or its replies. */
  onEntry: (entry: Entry, phase: "proposed" | "committed") => void = () => undefined;
  readonly #roles: Readonly<Record<Role, NodeId>>;

  constructor(groups: number) {
    const shape = { groups, moves: groups > 1, driftPpm: 0, diskUsMost: 200, slowDiskOdds: 0 };
    this.fleet = new SimFleet("schedule", {
      shape: { ...shape, early: false, sliced: false },
      isUpgraded: true,
      onServe: (core) => this.#observe(core),
    });
    const core = this.fleet.core(1);
    // Otherwise a handover to a preferred leader would change the roles during the schedule.
    while (core.groups.some(({ id, summary }) => summary.leader !== NODES[id])) {
      assert(this.nowMs < 60_000, "the preferred nodes lead");
      this.fleet.pass(100);
    }
    this.group = core.routes.groupOf(0, TAG);
    const { leader } = core.group(this.group).summary;
    const leaders = core.groups.map(({ summary }) => summary.leader);
    const follower = present(
      NODES.findLast((id) => !leaders.includes(id)),
      "a node leads nothing",
    );
    const third = present(
      NODES.find((id) => id !== leader && id !== follower),
      "there are three",
    );
    this.#roles = { leader, follower, "third node": third };
    for (const { disk } of this.fleet.cluster.nodes) disk.addedUs = DISK_US;
  }

  get nowMs(): number {
    return this.fleet.events.nowMs;
  }

  node(role: Role): SimNode {
    return present(this.fleet.cluster.nodes[this.#roles[role] - 1], "each role has a node");
  }

  /** Starts agents until one has chosen this node, and stops the others. */
  startAgent(role: Role): SimAgent {
    for (let attempt = 0; ; attempt += 1) {
      const agent = this.fleet.startAgent(`${role} ${attempt}`);
      if (agent.node === this.node(role).id) return agent;
      assert(attempt < 50, "the agents spread over the nodes");
      agent.stop();
    }
  }

  /** Runs a program up to its first wait. */
  start(program: Program): void {
    const { done, value: wait } = program.next();
    if (done !== true) wait(() => this.start(program));
  }

  *sleep(ms: number): Program {
    yield (resume) => void this.fleet.events.in(ms * 1000, resume);
  }

  /** Sends a command whose words are separated by spaces. Returns undefined after `timeoutMs`, or if the connection closes. */
  *call(connection: AppConnection, command: string, timeoutMs = Infinity): Program<Result> {
    const { events } = this.fleet;
    let result: Result;
    yield (resume) => {
      let isOver = false;
      const finish = ([reply]: readonly Result[]): void => {
        if (isOver) return;
        isOver = true;
        result = reply;
        resume();
      };
      if (timeoutMs !== Infinity) events.in(timeoutMs * 1000, () => finish([]));
      connection.send([command.split(" ")], finish);
    };
    return result;
  }

  /** Wraps methods of the production object, as `observe.ts` does. */
  #observe(core: NodeCore): void {
    for (const { proposals } of core.replica.groups) {
      const [propose, decided] = [
        proposals.propose.bind(proposals),
        proposals.decided.bind(proposals),
      ];
      proposals.propose = (...args) => {
        const entry = propose(...args);
        this.onEntry(entry, "proposed");
        return entry;
      };
      proposals.decided = (index) => {
        const flight = decided(index);
        if (flight !== undefined) this.onEntry(flight.entry, "committed");
        return flight;
      };
    }
  }
}
