/** Finds applications that share the cluster without a tenant, so that no limit applies to them. */
import { shown } from "../locks/locks-text.ts";
import { NodeUnreachable, type NodeClient } from "../connection/node-client.ts";

const NAMED_MAX = 3;

const WRITABLE_KEYS = /^(~|%R?WR?~)/;
const WRITING_COMMANDS =
  /^\+(@(all|write|fast|slow|string|hash|list|set|sortedset|scripting|lock)$|set|eval|lock\.acquire)/;

/** Returns no hint if the user may not run ACL LIST, or the node does not reply. */
export async function askUserHints(client: NodeClient): Promise<string[]> {
  try {
    const reply = await client.call("ACL", "LIST");
    return Array.isArray(reply) ? userHints(reply.map(String)) : [];
  } catch (thrown) {
    if (thrown instanceof NodeUnreachable) return [];
    throw thrown;
  }
}

/** `lines` is the reply to ACL LIST. */
export function userHints(lines: readonly string[]): string[] {
  const applications = lines.flatMap((line) => {
    const [, name = "", ...rules] = line.split(" ");
    const has = (pattern: RegExp): boolean => rules.some((rule) => pattern.test(rule));
    const hasTenant = has(/^tenant=/);
    const isAdministrator = has(/^~\*$/) && has(/^\+@all$/) && !has(/^-@(admin|dangerous)$/);
    const writes = has(/^on$/) && has(WRITABLE_KEYS) && has(WRITING_COMMANDS);
    return writes && (hasTenant || !isAdministrator) ? [{ name, hasTenant }] : [];
  });
  const names = applications.filter(({ hasTenant }) => !hasTenant).map(({ name }) => shown(name));
  if (applications.length < 2 || names.length === 0) return [];
  const more = names.length > NAMED_MAX ? ` and ${names.length - NAMED_MAX} more` : "";
  const subject =
    names.length === 1
      ? `user ${names[0]} has`
      : `users ${names.slice(0, NAMED_MAX).join(", ")}${more} have`;
  return [
    `${subject} no tenant, and can fill the memory that other applications need; paxlock app create sets up a user with limits`,
  ];
}
