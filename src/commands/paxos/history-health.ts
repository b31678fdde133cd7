/** The findings about the history that `paxlock status` derives from PAXOS.STATUS. */
import type { NodeStatus } from "../../admin/status.ts";
import { groupBy } from "../../base/collections/group-by.ts";
import type { NodeId } from "../../base/ids.ts";

/** How long lost history events are reported. A permanent warning would hide later losses. */
const LOSS_WARNING_MS = 86_400_000;

type Report = Pick<NodeStatus, "node" | "history" | "sinkErrors">;

/** Returns one sentence for each reason why events are not being stored now. */
export function historyProblems(reports: readonly Report[]): string[] {
  const errors = reports.flatMap(({ node, sinkErrors = [] }) =>
    sinkErrors.map((one) => ({ ...one, node })),
  );
  const failures = new Set(reports.flatMap(({ history }) => history?.failure || []));
  return [
    ...[...failures].map((failure) => `history: ${failure}`),
    ...bySink(errors).map(
      ([sink, own]) =>
        `history sink ${sink} is failing on ${nodeList(own)}: ${own[0]?.error ?? ""}`,
    ),
  ];
}

export function historyWarnings(reports: readonly Report[]): string[] {
  const losses = reports.flatMap(({ history }) => history?.losses ?? []);
  const warnings = bySink(losses).flatMap(([sink, own]) => {
    const ageMs = Math.min(...own.map((loss) => loss.ageMs));
    if (ageMs > LOSS_WARNING_MS) return [];
    const counts = new Map<string, number>();
    for (const { source, events } of own)
      counts.set(source, Math.max(events, counts.get(source) ?? 0));
    const total = [...counts.values()].reduce((sum, events) => sum + events, 0);
    return `history sink ${sink} has a gap: events were lost ${Math.floor(ageMs / 60_000)} min ago (${total} counted since the sink was added)`;
  });
  const plain = reports.filter(({ history }) => history?.owners === "text");
  if (plain.length > 0 && plain.length < reports.filter(({ history }) => history?.owners).length) {
    warnings.push(
      `history stores owners as text on ${nodeList(plain)}; give all nodes the same release and --history-owners`,
    );
  }
  return warnings;
}

function bySink<Item extends { readonly sink: string }>(
  items: readonly Item[],
): [string, Item[]][] {
  return [...groupBy(items, ({ sink }) => sink)];
}

function nodeList(items: readonly { readonly node: NodeId }[]): string {
  const ids = items.map(({ node }) => node).sort((a, b) => a - b);
  return `${ids.length === 1 ? "node" : "nodes"} ${ids.join(", ")}`;
}
