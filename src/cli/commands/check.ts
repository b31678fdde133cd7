/** Defines `paxlock check`. */
import type { Command } from "./definition.ts";

export const CHECK_COMMAND = {
  name: "check",
  summary: "Checks a node's configuration without starting the node.",
  needsPosix: true,
  does: "checks a node's configuration without starting the node.",
  usage: "paxlock check [--config file] [--serve-option value]...",
  paragraphs: [
    "Checks the options, the password file and the TLS files, that the peer certificate names this node's host, and that the node may use its data directory. The command opens no port and contacts no peer, so it also works while the node runs.",
    "Exit codes: 0 the configuration is valid; 1 the node cannot use its data directory; 2 invalid option or file; 78 the node must not serve with its data directory.",
  ],
  options: [],
} as const satisfies Command;
