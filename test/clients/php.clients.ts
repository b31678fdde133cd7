/** Symfony Lock, from the Debian packages `php-symfony-lock` and `php-redis`. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { fencing } from "./fencing.ts";
import { language } from "./library.ts";

const program = fileURLToPath(new URL("php/fencing.php", import.meta.url));

function installedVersion(): string {
  const args = ["--show", "--showformat=${Version}", "php-symfony-lock"];
  const { output } = spawnSync("dpkg-query", args, { encoding: "utf8" });
  return /\d+\.\d+\.\d+/.exec(String(output))?.[0] ?? "";
}

language({
  name: "PHP",
  needs: ["php"],
  runs: [
    fencing({
      library: "Symfony Lock",
      version: installedVersion(),
      mode: "one address",
      command: ({ ports: [port] }) => ({ command: "php", args: [program, String(port)] }),
    }),
  ],
});
