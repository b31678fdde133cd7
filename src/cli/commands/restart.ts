/** Defines `paxlock restart`. */
import type { Command } from "./definition.ts";

export const RESTART_DEFAULTS = {
  unit: "paxlock",
  config: "/etc/paxlock/node.conf",
  timeoutMs: 600_000,
} as const;

export const RESTART_COMMAND = {
  name: "restart",
  summary: "Restarts this machine's node under systemd, once the cluster can spare it.",
  needsPosix: true,
  does: "restarts this machine's node, once the cluster can spare it.",
  usage: "paxlock restart [--unit name] [--config file] [--timeout time]",
  paragraphs: [
    "Checks the configuration, waits as paxlock status --before-stop does, restarts the systemd unit, and waits until the node has caught up in all of its groups. A node that is not running is started at once. Run the command as root. If the unit passes other options to paxlock serve, pass them to this command too.",
    "Exit codes: 0 the node has caught up; 1 systemctl failed, or the node exited; 2 invalid option, file or unit; 69 the running node cannot be reached; 78 the node must not serve with its data directory; 124 the node did not catch up in time.",
  ],
  options: [
    {
      name: "unit",
      placeholder: "name",
      meaning: "The node's systemd unit.",
      default: RESTART_DEFAULTS.unit,
    },
    {
      name: "config",
      placeholder: "file",
      meaning: "The node's configuration file. PAXLOCK_CONFIG is not used.",
      default: RESTART_DEFAULTS.config,
    },
    {
      name: "timeout",
      placeholder: "time",
      meaning: "How long to wait for the restarted node to catch up.",
      default: `${RESTART_DEFAULTS.timeoutMs / 60_000}m`,
    },
  ],
} as const satisfies Command;
