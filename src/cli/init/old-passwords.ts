/** Keeps `paxlock password --drop-old` from cutting off an agent or its application, which still has an old password. */
import { setTimeout as sleep } from "node:timers/promises";
import { readStatus } from "../../admin/status.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { Fleet } from "../../commands/paxos/fleet.ts";
import { fleetOf, passwordUse } from "../../commands/paxos/fleet.ts";
import { CommandFailed } from "../output/complain.ts";
import { passwordRule } from "./client-files.ts";
import { passwordRules, type Request } from "./users.ts";

/** An agent needs up to a second to notice a new file, and another one to report it. */
const ATTEMPTS = 9;
const PAUSE_MS: Millis = 500;

/** Rejects with `CommandFailed` if an agent of the user has another password than `kept`. Otherwise returns warnings. */
export async function checkAgents(
  request: Request,
  user: string,
  kept: string,
  advice = "first let the application or its agent log in with the new password there, or pass --force",
): Promise<readonly string[]> {
  const rules = (await passwordRules(request, user)) ?? [];
  if (rules.length <= 1) return [];
  const index = rules.indexOf(passwordRule(kept));
  for (let attempt = 1; ; attempt += 1) {
    const { obstacle, warnings } = passwordUse(await askAgents(request), user, index);
    if (obstacle === null) return warnings;
    if (attempt === ATTEMPTS) throw new CommandFailed(`${obstacle}; ${advice}`);
    await sleep(PAUSE_MS);
  }
}

async function askAgents(request: Request): Promise<Fleet> {
  const status = readStatus(await request("PAXOS.STATUS"));
  if (status === null)
    throw new CommandFailed("the agents could not be checked for an old password; pass --force");
  const replies = new Map<NodeId, unknown>();
  for (const { node } of status.nodes)
    replies.set(node, await request("PAXOS.STATUS", "AGENTS", String(node)).catch(() => null));
  return fleetOf(replies);
}
