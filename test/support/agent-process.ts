/** `paxlock agent` as a child process, and what its log says. */
import { present } from "../../src/base/assert.ts";
import { ManagedProcess, type SpawnOptions } from "./managed-process.ts";
import { paxlockCommand } from "./paxlock-process.ts";
import { freePort } from "./ports.ts";

export interface AgentOptions {
  /** The addresses of the nodes. A number is a port of 127.0.0.1. */
  readonly nodes: readonly (string | number)[];
  /** More options of `paxlock agent`. */
  readonly args?: readonly string[];
  /** @default a free one */
  readonly port?: number;
  /** The build to run. @default this checkout */
  readonly root?: URL;
}

export class AgentProcess extends ManagedProcess {
  readonly port: number;

  /** `wrap` can run the agent through another program. */
  constructor(
    { nodes, args = [], root }: AgentOptions,
    port: number,
    wrap = (launch: SpawnOptions) => launch,
  ) {
    const list = nodes.map((node) => (typeof node === "number" ? `127.0.0.1:${node}` : node));
    super(
      wrap(
        paxlockCommand(
          ["agent", "--port", String(port), "--address", list.join(), ...args],
          {},
          undefined,
          root,
        ),
      ),
    );
    this.port = port;
  }

  /** The port of the node in use, or null until the agent is ready. */
  get nodePort(): number | null {
    const last = [...this.stdout.matchAll(/"to":"[^"]*:(\d+)"/g)].at(-1);
    return last === undefined ? null : Number(last[1]);
  }

  /** One message for each switch to another node. */
  get switches(): string[] {
    return this.stdout.match(/(?<="msg":")switched from [^"]*/g) ?? [];
  }

  /** The messages about connections of the application that the agent has closed. */
  get closings(): string[] {
    return this.stdout.match(/(?<="msg":")closed [^"]*/g) ?? [];
  }
}

/** Runs `body` with agents that are ready, and then kills them. */
export async function withAgents<T>(
  options: readonly AgentOptions[],
  body: (agents: readonly AgentProcess[]) => Promise<T>,
): Promise<T> {
  const agents: AgentProcess[] = [];
  try {
    for (const each of options)
      agents.push(new AgentProcess(each, each.port ?? (await freePort())));
    for (const agent of agents) await agent.until(() => agent.nodePort);
    return await body(agents);
  } catch (thrown) {
    for (const agent of agents) console.error(agent.describe());
    throw thrown;
  } finally {
    await Promise.all(agents.map(async (agent) => agent.end("SIGKILL")));
  }
}

export async function withAgent<T>(
  options: AgentOptions,
  body: (agent: AgentProcess) => Promise<T>,
): Promise<T> {
  return withAgents([options], async ([agent]) => body(present(agent, "one agent has started")));
}
