/** The results of the `deployed` and `held` parts of the cost benchmark. */
import type { Sample } from "../deployments/load.ts";
import type { Table } from "../manual/table.ts";
import { thousands } from "../report.ts";
import { ratios, summarize, type Summary } from "../statistics.ts";

export interface DeployedCost {
  readonly name: string;
  readonly pairsPerSecond: Summary;
  /** CPU time per pair of all three nodes, of their leader, and of all agents. */
  readonly nodeMicros: Summary;
  readonly leaderMicros: Summary;
  readonly agentMicros: Summary;
  /** The index of an earlier case. */
  readonly reference: number | null;
  /** `nodeMicros` divided by that of the reference, round by round. */
  readonly ratio: Summary | null;
}

export type CostSample = Pick<
  Sample,
  "completed" | "seconds" | `${"server" | "leader" | "agent"}CpuSeconds`
>;

export function summarizeCosts(
  cases: readonly (Pick<DeployedCost, "name" | "reference"> & {
    readonly samples: readonly CostSample[];
  })[],
): DeployedCost[] {
  const costs: DeployedCost[] = [];
  for (const { name, reference, samples } of cases) {
    const perPair = (field: `${"server" | "leader" | "agent"}CpuSeconds`): Summary =>
      summarize(samples.map((one) => (1e6 * one[field]) / one.completed));
    const nodeMicros = perPair("serverCpuSeconds");
    const divisor = reference === null ? undefined : costs[reference]?.nodeMicros;
    costs.push({
      name,
      pairsPerSecond: summarize(samples.map((one) => one.completed / one.seconds)),
      nodeMicros,
      leaderMicros: perPair("leaderCpuSeconds"),
      agentMicros: perPair("agentCpuSeconds"),
      reference,
      ratio: divisor === undefined ? null : ratios(nodeMicros.values, divisor.values),
    });
  }
  return costs;
}

export function deployedCostTable(costs: readonly DeployedCost[]): Table {
  return {
    caption:
      "The ratio divides the CPU time of all nodes by that of the other case, and shows the median (range) of the rounds.",
    head: [
      "case",
      "pairs/s",
      "agents, µs",
      "leader, µs",
      "all nodes, µs",
      "compared with",
      "ratio",
    ],
    rows: costs.map(
      ({ name, pairsPerSecond, agentMicros, leaderMicros, nodeMicros, ratio, reference }) => [
        name,
        ...[pairsPerSecond, agentMicros, leaderMicros, nodeMicros].map(({ median }) =>
          median === 0 ? "" : thousands(median),
        ),
        costs[reference ?? -1]?.name ?? "",
        ratio ? `${ratio.median.toFixed(2)} (${ratio.min.toFixed(2)}–${ratio.max.toFixed(2)})` : "",
      ],
    ),
  };
}
