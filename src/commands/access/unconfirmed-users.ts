/**
 * Restricts the clients of a restarted node until it has confirmed its copy of the users with a majority.
 *
 * While the node is catching up, nobody can log in. Without a majority that would lock administrators out, so the
 * stored users may then log in, but only to inspect and stop this node.
 */

export type UsersState = "confirmed" | "catching-up" | "no-majority";

const ALWAYS: ReadonlySet<string> = new Set(["ping", "quit", "paxos.health"]);

/** None of these commands reads keys or changes the cluster. */
const WITHOUT_MAJORITY: ReadonlySet<string> = new Set([
  ...["auth", "hello", "reset", "select", "echo", "time", "command", "command|docs", "acl|whoami"],
  ...["client|id", "client|info", "client|list", "client|setinfo", "client|setname"],
  ...["info", "role", "config|get", "paxos.status", "shutdown"],
]);

/** `command` is the name of a command definition, such as `config|get`. */
export function mayRun(state: UsersState, command: string): boolean {
  if (state === "confirmed" || ALWAYS.has(command)) return true;
  return state === "no-majority" && WITHOUT_MAJORITY.has(command);
}
