/** Defines `paxlock agent`. */
import type { Command, CommandOption } from "./definition.ts";
import { USER_OPTION } from "./shared-options.ts";

/** How long `paxlock agent --ready` waits. */
export const AGENT_READY_WAIT_MS = { default: 3_000, max: 3_600_000 } as const;

/** How long a stopping agent waits for outstanding replies. It covers a failover. */
export const AGENT_STOP_MS = 10_000;

/** `paxlock app create` writes these options to the agent's configuration. */
export const RELAY_OPTIONS = [
  {
    name: "relay",
    placeholder: "URL",
    meaning:
      "The Redis master to which the agent relays requests until paxlock migrate has moved the locks: redis[s]://host[:port][/database], without a login. The relay options are also directives of the agent's --config file.",
    repeats: true,
  },
  {
    name: "relay-ca-cert-file",
    placeholder: "path",
    meaning: "CA certificates that verify that Redis server.",
    default: "the system's",
  },
  {
    name: "relay-cert-file",
    placeholder: "path",
    meaning: "Client certificate for that Redis server.",
  },
  { name: "relay-key-file", placeholder: "path", meaning: "Private key of that certificate." },
] as const satisfies readonly CommandOption[];

export const AGENT_COMMAND = {
  name: "agent",
  summary: "Keeps an application's connections open when a node fails.",
  does: "keeps an application's connections open when a node fails.",
  usage:
    "paxlock agent --address host:port,... [--port port] [--config file]\n" +
    "       paxlock agent --ready [--wait time] [--port port] [--config file]",
  paragraphs: [
    "Run the agent on the application's machine or in its pod. The application connects to redis://localhost:6379, or to the --port that you choose. When a node fails, the agent switches to another node, and no request runs twice. The agent may start before the cluster.",
    "With --user or a password, the agent logs in for the application. Otherwise, the application logs in itself. The addresses, the password and the certificates are read again when their files change, and on SIGHUP.",
    `SIGTERM and SIGINT stop the agent after it has delivered the outstanding replies, or after ${AGENT_STOP_MS / 1000} seconds. A second signal stops it immediately.`,
    "Exit codes: 0 graceful stop, or the agent is ready; 1 the port cannot be opened, or the agent is not ready; 2 invalid option or file.",
  ],
  options: [
    {
      name: "address",
      placeholder: "host:port",
      meaning:
        "Client ports of the nodes, separated by commas. A rediss:// URL uses TLS, with --tls-ca-cert-file and, for a client certificate, --tls-cert-file and --tls-key-file.",
      default: "address in the --config file",
      repeats: true,
    },
    {
      name: "cluster-identity",
      placeholder: "digits",
      meaning:
        "Uses only the cluster with this identity, which PAXOS.IDENTITY returns, and its successors after a restore or split.",
      default:
        "cluster-identity in the --config file, or else the cluster of the earlier run, or else that of most addresses",
    },
    {
      name: "follow-nodes",
      meaning:
        "Also uses the nodes that the cluster announces. Needs TLS. Leave it off behind NAT or a tunnel. In the --config file, write: follow-nodes yes",
    },
    {
      name: "nodes-file",
      placeholder: "path",
      meaning:
        "Where the agent keeps its cluster's identity, and the followed nodes, across a restart.",
      default:
        "known-nodes.json in $STATE_DIRECTORY, or else beside the --config file; unless that is agent.conf, its name is prepended",
    },
    { ...USER_OPTION, default: "none, or the default user if a password is given" },
    {
      name: "application",
      placeholder: "user",
      meaning: "A client that sends this user's password without a user name logs in as this user.",
      default: "application in the --config file, or else --user",
    },
    {
      name: "unixsocket",
      placeholder: "path",
      meaning: "Listens on this Unix socket instead of a port. The umask sets its permissions.",
      default: "unixsocket in the --config file",
    },
    {
      name: "allow-remote",
      meaning:
        "Allows a --bind address other than loopback. Anyone who can reach it uses the agent's login, without TLS. In the --config file, write allow-remote yes.",
    },
    {
      name: "metrics-address",
      placeholder: "host:port",
      meaning:
        "Serves /metrics, /livez and /readyz over HTTP, without a login. An empty host means all interfaces.",
      default: "metrics-address in the --config file, or off",
    },
    ...RELAY_OPTIONS,
    {
      name: "ready",
      meaning:
        "Starts no agent. Waits until the agent with the same port or socket serves requests as the configured user in the configured cluster, and exits with 1 if it does not.",
    },
    {
      name: "check-install",
      placeholder: "directory",
      meaning:
        "Starts no agent. For install.sh: checks the --config file, and that neither a program nor an agent installed next to this directory has its port. Prints the addresses for the socket unit.",
    },
    {
      name: "wait",
      placeholder: "time",
      meaning: "How long --ready waits.",
      default: `${AGENT_READY_WAIT_MS.default / 1000}s`,
    },
  ],
} as const satisfies Command;
