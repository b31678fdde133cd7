/** Measures `paxlock agent`: the pauses when its node fails, and its costs. */
import { show, type LoadRow } from "../report.ts";
import { measureCpu, measureOverhead, measureSaturation } from "./costs.ts";
import { measurePauses, measureResumption } from "./failures.ts";
import { measureFleet } from "./fleet.ts";
import { measureMigration } from "./migration.ts";
import { AGENT_PARTS, type AgentPart } from "./parts.ts";
import { Results, type AgentRun } from "./results.ts";

const MEASUREMENTS: Readonly<Record<AgentPart, (run: AgentRun) => Promise<void>>> = {
  pauses: measurePauses,
  saturation: measureSaturation,
  resumption: measureResumption,
  cpu: measureCpu,
  overhead: measureOverhead,
  fleet: measureFleet,
  migration: measureMigration,
};

export async function measureAgent(
  options: Omit<AgentRun, "record"> & {
    readonly agentParts?: readonly AgentPart[];
    readonly progress: (line: string) => void;
  },
): Promise<LoadRow[]> {
  const results = new Results();
  const record: AgentRun["record"] = (name, value, unit, most) => {
    options.progress(`${name}: ${show(value, unit)}`);
    results.record(name, value, unit, most);
  };
  for (const part of options.agentParts ?? AGENT_PARTS)
    await MEASUREMENTS[part]({ ...options, record });
  return results.rows(!options.short);
}
