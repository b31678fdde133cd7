/** Defines `paxlock log`. */
import type { Command } from "./definition.ts";

export const LOG_DUMP_COMMAND = {
  name: "log dump",
  summary: "Prints the log of a stopped node: paxlock log dump --dir ./paxlock-data.",
  isAdvanced: true,
  does: "prints the log of a stopped node.",
  usage: "paxlock log dump --dir directory [--group number] [--from index] [--json]",
  paragraphs: [
    "For each group, prints the promised ballot, the log index of the latest checkpoint, and every later log record with its index, ballot, timestamps and operations. An index can appear again with a higher ballot, in which case the last record is the valid one. The command changes nothing. It cannot read a directory that a node has open, so stop the node first.",
    "Exit codes: 0 success; 1 the directory is in use, damaged or not a Paxlock data directory; 2 invalid option.",
  ],
  rejectsServeOptions: true,
  options: [
    {
      name: "dir",
      placeholder: "directory",
      meaning: "Data directory of the node.",
      default: "./paxlock-data",
    },
    {
      name: "group",
      placeholder: "number",
      meaning: "Prints only this group.",
      default: "all groups",
    },
    {
      name: "from",
      placeholder: "index",
      meaning: "First log index to print.",
      default: "1",
    },
    { name: "json", meaning: "Prints one JSON object per line." },
  ],
} as const satisfies Command;
