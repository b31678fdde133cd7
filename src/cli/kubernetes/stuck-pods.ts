/**
 * Replaces pods that cannot run with an earlier template. A rolling update waits for each new pod to become ready, which
 * needs a majority, so it never repairs an installation with a wrong image or too large a request.
 */
import { HTTP, unless, type Api, type StatefulSet } from "./api.ts";

/** Returns the names of the deleted pods. A running node is never stopped. The status must be up to date. */
export async function deleteStuckPods(
  api: Api,
  name: string,
  { spec, status }: StatefulSet,
): Promise<string[]> {
  const deleted: string[] = [];
  for (let ordinal = 1; ordinal <= spec.replicas; ordinal += 1) {
    const reference = { kind: "pods", name: `${name}-${ordinal}` } as const;
    const pod = await unless(HTTP.notFound, api("GET", reference));
    if (pod === null || pod.metadata.deletionTimestamp !== undefined) continue;
    const { labels, uid, resourceVersion } = pod.metadata;
    if (labels?.["controller-revision-hash"] === status?.updateRevision) continue;
    if (pod.status?.containerStatuses?.some(({ state }) => state?.running !== undefined)) continue;
    await api("DELETE", reference, { preconditions: { uid, resourceVersion } });
    deleted.push(reference.name);
  }
  return deleted;
}
