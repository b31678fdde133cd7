/** Everything that a task of the control plane can wait for. The runner is in `base`, because a restore uses it too. */
import type { Reply } from "../base/reply.ts";
import type { Task } from "../base/scheduling/task.ts";
import { wait } from "../base/scheduling/task.ts";
import type { Group } from "../group/group.ts";
import type { RequestContext } from "../group/request.ts";
import type { Operation } from "../machine/operation.ts";

export type { RunningTask, Task } from "../base/scheduling/task.ts";
export { all, nextTick, run, sleep, until, wait } from "../base/scheduling/task.ts";

export function write(group: Group, operation: Operation, context?: RequestContext): Task<Reply> {
  return wait((resolve) => group.write(operation, { context, resolve }));
}

export function read(group: Group, operation: Operation): Task<Reply> {
  return wait((resolve) => group.read(operation, { resolve }));
}
