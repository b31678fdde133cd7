/** Lets a task wait until its node's state is known to include everything acknowledged before the task began. */
import type { Ballot } from "../../base/ids.ts";
import { isError } from "../../base/reply.ts";
import type { Group } from "../../group/group.ts";
import { READ_VERSION } from "../../router/lock-version.ts";

export class LeadershipCheck {
  #read: { readonly ballot: Ballot; hasSucceeded: boolean } | null = null;

  /** True if this node leads the group, and has completed a linearizable read in its current term. Starts that read. */
  hasPassed(group: Group): boolean {
    if (group.hosted?.leads !== true) return false;
    const { ballot } = group.summary;
    if (this.#read?.ballot === ballot) return this.#read.hasSucceeded;
    const read = { ballot, hasSucceeded: false };
    this.#read = read;
    group.read(READ_VERSION, {
      resolve: (reply) => {
        if (!isError(reply)) read.hasSucceeded = true;
        else if (this.#read === read) this.#read = null;
      },
    });
    return read.hasSucceeded;
  }
}
