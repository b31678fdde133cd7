/** Parses the values of `--history`. They may contain passwords, so no error message repeats them. */
import { resolve } from "node:path";
import { unescape } from "node:querystring";
import { HISTORY_SINKS_MAX } from "../base/limits.ts";
import { parsePostgresUrl } from "./postgres-url.ts";

export interface HistoryTarget {
  readonly kind: "postgres" | "mongodb" | "file" | "stdout";
  /** Identifies the sink in the replicated log, in metrics and in messages. It contains no credentials. */
  readonly name: string;
  /** The connection URL with its credentials, or the absolute path of a file. */
  readonly location: string;
}

export const HISTORY_SYNTAX = `up to ${HISTORY_SINKS_MAX} of postgres://…, mongodb://…, file:PATH, stdout and embedded, separated by spaces`;

export const POSTGRES_SYNTAX = "one postgres://… URL";

/** An `@` anywhere but after the credentials means that a password was not percent-encoded. */
const MONGO_URL = /^mongodb(?:\+srv)?:\/\/(?:[^@/?#]*@)?([^@/?#]*)(\/[^@?#]*)?(?:\?[^@#]*)?$/i;

/** Finds credentials that a wrong separator, or too much percent-encoding, has moved into a sink's name. */
const CREDENTIALS = /(?:password|pwd)=|(?:^|\/\/)[^/]*:[^/]*@|:\/\/.*@/is;

/** Returns the target, or a problem that can follow "its value" in a message. */
export function parseHistoryTarget(text: string, directory: string): HistoryTarget | string {
  if (text === "stdout" || text === "-") return { kind: "stdout", name: "stdout", location: "" };
  if (/^embedded(?::[^\s&#@]+)?$/.test(text)) return embeddedTarget(text.slice("embedded:".length));
  if (/^(?:postgres|mongodb)[\w+]*:/i.test(text)) return parseDatabaseUrl(text);
  const isPath = /^[^:=@]*[./][^:=@]*$/.test(text);
  const path = isPath ? text : /^file:(?:\/\/)?(.+)$/i.exec(text)?.[1];
  if (path === undefined || /:\/\/.*(?:@|password=)/is.test(path))
    return `is not a history sink; give ${HISTORY_SYNTAX}`;
  const location = resolve(directory, path.replaceAll("%20", " "));
  return { kind: "file", name: `file:${asciiOnly(location)}`, location };
}

/**
 * Returns the sink for the embedded database. `paxlock local` supplies the percent-encoded socket directory, which is
 * not part of the sink's name.
 */
function embeddedTarget(socketDirectory: string): HistoryTarget {
  // PGlite cannot interrupt a statement. The empty parameters override the PG… variables, which are for other servers.
  const unset =
    "service=&hostaddr=&channel_binding=&require_auth=&target_session_attrs=&gssencmode=&requirepeer=";
  const url = `postgres://postgres@localhost:5432/postgres?sslmode=disable&statement_timeout=0&keepalives=0&${unset}&host=${socketDirectory}`;
  return { kind: "postgres", name: "embedded", location: socketDirectory === "" ? "" : url };
}

/** True for `--history embedded` as users write it, which only `paxlock local` can start. */
export function needsLauncher({ name, location }: HistoryTarget): boolean {
  return name === "embedded" && location === "";
}

function parseDatabaseUrl(location: string): HistoryTarget | string {
  const kind = /^postgres/i.test(location) ? "postgres" : "mongodb";
  const place = kind === "postgres" ? parsePostgresUrl(location)?.place : mongoPlace(location);
  if (place === undefined || CREDENTIALS.test(unescape(place))) {
    return "is not a valid database URL; write scheme://user:password@host:port/database, and percent-encode any of @ / ? # and spaces in the password";
  }
  return { kind, name: asciiOnly(`${kind}://${place}`), location };
}

function mongoPlace(url: string): string | undefined {
  const [, hosts, path = ""] = MONGO_URL.exec(url) ?? [];
  return hosts?.split(",").every(isHost) === true ? `${hosts.toLowerCase()}${path}` : undefined;
}

function isHost(text: string): boolean {
  return /^(?:\[[\da-f:.]+\]|[^:]*)(?::\d{1,5})?$/i.test(text);
}

function asciiOnly(text: string): string {
  return text.replace(/[^\x21-\x7e]+/g, (run) => encodeURIComponent(run));
}

/** Splits the option's value into its targets. Returns the problem if one is invalid. */
export function splitHistoryTargets(text: string): readonly string[] | string {
  const texts = text.split(/\s+/).filter((part) => part !== "");
  if (texts.length > HISTORY_SINKS_MAX) return `names more than ${HISTORY_SINKS_MAX} sinks`;
  const names = new Set<string>();
  for (const part of texts) {
    const target = parseHistoryTarget(part, "/");
    if (typeof target === "string") return target;
    if (names.has(target.name)) return `names ${target.name} twice`;
    names.add(target.name);
  }
  return texts;
}
