/** Connects a socket of the application to the agent. Each request needs a read and a write, so both bypass Node's streams. */
import type { Socket } from "node:net";
import type { Agent } from "../../agent/agent.ts";
import { forwardEvents, pipeOf } from "../../client/connector/sockets.ts";
import { descriptorOf, readDirectly, writeDirectly } from "../../transport/direct-io.ts";

export function serveSocket(agent: Agent, socket: Socket): void {
  const descriptor = descriptorOf(socket);
  const write = (bytes: Uint8Array): boolean => {
    if (socket.writable) writeDirectly(socket, descriptor, bytes);
    return !socket.writableNeedDrain;
  };
  const events = agent.accept({ ...pipeOf(socket), write }, socket.remotePort ?? 0);
  forwardEvents(socket, events);
  socket.removeAllListeners("data");
  readDirectly(socket, (chunk, isBorrowed) =>
    events.data(isBorrowed === true ? new Uint8Array(chunk) : chunk),
  );
}
