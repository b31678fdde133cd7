/** Decides which groups a node of a simulated cluster hosts, and connects it to the groups or nodes on the other side. */
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import type { Transport, TransportHandler } from "../../../src/base/ports.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { OwnershipFacts } from "../../../src/machine/moves/ownership.ts";
import type { Member } from "../../../src/paxos/members.ts";
import type { Swarm } from "../swarm.ts";
import type { Tally } from "../tally.ts";
import { withCarrier } from "./carrier.ts";
import { GroupHost } from "./group-host.ts";
import { SimRemoteGroup } from "./remote-group.ts";
import { countRequests } from "./remote-requests.ts";

type Shape = Pick<Swarm, "remoteNodes">;

/**
 * The remote nodes have the lowest ids. Node 1 is the preferred leader of group 0, so a remote node usually maintains
 * the cluster map and searches for deadlocks.
 */
export function hosts({ remoteNodes }: Shape, node: NodeId, group: GroupId): boolean {
  return group === 0 || node > remoteNodes;
}

/** Turns the members that do not host the group into learners. They never reply, so they are never promoted. */
export function placed(shape: Shape, group: GroupId, members: readonly Member[]): Member[] {
  return members.map((one) => ({ ...one, voter: one.voter && hosts(shape, one.id, group) }));
}

/** The carrier's end in one process. */
export class RemoteEndpoint {
  readonly handler: TransportHandler;
  readonly #node: NodeCore;
  readonly #parts: EndpointParts;
  readonly #groups = new Map<GroupId, SimRemoteGroup>();

  constructor(node: NodeCore, parts: EndpointParts) {
    this.#node = node;
    this.#parts = parts;
    const remoteNodes = Array.from({ length: parts.swarm.remoteNodes }, (_, index) => index + 1);
    const addRemoteGroup = node.addRemoteGroup.bind(node);
    node.addRemoteGroup = (group) => {
      addRemoteGroup(group);
      countRequests(node.group(group.id), parts.tally);
    };
    const host = remoteNodes.includes(node.self)
      ? null
      : new GroupHost(node, { ...parts, remoteNodes });
    this.handler = withCarrier(node, (from, message) => {
      (host ?? this.#groups.get(message.group))?.receive(from, message);
    });
  }

  newGroup(id: GroupId, members: readonly Member[], ownership: OwnershipFacts): SimRemoteGroup {
    const { transport, random, tally } = this.#parts;
    const group = new SimRemoteGroup(this.#node, id, {
      ...{ transport, tally, ownership, random: random.split(`group ${id}`) },
      hosts: members.filter(({ voter }) => voter).map((member) => member.id),
    });
    this.#groups.set(id, group);
    return group;
  }
}

interface EndpointParts {
  readonly swarm: Shape;
  readonly transport: Transport;
  readonly random: Prng;
  readonly tally: Tally;
}
