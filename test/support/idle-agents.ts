/** Many agents in this process, each with its own links and one subscriber. As processes, they would not fit a machine. */
import type { ConnectionOptions } from "node:tls";
import { Agent } from "../../src/agent/agent.ts";
import type { Login } from "../../src/agent/frames.ts";
import type { Pipe } from "../../src/agent/ports.ts";
import {
  dialNode,
  forwardEvents,
  pipeOf,
  SYSTEM_PORTS,
} from "../../src/client/connector/sockets.ts";
import { VERSION } from "../../src/config/version.ts";
import { untilWith } from "./until.ts";

export interface IdleAgentOptions {
  readonly host: string;
  /** The client ports of nodes on 127.0.0.1. */
  readonly ports: readonly number[];
  readonly login: Login | null;
  readonly tls?: ConnectionOptions;
}

/**
 * The shortest timer of an agent that has subscribed, because the usual ones of 2,000 agents would saturate this process.
 * While heartbeats are punctual, the nodes see the same traffic. A late one causes fewer probes.
 */
const TIMER_MS = 1_000;

const until = untilWith({ everyMs: 50 });

const ignore = (): void => undefined;

export class IdleAgents {
  /** The writes of all agents to their links. */
  writes = 0;
  /** The reason for each subscriber that its agent has closed. */
  readonly closed: string[] = [];
  readonly #agents: Agent[] = [];

  /** Resolves when the subscription has been answered or its connection has closed. */
  async add({ host, ports, login, tls }: IdleAgentOptions): Promise<void> {
    const { scheduler } = SYSTEM_PORTS;
    let leastMs = 0;
    const agent = new Agent(
      ports.map((port) => `127.0.0.1:${port}`),
      {
        ...SYSTEM_PORTS,
        scheduler: {
          ...scheduler,
          after: (ms, task) => scheduler.after(Math.max(ms, leastMs), task),
        },
        identity: { host, version: VERSION },
        login: () => login,
        report: (event) => {
          if (event.kind === "connection-closed") this.closed.push(event.reason);
        },
        dial: (address, events) => {
          const socket = dialNode(address, tls);
          const pipe = pipeOf(socket);
          forwardEvents(socket, events);
          return { ...pipe, write: (bytes) => ((this.writes += 1), pipe.write(bytes)) };
        },
      },
    );
    this.#agents.push(agent);
    await until(
      `${host} has its links`,
      () => agent.selfReport().usableNodes.length === ports.length,
    );
    await new Promise<void>((resolve) => {
      const close = (): void => resolve();
      const pipe: Pipe = {
        write: () => (resolve(), true),
        close,
        destroy: close,
        end: close,
        pause: ignore,
        resume: ignore,
      };
      // A new agent uses the first node that answers, and changes to its preferred one within this time.
      setTimeout(() => agent.accept(pipe, 0).data(Buffer.from("SUBSCRIBE unlocks\r\n")), 250);
    });
    leastMs = TIMER_MS;
  }

  /** Adds agents in small batches, because the TLS handshakes of all would overload the nodes. */
  async addMany(count: number, options: Omit<IdleAgentOptions, "host">): Promise<void> {
    let started = 0;
    const addInTurn = async (): Promise<void> => {
      while (started < count)
        await this.add({ ...options, host: `app-${String((started += 1)).padStart(4, "0")}` });
    };
    await Promise.all(Array.from({ length: 8 }, addInTurn));
  }

  destroy(): void {
    for (const agent of this.#agents) agent.destroy();
  }
}
