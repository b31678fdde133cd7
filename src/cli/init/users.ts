/** Reads and changes a cluster's users, for the commands that keep their passwords in generated directories. */
import { IDENTITY, type IdentityReply } from "../../admin/replies.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { withCluster } from "../connection/cluster-client.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { follow } from "../connection/retry.ts";
import { CommandFailed } from "../output/complain.ts";
import { passwordRule } from "./client-files.ts";
import type { Directory } from "./directory.ts";

const RETRY_PAUSE_MS = 250;

/** Sends a command, and rejects if it fails. */
export type Request = (...words: readonly string[]) => Promise<ClientReply>;

/** Runs `use`, which must be idempotent, and repeats it while the cluster is starting or has no leader. */
export function withRequests(
  address: NodeAddress,
  use: (request: Request) => Promise<void>,
): Promise<void> {
  const schedule = { pauseMs: RETRY_PAUSE_MS, hint: "run the command again" };
  return withCluster(address, async (cluster) => {
    const steps = async (): Promise<void> => use(async (...words) => cluster.request(...words));
    return follow(steps, schedule);
  });
}

/** Returns whether the user accepts the password, or null if there is no such user. */
export async function acceptsPassword(
  request: Request,
  user: string,
  password: string,
): Promise<boolean | null> {
  return (await passwordRules(request, user))?.includes(passwordRule(password)) ?? null;
}

/** Returns the user's passwords as `#hash` rules, or null if there is no such user. */
export async function passwordRules(request: Request, user: string): Promise<string[] | null> {
  const hashes = await userField(request, user, "passwords");
  return Array.isArray(hashes) ? hashes.map((hash) => `#${String(hash)}`) : null;
}

/** Returns a field of ACL GETUSER, or null if there is no such user or field. */
export async function userField(request: Request, user: string, field: string): Promise<unknown> {
  const reply = await request("ACL", "GETUSER", user);
  return Array.isArray(reply) && reply.includes(field) ? reply[reply.indexOf(field) + 1] : null;
}

export async function identityOf(request: Request): Promise<IdentityReply> {
  const cluster = IDENTITY.decode(await request("PAXOS.IDENTITY"));
  if (cluster === undefined) throw new CommandFailed("cannot parse the reply to PAXOS.IDENTITY");
  return cluster;
}

export function readPassword(directory: Directory, name: string): string {
  return directory.read(`${name}/password`).replace(/\n$/, "");
}
