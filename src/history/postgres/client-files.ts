/** Reads libpq's service file and password file. Both are read for each connection, so a change needs no restart. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";

/** Debian's directory. libpq has its directory compiled in. */
const SYSTEM_DIRECTORY = "/etc/postgresql-common";

function linesOf(file: string): string[] {
  const lines = existsSync(file) ? readFileSync(file, "utf8").split(/\r?\n/) : [];
  return lines.filter((line) => !/^\s*(?:#|$)/.test(line));
}

/** Returns the parameters of a service. Throws if no file defines it. */
export function readService(
  name: string,
  home: string,
  env: NodeJS.ProcessEnv,
): Map<string, string> {
  const files = [
    env["PGSERVICEFILE"] ?? join(home, ".pg_service.conf"),
    join(env["PGSYSCONFDIR"] ?? SYSTEM_DIRECTORY, "pg_service.conf"),
  ];
  for (const file of files) {
    const lines = linesOf(file).map((line) => line.trim());
    const start = lines.indexOf(`[${name}]`);
    if (start < 0) continue;
    const parameters = new Map<string, string>();
    for (const line of lines.slice(start + 1)) {
      if (line.startsWith("[")) break;
      const [, keyword, value = ""] = /^(\w+)=(.*)$/.exec(line) ?? [];
      if (keyword === undefined) throw new Error(`${file} has a line that is not keyword=value`);
      if (!parameters.has(keyword)) parameters.set(keyword, value);
    }
    return parameters;
  }
  throw new Error(`the service is not defined in ${files.join(" or ")}`);
}

const FIELD = String.raw`((?:\\.|[^:\\])*)`;
const PASSWORD_LINE = new RegExp(`^${Array<string>(5).fill(FIELD).join(":")}`);

/** Returns the password of the first matching line. Throws if there is none. */
export function readPassword(
  file: string,
  login: readonly [host: string, port: string, database: string, user: string],
): string {
  if (existsSync(file) && (statSync(file).mode & 0o077) !== 0) {
    throw new Error(`other users can access the password file ${file}; set its mode to 0600`);
  }
  for (const line of linesOf(file)) {
    const fields = PASSWORD_LINE.exec(line)?.slice(1) ?? [];
    const texts = fields.map((field) => field.replace(/\\(.)/g, "$1"));
    if (login.every((text, at) => fields[at] === "*" || texts[at] === text)) return texts[4] ?? "";
  }
  throw new Error(`the server needs a password, and none is in the URL, PGPASSWORD or ${file}`);
}
