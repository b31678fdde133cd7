/** Provides the build of an earlier commit, for benchmarks that compare with one. */
import { fileURLToPath } from "node:url";
import { commitId } from "../test/support/checkout.ts";
import { releasedBuild } from "../test/upgrade/released-build.ts";

export interface EarlierBuild {
  /** The abbreviated commit ID. */
  readonly name: string;
  readonly root: URL;
}

/** Builds the revision that follows a benchmark's name on the command line. */
export async function earlierBuild(revision: string): Promise<EarlierBuild> {
  const commit = commitId(fileURLToPath(new URL("../", import.meta.url)), revision);
  if (commit === null) throw new Error(`"${revision}" is neither a benchmark nor a commit`);
  return { name: commit.slice(0, 8), root: await releasedBuild(commit) };
}
