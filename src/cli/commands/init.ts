/** Defines `paxlock init`. */
import type { Command, CommandOption } from "./definition.ts";
import { GENERATED_DIR_OPTION } from "./shared-options.ts";

/** The default ports of a generated cluster, by option. */
export const INIT_PORTS = {
  "tls-port": 6379,
  "peer-port": 16379,
  "sentinel-port": 26379,
  "cluster-port": 7379,
  "https-port": 8443,
} as const;

function initPort(name: keyof typeof INIT_PORTS, users: string): CommandOption {
  const meaning = `Port of every node for ${users}.`;
  return { name, placeholder: "port", meaning, default: String(INIT_PORTS[name]) };
}

export const INIT_COMMAND = {
  name: "init",
  summary: "Writes the files of a secure cluster: paxlock init HOST HOST HOST.",
  needsPosix: true,
  does: "writes the files of a secure cluster, and keeps them up to date.",
  usage:
    "paxlock init HOST... [--option value]...\n" +
    "       paxlock init --add HOST | --replace ID [HOST] | --remove ID\n" +
    "       paxlock init --renew | --ca STEP | --restore [HOST]...",
  paragraphs: [
    "Writes one directory for each machine, with its configuration, certificate, systemd units and an install script, and the directories admin and prometheus. HOST is the IP address or name at which clients and other nodes reach a machine. The command contacts no machine, replaces no directory, and prints the next steps.",
    "The other forms work on the same directories. They rewrite only the certificates and the lists of members, and keep your other changes. The directories of former nodes move to retired.",
    "Exit codes: 0 success; 1 a directory exists, a file is missing or cannot be written, or a step of --ca is out of order; 2 invalid option.",
  ],
  rejectsServeOptions: true,
  operands: ["HOST"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    GENERATED_DIR_OPTION,
    { name: "add", meaning: "Writes the directory of a node that joins on HOST." },
    {
      name: "replace",
      placeholder: "id",
      meaning:
        "Writes the directory of a node that replaces this one, on the same host or on HOST.",
    },
    { name: "remove", placeholder: "id", meaning: "Removes this node from the files." },
    {
      name: "restore",
      meaning:
        "Writes the nodes of a new cluster that waits for paxlock restore, on the same hosts or the given ones. The CA and the passwords stay the same.",
    },
    { name: "renew", meaning: "Issues a new certificate to every node." },
    {
      name: "ca",
      placeholder: "add|switch|drop",
      meaning:
        "Replaces the CA in three steps: trusts a new CA, issues the certificates from it, and stops trusting the old one. Install the files after each step.",
    },
    {
      name: "extra-hosts",
      placeholder: "host,...",
      meaning:
        "Further addresses or names for every certificate, such as that of a load balancer. With --renew, it replaces the earlier list.",
      repeats: true,
    },
    {
      name: "cluster-id",
      placeholder: "name",
      meaning: "Name of the new cluster.",
      default: "paxlock and a random suffix",
    },
    initPort("tls-port", "clients and agents"),
    initPort("peer-port", "the other nodes"),
    initPort("sentinel-port", "Sentinel clients"),
    initPort("cluster-port", "Cluster clients"),
    initPort("https-port", "the dashboard, the metrics and the HTTP API"),
  ],
} as const satisfies Command;
