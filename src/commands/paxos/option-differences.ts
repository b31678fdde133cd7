/** Finds the options that should be equal on all nodes, but differ. */
import type { NodeStatus } from "../../admin/status.ts";
import { groupBy } from "../../base/collections/group-by.ts";

/** Returns one sentence for each such option. */
export function optionWarnings(
  statuses: readonly Pick<NodeStatus, "node" | "options">[],
): string[] {
  const reported = statuses
    .toSorted((one, other) => one.node - other.node)
    .flatMap(({ node, options = [] }) => options.map((option) => ({ node, ...option })));
  return [...groupBy(reported, ({ name }) => name)].flatMap(([name, reports]) => {
    const values = [...groupBy(reports, ({ value }) => value)].map(
      ([value, own]) =>
        `${value} on ${own.length === 1 ? "node" : "nodes"} ${own.map(({ node }) => node).join(", ")}`,
    );
    if (values.length === 1) return [];
    return `--${name} is ${values.join(" and ")}; use the same value on all nodes`;
  });
}
