/** The TCP connections between agents and simulated nodes. They deliver in order, but split, delay and lose bytes. */
import type { Pipe, PipeEvents } from "../../../src/agent/ports.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "../host/process.ts";
import type { FrontEnd } from "../real-clients/front-end.ts";
import { SimSocket } from "../real-clients/sim-link.ts";

export type Direction = "up" | "down";

/** After a cut, TCP resends with pauses of up to this length, so a node can act on a part of its backlog. */
const RESEND_US_MOST = 30_000;

/** The network between one node and all agents. */
class Route {
  /** Until these times, bytes are held back. */
  readonly cutUntilUs = { up: 0, down: 0 };
  readonly sockets = new Set<SimSocket>();
}

export class Wires {
  readonly #events: EventQueue;
  readonly #random: Prng;
  readonly #routes = new Map<NodeId, Route>();

  constructor(events: EventQueue, random: Prng) {
    this.#events = events;
    this.#random = random;
  }

  get isCut(): boolean {
    const ends = [...this.#routes.values()].flatMap(({ cutUntilUs }) => Object.values(cutUntilUs));
    return ends.some((untilUs) => untilUs > this.#events.nowUs);
  }

  cut(node: NodeId, directions: readonly Direction[], forMs: number): void {
    const { cutUntilUs } = this.#routeTo(node);
    for (const direction of directions)
      cutUntilUs[direction] = Math.max(cutUntilUs[direction], this.#events.nowUs + forMs * 1000);
  }

  /** Resets the connections at the agents' ends only, as a load balancer can. The node notices it later. */
  reset(node: NodeId): void {
    for (const socket of this.#routeTo(node).sockets) socket.emit("reset");
  }

  /** `server` is null if nothing listens at the node's address. `addedMs` lengthens the round trip. */
  dial(
    node: NodeId,
    server: FrontEnd | null,
    agent: SimProcess,
    events: PipeEvents,
    addedMs = 0,
  ): Pipe {
    const route = this.#routeTo(node);
    let isOpen = true;
    const down = this.#channel(route, "down", agent, addedMs);
    const fail = (problem: string): void => {
      if (isOpen) events.failed(problem);
    };
    let up: (deliver: (socket: SimSocket) => void) => void = () => undefined;
    if (server === null) down(() => fail("the connection was refused"));
    else {
      const socket = new SimSocket(server.process, {
        received: (text) => {
          for (const part of this.#split(Buffer.from(text, "latin1")))
            down(() => isOpen && events.data(part));
        },
        ended: () => {
          route.sockets.delete(socket);
          down(() => fail("the connection was reset"));
        },
      });
      route.sockets.add(socket);
      socket.on("reset", () => agent.post(0, () => fail("the connection was reset")));
      server.track(socket);
      const send = this.#channel(route, "up", server.process, addedMs);
      up = (deliver) => send(() => socket.destroyed || deliver(socket));
      up(() => server.acceptRemote(socket));
    }
    const close = (): void => {
      if (isOpen) up((socket) => socket.emit("end"));
      isOpen = false;
    };
    return {
      write: (bytes) => {
        for (const part of this.#split(Buffer.from(bytes)))
          up((socket) => socket.emit("data", part));
        return true;
      },
      end: () => up((socket) => socket.emit("end")),
      ...{ close, destroy: close, pause: () => undefined, resume: () => undefined },
    };
  }

  #split(bytes: Buffer): readonly Buffer[] {
    if (bytes.length < 2 || !this.#random.chance(1, 16)) return [bytes];
    const at = this.#random.between(1, bytes.length - 1);
    return [bytes.subarray(0, at), bytes.subarray(at)];
  }

  #channel(
    route: Route,
    direction: Direction,
    receiver: SimProcess,
    addedMs: number,
  ): (task: () => void) => void {
    const [events, random] = [this.#events, this.#random];
    let lastUs = 0;
    return (task) => {
      const cutUntilUs = route.cutUntilUs[direction];
      if (cutUntilUs <= events.nowUs)
        lastUs = Math.max(lastUs, events.nowUs + random.between(50, 600));
      else
        lastUs =
          Math.max(lastUs, cutUntilUs) + (random.chance(1, 8) ? random.below(RESEND_US_MOST) : 0);
      receiver.post(lastUs - events.nowUs + 500 * addedMs, task);
    };
  }

  #routeTo(node: NodeId): Route {
    const route = this.#routes.get(node) ?? new Route();
    this.#routes.set(node, route);
    return route;
  }
}
