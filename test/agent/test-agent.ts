/** A real agent in the test's own process, whose links the test can break. */
import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { connect, createServer } from "node:net";
import { Agent } from "../../src/agent/agent.ts";
import type { Login } from "../../src/agent/frames.ts";
import type { AgentEvent } from "../../src/agent/ports.ts";
import { forwardEvents, pipeOf, SYSTEM_PORTS } from "../../src/client/connector/sockets.ts";
import { RespClient } from "../support/resp-client.ts";
import { until } from "../support/until.ts";

export interface TestAgent {
  readonly port: number;
  readonly events: readonly AgentEvent[];
  client(): Promise<RespClient>;
  /** Discards everything that the nodes send while `during` runs, and then breaks all links. */
  losingReplies(during: () => Promise<unknown>): Promise<void>;
}

export async function withTestAgent(
  { ports, login = null }: { readonly ports: readonly number[]; readonly login?: Login | null },
  body: (agent: TestAgent) => Promise<void>,
): Promise<void> {
  const events: AgentEvent[] = [];
  const links = new Set<Socket>();
  const clients: RespClient[] = [];
  let isDeaf = false;
  let greetings = 0;
  // The agent's time passes only after it has lost its node. On a busy machine, it would otherwise switch by itself, or
  // replace a second link to the same node while a test counts connections.
  let isClockStopped = (): boolean => true;
  let [nowMs, readAtMs] = [0, performance.now()];
  const monotonicMs = (): number => {
    const elapsedMs = performance.now() - readAtMs;
    readAtMs += elapsedMs;
    return (nowMs += isClockStopped() ? 0 : elapsedMs);
  };
  const agent = new Agent(ports.map(String), {
    ...SYSTEM_PORTS,
    clock: { monotonicMs },
    login: () => login,
    report: (event) => void events.push(event),
    dial: (address, receiver) => {
      const socket = connect({ host: "127.0.0.1", port: Number(address), noDelay: true });
      links.add(socket);
      socket.once("data", () => (greetings += 1));
      forwardEvents(socket, {
        ...receiver,
        data: (bytes) => void (isDeaf || receiver.data(bytes)),
      });
      return pipeOf(socket);
    },
  });
  const listener = createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
    forwardEvents(socket, agent.accept(pipeOf(socket), socket.remotePort ?? 0)),
  );
  await once(listener.listen(0, "127.0.0.1"), "listening");
  const { port } = listener.address() as AddressInfo;
  try {
    await until("the agent has all its links", () => agent.isReady && greetings >= links.size);
    isClockStopped = () => agent.isReady;
    await body({
      port,
      events,
      client: async () => {
        const client = await RespClient.connect({ port });
        clients.push(client);
        return client;
      },
      losingReplies: async (during) => {
        isDeaf = true;
        await during();
        for (const socket of links) socket.destroy();
        links.clear();
        isDeaf = false;
      },
    });
  } finally {
    for (const client of clients) client.close();
    agent.destroy();
    listener.close();
  }
}
