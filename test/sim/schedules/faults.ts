/** The faults and planned changes of which a schedule consists. */
import { IGNORE_REPLY } from "../../../src/group/request.ts";
import type { Role, Stage } from "./stage.ts";
import { DISK_US, TAG } from "./stage.ts";

export interface Fault {
  readonly name: string;
  /** Returns the function that ends the fault, or null if it is a single event. */
  begin(stage: Stage): (() => void) | null;
}

const ROLES: readonly Role[] = ["leader", "follower", "third node"];

function cutLinks(stage: Stage, role: Role, peers: readonly Role[]): () => void {
  const { network } = stage.fleet.cluster;
  const each = (change: "cut" | "join"): void => {
    for (const peer of peers) {
      network[change](stage.node(role).id, stage.node(peer).id);
      network[change](stage.node(peer).id, stage.node(role).id);
    }
  };
  each("cut");
  return () => each("join");
}

/** The node's clients still reach it. */
export function isolate(role: Role): Fault {
  const peers = ROLES.filter((other) => other !== role);
  return { name: `isolate the ${role}`, begin: (stage) => cutLinks(stage, role, peers) };
}

export function freeze(role: Role): Fault {
  return {
    name: `freeze the ${role}`,
    begin(stage) {
      const { process } = stage.node(role);
      process?.pause(3_600_000_000);
      return () => process?.resume();
    },
  };
}

export function crash(role: Role): Fault {
  return {
    name: `crash the ${role}`,
    begin(stage) {
      const [node, { cluster, events }] = [stage.node(role), stage.fleet];
      cluster.destroy(node);
      // A process that is killed inside its turn dies only at its next port call.
      const restart = (): void => {
        if (node.up) return void events.in(1_000, restart);
        node.retired = false;
        cluster.boot(node);
      };
      return () => void events.in(0, restart);
    },
  };
}

/** Ticks and heartbeats continue to arrive at the follower, so it does not know that it is silent. */
export const MUTE_FOLLOWER: Fault = {
  name: "hold back the follower's messages to the leader",
  begin(stage) {
    const { network } = stage.fleet.cluster;
    const link = [stage.node("follower").id, stage.node("leader").id] as const;
    network.cut(...link);
    return () => network.join(...link);
  },
};

/** The follower's requests still reach the leader, but it learns nothing of their results. */
export const DEAFEN_FOLLOWER: Fault = {
  name: "hold back all messages to the follower",
  begin(stage) {
    const { network } = stage.fleet.cluster;
    const { id } = stage.node("follower");
    const peers = [stage.node("leader").id, stage.node("third node").id];
    for (const peer of peers) network.cut(peer, id);
    return () => {
      for (const peer of peers) network.join(peer, id);
    };
  },
};

export function cutFollowerFrom(role: Role): Fault {
  return {
    name: `cut the link between the follower and the ${role}`,
    begin: (stage) => cutLinks(stage, "follower", [role]),
  };
}

/** Heartbeats continue, so reads can overtake a write. */
export const SLOW_DISKS: Fault = {
  name: "slow down all disks",
  begin({ fleet }) {
    const delay = (us: number): void => {
      for (const { disk } of fleet.cluster.nodes) disk.addedUs = us;
    };
    delay(900_000);
    return () => delay(DISK_US);
  },
};

/** The third node leads for less than the interval at which a leader looks for lost nodes. */
export const HAND_OVER_AND_BACK: Fault = {
  name: "hand the group over and back",
  begin(stage) {
    const handOver = (to: Role): void => {
      const args = ["PAXOS.HANDOVER", String(stage.group), String(stage.node(to).id)];
      stage.node("third node").admin(args, IGNORE_REPLY);
    };
    handOver("third node");
    stage.fleet.events.in(100_000, () => handOver("leader"));
    return null;
  },
};

export const MOVE_SLOT: Fault = {
  name: "move the slot",
  begin(stage) {
    const connection = stage.fleet.connect(stage.node("third node").id);
    connection.send([["PAXOS.MOVE", "KEY", TAG, "TO", String(1 - stage.group)]], () =>
      connection.close(),
    );
    return null;
  },
};

/** The clients see the reset at once, and the node a second later. */
export function resetClients(role: Role): Fault {
  return {
    name: `reset the client connections of the ${role}`,
    begin(stage) {
      const [{ id }, { wires }] = [stage.node(role), stage.fleet];
      wires.cut(id, ["up"], 1_000);
      wires.reset(id);
      return null;
    },
  };
}

/** The node misses what its clients send, and they miss its replies. */
export function delayClients(role: Role): Fault {
  return {
    name: `delay the client connections of the ${role} for 3 s`,
    begin(stage) {
      stage.fleet.wires.cut(stage.node(role).id, ["up", "down"], 3_000);
      return null;
    },
  };
}

export function restart(role: Role): Fault {
  return {
    name: `restart the ${role} gracefully`,
    begin(stage) {
      stage.fleet.inject("restart", stage.node(role).id, 0);
      return null;
    },
  };
}
