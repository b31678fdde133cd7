/** `paxlock agent --ready`: waits until a running agent serves requests. */
import { connect, type NetConnectOpts } from "node:net";
import { IDENTITY, type IdentityReply } from "../../admin/replies.ts";
import { formatEndpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { Millis } from "../../base/ids.ts";
import { fromBytes, quote, toBytes } from "../../config/values.ts";
import { isErrorReply, parseReply, type ClientReply } from "../../resp/reply-parser.ts";
import { PENDING, repeat, type Pending } from "../connection/retry.ts";
import { reachable, targetOf } from "../connection/target.ts";
import { CommandFailed } from "../output/complain.ts";
import { loadProcessConfiguration, type SplitOptions } from "../own-options.ts";
import { clusterProblem, configuredIdentity } from "./cluster-check.ts";
import { entranceOf } from "./entrance.ts";

const RETRY_MS: Millis = 50;

const NOT_RUNNING = "it is not running";
const SILENT = "it is still starting, or has found no ready node; its log says why";

/** Rejects with `CommandFailed` and the last problem once `waitMs` have passed. */
export async function awaitAgent(
  options: SplitOptions,
  waitMs: Millis,
  configuration = loadProcessConfiguration(options.serve),
): Promise<void> {
  const entrance = entranceOf(options, configuration);
  const target = targetOf(options, configuration);
  const { user, userMayBePassword } = target;
  const identity = configuredIdentity(options, configuration);
  const listed = options.own.has("address") || configuration.client.address !== "" ? target : null;
  const expected = userMayBePassword ? "default" : (user ?? null);
  const address =
    "path" in entrance
      ? { path: entrance.path }
      : { host: reachable(entrance.hosts[0] ?? ""), port: entrance.port };
  const name = address.path ?? formatEndpoint(address);
  const signal = AbortSignal.timeout(waitMs);
  let problem = SILENT;
  const onConnect = (): void => {
    if (problem === NOT_RUNNING) problem = SILENT;
  };
  const step = async (): Promise<Pending | null> => {
    try {
      const found = await probe(
        expected,
        async (command) => ask(address, command, signal, onConnect),
        async (used) => clusterProblem(used, identity, listed),
      );
      if (found === null) return null;
      if (found !== "") problem = found;
    } catch (thrown) {
      const { code = "" } = thrown as NodeJS.ErrnoException;
      if (["ECONNREFUSED", "ENOENT"].includes(code)) problem = NOT_RUNNING;
      else if (!signal.aborted) problem = errorMessage(thrown as Error);
    }
    if (signal.aborted) throw new CommandFailed(`the agent at ${name} is not ready: ${problem}`);
    return PENDING;
  };
  await repeat(step, { pauseMs: RETRY_MS });
}

/**
 * Returns null if the agent is ready, logs in as `user` and passes `checkCluster`. Otherwise returns the problem, which
 * is empty without a reply.
 */
async function probe(
  user: string | null,
  send: (command: string) => Promise<ClientReply>,
  checkCluster: (used: IdentityReply) => Promise<string | null>,
): Promise<string | null> {
  // PAXOS.HEALTH needs no login, but the agent's own login precedes it.
  const health = lineOf(await send("PAXOS.HEALTH"));
  if (health.startsWith("-ERR unknown command"))
    return "another server, such as Redis, has its address";
  if (!health.startsWith("+OK")) return health.slice(1);
  const reply = await send("PAXOS.IDENTITY");
  const used = IDENTITY.decode(reply);
  if (used === undefined) return lineOf(reply).slice(1);
  const problem = await checkCluster(used);
  if (problem !== null || user === null || used.user === toBytes(user)) return problem;
  const found =
    used.user === "" ? "no login" : `the user ${quote(fromBytes(used.user) ?? used.user)}`;
  return `another agent or a node has its address, with ${found} instead of ${quote(user)}`;
}

/** Returns a text after `+`, an error after `-`, and an empty string for any other reply. */
function lineOf(reply: ClientReply): string {
  if (typeof reply === "string") return `+${reply}`;
  return isErrorReply(reply) ? `-${reply.text}` : "";
}

/** Returns null if the connection closes first. */
async function ask(
  address: NetConnectOpts,
  command: string,
  signal: AbortSignal,
  onConnect: () => void,
): Promise<ClientReply> {
  signal.throwIfAborted();
  // The socket's own `signal` option would leave a listener behind.
  const socket = connect(address, onConnect).setEncoding("latin1");
  const abort = (): void => void socket.destroy();
  signal.addEventListener("abort", abort);
  try {
    socket.write(`${command}\r\n`);
    let received = "";
    for await (const text of socket) {
      received += String(text);
      const parsed = parseReply(received);
      if (parsed === "malformed") throw new Error("another server has its address");
      if (parsed !== null) return parsed.reply;
    }
    return null;
  } finally {
    signal.removeEventListener("abort", abort);
  }
}
