/** Symfony Lock, from the Debian packages `php-symfony-lock`, `php-symfony-cache` and `php-redis`. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { fencing } from "./fencing.ts";
import { language, type LibraryRun } from "./library.ts";

function program(name: string): LibraryRun["command"] {
  const file = fileURLToPath(new URL(`php/${name}.php`, import.meta.url));
  return ({ ports: [port] }) => ({ command: "php", args: [file, String(port)] });
}

function installedVersion(): string {
  const args = ["--show", "--showformat=${Version}", "php-symfony-lock"];
  const { output } = spawnSync("dpkg-query", args, { encoding: "utf8" });
  return /\d+\.\d+\.\d+/.exec(String(output))?.[0] ?? "";
}

const symfony = {
  library: "Symfony Lock",
  version: installedVersion(),
  mode: "one address",
} as const;

language({
  name: "PHP",
  needs: ["php"],
  runs: [
    {
      ...symfony,
      what: "a user's walk",
      command: program("walk"),
      passed: (output) => output.match(/^ok:/gm)?.length ?? 0,
    },
    fencing({ ...symfony, command: program("fencing") }),
  ],
});
