/** Defines `paxlock password`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, GENERATED_DIR_OPTION, WHERE } from "./shared-options.ts";

export const PASSWORD_COMMAND = {
  name: "password",
  summary: "Changes the password of the administrator, of prometheus or of an application.",
  needsPosix: true,
  does: "changes a password that paxlock init or paxlock app has generated.",
  usage: "paxlock password USER [--drop-old [--force]] [--dir directory]",
  paragraphs: [
    "USER is default for the administrator, prometheus, or an application's name. The command adds a new password to the user, and writes it to the generated directories. Install those again, or give the application its new URL, and then repeat the command with --drop-old. Until then, both passwords work. --drop-old fails while a connected agent or its application still uses an old password.",
    WHERE,
    "Exit codes: 0 success; 1 the user or its directory does not exist, their passwords differ, an agent has an old password, or the server returned an error; 2 invalid option; 69 no node replied or had a majority; 130 interrupted.",
  ],
  operands: ["USER"],
  options: [
    GENERATED_DIR_OPTION,
    {
      name: "drop-old",
      meaning: "Removes all passwords of the user but the one in its directory.",
    },
    {
      name: "force",
      meaning: "With --drop-old: continues although a connected agent still has an old password.",
    },
    ...NODE_OPTIONS,
  ],
} as const satisfies Command;
