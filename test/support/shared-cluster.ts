/** A cluster that the tests of one suite use in turn, because a start costs more CPU time than most tests. */
import { withPaxlockCluster, type ClusterOptions, type PaxlockCluster } from "./paxlock-cluster.ts";
import { afterSuite } from "./suite.ts";

/** Returns a function that starts the cluster on its first call. The cluster stops at the end of that suite. */
export function shareCluster(options: ClusterOptions): () => Promise<PaxlockCluster> {
  let started: Promise<PaxlockCluster> | null = null;
  return () =>
    (started ??= new Promise((resolve, reject) => {
      const done = withPaxlockCluster(options, (cluster) => {
        resolve(cluster);
        return new Promise<void>((stop) => afterSuite(() => (stop(), done)));
      });
      done.catch(reject);
    }));
}
