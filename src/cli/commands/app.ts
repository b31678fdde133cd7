/** Defines `paxlock app`. */
import { RELAY_OPTIONS } from "./agent.ts";
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, GENERATED_DIR_OPTION, WHERE } from "./shared-options.ts";

export const APP_AGENT_PORT = 6379;

/** The first of the ports that are suggested for agents. Unlike the default, Redis does not use it. */
export const SUGGESTED_AGENT_PORT = 6300;

/**
 * The limits of a new application. They bound its memory. There is no `LEASE`, because several libraries need keys
 * without an expiry, and no `RATE`, because tenants get fair shares without one.
 */
export const APP_LIMITS = "LOCKS 100000 WAITERS 10000 BYTES 67108864";

export const APP_COMMAND = {
  name: "app",
  summary: "Creates an application's tenant, user and agent: paxlock app create billing.",
  needsPosix: true,
  does: "creates an application's tenant and user, and the files of its agent.",
  usage: "paxlock app create NAME [--agent-port port] [--tenant name] [--relay URL]",
  paragraphs: [
    `The user is called NAME, and so is the tenant unless you give --tenant. A new tenant gets the limits ${APP_LIMITS}, which TENANT SET changes. The user may not run FLUSHDB or FLUSHALL. The directory app-NAME has the password, the application's URL with that login, the agent's configuration and systemd units, and an install script. The agent uses the addresses and the CA that this command uses.`,
    "If the directory exists, it stays unchanged and a missing user gets its password, so you can repeat the command. An existing user is never changed.",
    "Give --relay if the application's locks are still in Redis. The relay options are written to the agent's configuration, and their files are copied to the directory.",
    WHERE,
    "Exit codes: 0 success; 1 the user exists with another password or tenant, the directory exists without the relay, a file cannot be written, or the server returned an error; 2 invalid option; 69 no node replied or had a majority; 130 interrupted.",
  ],
  operands: ["ACTION", "NAME"],
  hasOptionalOperands: true,
  options: [
    GENERATED_DIR_OPTION,
    {
      name: "agent-port",
      placeholder: "port",
      meaning: "Port on which the agent listens. Give each application its own, from 6300 up.",
      default: String(APP_AGENT_PORT),
    },
    {
      name: "tenant",
      placeholder: "name",
      meaning:
        "Tenant of the application. Applications that take the same locks exclude each other only in the same tenant.",
      default: "the tenant in an existing directory, otherwise NAME",
    },
    ...RELAY_OPTIONS,
    ...NODE_OPTIONS,
  ],
} as const satisfies Command;
