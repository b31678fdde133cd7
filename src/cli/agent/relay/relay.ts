/** The relay: passes an application's connections to Redis or to the agent during a migration. See `README.md`. */
import type { Pipe, PipeEvents } from "../../../agent/ports.ts";
import {
  dialNode,
  forwardEvents,
  pipeOf,
  socketProblem,
} from "../../../client/connector/sockets.ts";
import { tlsFailure } from "../../connection/tls-failure.ts";
import { RelayedConnection, type RelayPorts } from "./relayed-connection.ts";
import { Scripts } from "./scripts.ts";
import { redisLogin } from "./servers.ts";
import { SideWatch, type Side, type WatchPorts } from "./side-watch.ts";
import type { Surroundings } from "./surroundings.ts";
import { accepted, Upstream, type Command, type Receiver } from "./upstream.ts";

export class Relay implements RelayPorts, WatchPorts {
  readonly scripts = new Scripts();
  readonly surroundings: Surroundings;
  readonly #connections = new Set<RelayedConnection>();
  readonly #watches = new Map<string, SideWatch>();
  #onStopped: (() => void) | null = null;

  constructor(surroundings: Surroundings) {
    this.surroundings = surroundings;
  }

  /** Like `Agent.accept`. */
  accept(pipe: Pipe, port: number): PipeEvents {
    const connection = new RelayedConnection(this, pipe, port);
    this.#connections.add(connection);
    return connection;
  }

  /** Closes each connection after its outstanding replies. */
  stop(onStopped: () => void): void {
    if (this.#connections.size === 0) return onStopped();
    this.#onStopped = onStopped;
    for (const connection of this.#connections) connection.stop();
  }

  destroy(): void {
    for (const connection of this.#connections) connection.failed();
  }

  closed(connection: RelayedConnection): void {
    this.#connections.delete(connection);
    if (this.#connections.size === 0) this.#onStopped?.();
  }

  watchOf(side: Side): SideWatch {
    const watch = this.#watches.get(side.tenant) ?? new SideWatch(side, this);
    this.#watches.set(side.tenant, watch);
    return watch;
  }

  async testRedis(side: Side, login: Command | null): Promise<string> {
    const redis = this.openRedis({ output: () => undefined, lost: () => undefined });
    try {
      accepted(await redis.ask(redisLogin(this.surroundings, side, login)));
      return /^run_id:(\w+)/m.exec(await redis.ask(["INFO", "server"]))?.[1] ?? "unknown";
    } finally {
      redis.close();
    }
  }

  openRedis(receiver: Receiver): Upstream {
    const { address, tls } = this.surroundings.redis();
    return new Upstream((events) => {
      const socket = dialNode(address, tls).setKeepAlive(true, 15_000);
      const describe = (error: Error): string => tlsFailure(error.message) ?? socketProblem(error);
      forwardEvents(socket, events, (error) => describe(error).replace("node", "server"));
      return pipeOf(socket);
    }, receiver);
  }

  /** The agent sees the relay as the application. */
  openPaxlock(receiver: Receiver, port: number): Upstream {
    return new Upstream((events) => {
      let isPaused = false;
      const end = (): void => queueMicrotask(() => events.ended());
      const ignore = (): void => undefined;
      const write = (bytes: Uint8Array): boolean => {
        events.data(bytes);
        return !isPaused;
      };
      const stream = this.surroundings.agent.accept(
        { write, end, close: end, destroy: end, pause: ignore, resume: ignore },
        port,
      );
      return {
        write: (bytes) => {
          stream.data(bytes);
          return true;
        },
        end: () => stream.ended(),
        close: () => stream.ended(),
        destroy: () => queueMicrotask(() => stream.failed("the connection was closed")),
        pause: () => void (isPaused = true),
        resume: () => {
          isPaused = false;
          stream.drained();
        },
      };
    }, receiver);
  }
}
