/** The parts of a replica that routing works with. */
import type { GroupId } from "../../base/ids.ts";
import type { Operation } from "../../machine/operation.ts";
import type { ReplySink } from "../batch.ts";
import type { GroupReplica } from "../group-replica.ts";

/** See the methods of `Replica`. */
export interface GroupPort {
  readonly groups: readonly GroupReplica[];
  write(group: GroupId, operation: Operation, sink: ReplySink): void;
  read(group: GroupId, operation: Operation, sink: ReplySink): void;
  readBehindWrites(group: GroupId, operation: Operation, sink: ReplySink): void;
  scriptBody(sha: string): string | null;
}

/** For a write whose answer tells nothing that the log does not. */
export const UNHEARD: ReplySink = { resolve: () => undefined };
