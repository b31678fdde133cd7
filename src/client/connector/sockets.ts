/** Runs the agent on Node's sockets, clock and timers, for `paxlock agent` and the ioredis connector. */
import { randomBytes } from "node:crypto";
import { connect, type Socket, type TcpNetConnectOpts } from "node:net";
import type { Duplex } from "node:stream";
import { connect as connectTls, type ConnectionOptions } from "node:tls";
import type { AgentPorts, Pipe, PipeEvents } from "../../agent/ports.ts";
import { parseEndpoint } from "../../base/address.ts";
import { assert } from "../../base/assert.ts";
import type { Millis } from "../../base/ids.ts";
import { lookupWithIp, nodeLookup } from "./node-lookup.ts";

/** How long a closing connection waits for a peer that does not read its last replies or does not close. */
const LINGER_MS: Millis = 5_000;

export const SYSTEM_PORTS: Pick<AgentPorts, "clock" | "scheduler" | "random" | "randomBytes"> = {
  clock: { monotonicMs: () => performance.now() },
  scheduler: {
    defer: (task) => void setImmediate(task),
    after: (delayMs, task) => {
      const timer = setTimeout(task, delayMs);
      return () => clearTimeout(timer);
    },
  },
  random: () => Math.random(),
  randomBytes: (count) => randomBytes(count).toString("latin1"),
};

/** One per process, because a connector's agent ends with its last connection, which a slow lookup outlasts. */
const lookup = nodeLookup();

/** Connects to a valid `host:port`. `tls` is undefined for a connection without TLS. */
export function dialNode(address: string, tls: ConnectionOptions | undefined): Socket {
  const options = dialOptions(address, tls);
  return (tls === undefined ? connect(options) : connectTls({ ...tls, ...options })).setNoDelay();
}

/** Makes a connection also try `ip`, see `AgentPorts.dial`. Without TLS, nothing would verify that address. */
export function withIp<Tls extends ConnectionOptions | undefined>(tls: Tls, ip?: string): Tls {
  if (tls === undefined || ip === undefined) return tls;
  return { ...tls, lookup: lookupWithIp(tls.lookup ?? lookup, ip, Math.random() < 0.5) };
}

export function dialOptions(
  address: string,
  tls: ConnectionOptions | undefined,
): TcpNetConnectOpts {
  const parsed = parseEndpoint(address);
  assert(parsed.ok, "the agent's addresses have been checked");
  return { lookup: tls?.lookup ?? lookup, ...parsed.endpoint, allowHalfOpen: true };
}

/** Explains the error of a connection to a node. */
export function socketProblem({ code, message }: NodeJS.ErrnoException): string {
  if (code === "ECONNREFUSED") return "no node listens there";
  if (code === "ENOTFOUND" || code === "EAI_AGAIN") return "the host name cannot be resolved";
  return message === "" ? String(code) : message.trim();
}

/** The socket must allow half-open connections. */
export function pipeOf(socket: Duplex): Pipe {
  return {
    // A closed socket reports no `drain`, so its output counts as written.
    write: (bytes) => !socket.writable || socket.write(bytes),
    end: () => void socket.end(),
    close: () => {
      if (socket.destroyed) return;
      // Input for a closed socket causes a TCP reset, which destroys the replies in transit.
      socket.end().resume();
      const timer = setTimeout(() => socket.destroy(), LINGER_MS).unref();
      socket.once("close", () => clearTimeout(timer));
    },
    destroy: () => void socket.destroy(),
    pause: () => void socket.pause(),
    resume: () => void socket.resume(),
  };
}

/** Passes the events of a socket on. `describe` explains an error to an operator. */
export function forwardEvents(
  socket: Duplex,
  events: PipeEvents,
  describe: (error: Error) => string = socketProblem,
): void {
  let problem = "the connection was closed";
  socket.on("data", (bytes: Uint8Array) => events.data(bytes));
  socket.on("drain", () => events.drained());
  socket.on("end", () => events.ended());
  socket.on("error", (error) => (problem = describe(error)));
  socket.on("close", () => events.failed(problem));
}
