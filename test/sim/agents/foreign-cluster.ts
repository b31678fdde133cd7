/** An unrelated cluster of one node that has the same name as the agents' own, and an address that they list. */
import type { Pipe, PipeEvents } from "../../../src/agent/ports.ts";
import {
  AGENT_FRAME_BYTES_MAX,
  decodeAgentFrame,
  FrameSplitter,
  LINK_REQUEST,
} from "../../../src/agent/frames.ts";
import type { Prng } from "../../../src/base/prng.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import { Violation } from "../checkers/checker.ts";
import { SimCluster } from "../disaster/sim-cluster.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "../host/process.ts";
import { FrontEnd } from "../real-clients/front-end.ts";
import { drawSwarm } from "../swarm.ts";
import { Tally } from "../tally.ts";
import { Trace } from "../trace.ts";
import { clientAddressOf } from "./addresses.ts";
import { drawShape } from "./scenario.ts";
import { Wires } from "./wires.ts";

const ADDRESS_NUMBER = 200;

export const FOREIGN_ADDRESS = clientAddressOf(ADDRESS_NUMBER);

export class ForeignCluster {
  readonly #cluster: SimCluster;
  readonly #wires: Wires;
  #frontEnd: FrontEnd | null = null;

  constructor(events: EventQueue, random: Prng, name: string) {
    const swarm = drawSwarm(random.split("swarm"), {
      ...drawShape(random.split("shape"), "single"),
      ...{ nodes: 1, groups: 1, placement: "off", replicas: 0, moves: false },
    });
    const parts = { events, tally: new Tally(), trace: new Trace("off", () => undefined) };
    this.#wires = new Wires(events, random.split("wires"));
    this.#cluster = new SimCluster(parts, swarm, random, { name, timings: DEFAULT_TIMINGS });
    this.#cluster.frontEnd = (node) => (this.#frontEnd = new FrontEnd(node, swarm));
    this.#cluster.start();
  }

  get unreadiness(): string | null {
    const isReady = this.#cluster.nodes.every(
      ({ core }) => core?.clients.state === "ready" && core.catalog.roster.directories.size > 0,
    );
    return isReady ? null : "the foreign cluster is not ready";
  }

  /** Checks that the agent sends neither a stream nor its login. */
  dial(agent: SimProcess, events: PipeEvents): Pipe {
    const pipe = this.#wires.dial(ADDRESS_NUMBER, this.#frontEnd, agent, events);
    const splitter = new FrameSplitter(AGENT_FRAME_BYTES_MAX);
    const isHarmless = (body: Uint8Array): boolean =>
      ["revision", "probe"].includes(decodeAgentFrame(body)?.kind ?? "");
    const write = (bytes: Uint8Array): boolean => {
      if (Buffer.from(bytes).toString() === LINK_REQUEST || splitter.push(bytes, isHarmless))
        return pipe.write(bytes);
      throw new Violation("an agent uses only its own cluster [S11]", "it has used a foreign node");
    };
    return { ...pipe, write };
  }
}
