/** `paxlock agent --ready`: waits until a running agent serves requests. */
import { connect, type NetConnectOpts } from "node:net";
import { formatEndpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { Millis } from "../../base/ids.ts";
import { quote } from "../../config/values.ts";
import { PENDING, repeat, type Pending } from "../connection/retry.ts";
import { reachable, targetOf } from "../connection/target.ts";
import { CommandFailed } from "../output/complain.ts";
import { loadProcessConfiguration, type SplitOptions } from "../own-options.ts";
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
  const { user, userMayBePassword } = targetOf(options, configuration);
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
      const found = await probe(expected, (command) => ask(address, command, signal, onConnect));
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

/** Returns null if the agent is ready and logs in as `user`. Otherwise returns the problem, which is empty without a reply. */
async function probe(
  user: string | null,
  send: (command: string) => Promise<string>,
): Promise<string | null> {
  // PAXOS.HEALTH needs no login, but the agent's own login precedes it.
  const health = await send("PAXOS.HEALTH");
  if (health.startsWith("-ERR unknown command"))
    return "another server, such as Redis, has its address";
  // Before 0.11.0, a tenant may not send this command. The agent relays only to a node that serves clients.
  if (!/^(\+OK|-NOPERM)/.test(health)) return health.slice(1);
  if (user === null) return null;
  const name = await send("ACL WHOAMI");
  // A user with few permissions cannot be identified.
  if (name === `$${user}` || name.startsWith("-NOPERM")) return null;
  if (!/^(\$|-NOAUTH)/.test(name)) return name.slice(1);
  const found = name.startsWith("$") ? `the user ${quote(name.slice(1))}` : "no login";
  return `another agent or a node has its address, with ${found} instead of ${quote(user)}`;
}

/** Returns the type character and the text of a one-line reply, or an empty string if the connection closes first. */
async function ask(
  address: NetConnectOpts,
  command: string,
  signal: AbortSignal,
  onConnect: () => void,
): Promise<string> {
  signal.throwIfAborted();
  // The socket's own `signal` option would leave a listener behind.
  const socket = connect(address, onConnect).setEncoding("utf8");
  const abort = (): void => void socket.destroy();
  signal.addEventListener("abort", abort);
  try {
    socket.write(`${command}\r\n`);
    let received = "";
    for await (const text of socket) {
      received += String(text);
      const [line = "", rest] = received.replace(/^\$\d+\r\n/, "$").split("\r\n");
      if (rest !== undefined) return line;
    }
    return "";
  } finally {
    signal.removeEventListener("abort", abort);
  }
}
