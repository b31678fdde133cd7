/** Notices that an agent's configuration leads to another cluster than its own. That only ever causes reports. */
import { describeCluster, OTHER_CLUSTER_FILES } from "../base/identity/cluster-identity.ts";
import type { AddressList } from "./address-list.ts";
import type { ClusterChoice } from "./cluster-choice.ts";
import type { Conflict } from "./ports.ts";
import type { Target } from "./target.ts";

export function conflictOf(
  choice: ClusterChoice,
  { identity, isConfirmed, isIdentityConfirmed }: AddressList,
  targets: readonly Target[],
): Conflict | null {
  const hasChanged = !isConfirmed || !isIdentityConfirmed;
  if (choice.own === null || (!hasChanged && targets.some(({ isOwn }) => isOwn))) return null;
  const configured = targets.filter(({ isConfigured }) => isConfigured);
  const others = configured.flatMap(({ lastAnswer }) =>
    lastAnswer === null || choice.mayBeOwn(lastAnswer.cluster) ? [] : lastAnswer.cluster,
  );
  const other = isIdentityConfirmed ? others.at(0) : { name: "", identity };
  if (other === undefined) return null;
  const [theirs, ours] = [describeCluster(other), describeCluster(choice.own)];
  if (hasChanged) {
    const problem = `${OTHER_CLUSTER_FILES}, ${theirs}, but it uses ${ours} until it is restarted`;
    return { cause: "files", problem };
  }
  if (2 * others.length <= configured.length) return null;
  const problem = `the agent's addresses lead to another cluster, ${theirs}, but it belongs to ${ours}`;
  return { cause: "addresses", problem };
}
