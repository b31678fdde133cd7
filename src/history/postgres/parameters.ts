/**
 * Finds the connection parameters where libpq finds them: in the URL, the service file and the environment, in that
 * order. No message repeats a value, because a malformed URL can put a password into any of them.
 */
import { homedir } from "node:os";
import { closest } from "../../config/closest.ts";
import { parsePostgresUrl } from "../../config/postgres-url.ts";
import { readService } from "./client-files.ts";

const NUMBER = /^-?\d{1,9}$/;
const TLS_VERSIONS = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"];
const WISHES = ["disable", "prefer", "require"];
const METHOD = "(?:password|md5|gss|sspi|scram-sha-256|oauth|none)";

interface Keyword {
  readonly variable?: string;
  readonly values?: readonly string[] | RegExp;
}

const KEYWORDS = {
  host: { variable: "PGHOST" },
  hostaddr: { variable: "PGHOSTADDR", values: /^[\da-f:.,]+$/i },
  port: { variable: "PGPORT", values: /^[\d,]+$/ },
  dbname: { variable: "PGDATABASE" },
  user: { variable: "PGUSER" },
  password: { variable: "PGPASSWORD" },
  passfile: { variable: "PGPASSFILE" },
  service: { variable: "PGSERVICE" },
  options: { variable: "PGOPTIONS" },
  application_name: { variable: "PGAPPNAME" },
  fallback_application_name: {},
  connect_timeout: { variable: "PGCONNECT_TIMEOUT", values: NUMBER },
  keepalives: { values: NUMBER },
  keepalives_idle: { values: NUMBER },
  target_session_attrs: {
    variable: "PGTARGETSESSIONATTRS",
    values: ["any", "read-write", "read-only", "primary", "standby", "prefer-standby"],
  },
  load_balance_hosts: { variable: "PGLOADBALANCEHOSTS", values: ["disable", "random"] },
  channel_binding: { variable: "PGCHANNELBINDING", values: WISHES },
  require_auth: {
    variable: "PGREQUIREAUTH",
    values: new RegExp(`^(!?)${METHOD}(?:,\\1${METHOD})*$`),
  },
  gssencmode: { variable: "PGGSSENCMODE", values: WISHES },
  requirepeer: { variable: "PGREQUIREPEER" },
  sslmode: { variable: "PGSSLMODE" },
  requiressl: { variable: "PGREQUIRESSL" },
  sslnegotiation: { variable: "PGSSLNEGOTIATION", values: ["postgres", "direct"] },
  sslrootcert: { variable: "PGSSLROOTCERT" },
  sslcert: { variable: "PGSSLCERT" },
  sslkey: { variable: "PGSSLKEY" },
  sslpassword: {},
  sslcertmode: { variable: "PGSSLCERTMODE", values: ["disable", "allow"] },
  sslcrl: { variable: "PGSSLCRL" },
  sslcrldir: { variable: "PGSSLCRLDIR" },
  sslsni: { variable: "PGSSLSNI" },
  ssl_min_protocol_version: { variable: "PGSSLMINPROTOCOLVERSION", values: TLS_VERSIONS },
  ssl_max_protocol_version: { variable: "PGSSLMAXPROTOCOLVERSION", values: TLS_VERSIONS },
  // The remaining keywords are those of the `pg` package.
  ssl: {},
  uselibpqcompat: {},
  statement_timeout: { values: /^\d{1,9}$/ },
  query_timeout: { values: /^\d{1,9}$/ },
  lock_timeout: { values: /^\d{1,9}$/ },
} satisfies Record<string, Keyword>;

/** An empty value is left out. */
export type ConnectionParameters = { readonly [Name in keyof typeof KEYWORDS]?: string } & {
  readonly home: string;
  /** One message for each parameter that has no effect. */
  readonly ignored: readonly string[];
};

/** Throws if a parameter is invalid, or demands a protection that Paxlock cannot provide. */
export function resolveParameters(url: string, env = process.env): ConnectionParameters {
  const typed = parsePostgresUrl(url)?.parameters;
  if (typed === undefined) throw new Error("the PostgreSQL URL is malformed");
  const home = env["HOME"] ?? homeOfAccount();
  const service = typed.get("service") ?? env["PGSERVICE"] ?? "";
  const given = new Map([...(service === "" ? [] : readService(service, home, env)), ...typed]);
  const found: Record<string, string> = {};
  for (const [name, { variable, values }] of Object.entries<Keyword>(KEYWORDS)) {
    // In a URL, `ssl` stands for `sslmode`, so it also overrides that keyword's variable.
    const usesVariable = variable !== undefined && !(name === "sslmode" && given.has("ssl"));
    const value = given.get(name) ?? (usesVariable ? env[variable] : undefined) ?? "";
    if (value === "") continue;
    const source = given.has(name) ? `the parameter ${name}` : variable;
    if (values instanceof RegExp) {
      if (!values.test(value)) throw new Error(`${source} has an invalid value`);
    } else if (values?.includes(value) === false) {
      throw new Error(`${source} must be one of ${values.join(", ")}`);
    }
    found[name] = value;
  }
  const parameters: ConnectionParameters = {
    ...found,
    home,
    ignored: ignoredOf([...given.keys()], url),
  };
  if (parameters.gssencmode === "require" || parameters.requirepeer !== undefined) {
    throw new Error(
      "gssencmode=require and requirepeer are not supported; use sslmode=verify-full",
    );
  }
  return parameters;
}

/** A container's user may have no account. */
function homeOfAccount(): string {
  try {
    return homedir();
  } catch {
    return "/";
  }
}

function ignoredOf(names: readonly string[], url: string): string[] {
  const unknown = names.filter((name) => !Object.hasOwn(KEYWORDS, name));
  return unknown.map((name) => {
    // The name may be the rest of a password that contains an ampersand.
    const isSafe = /^\w+$/.test(name) && !/password=.*&/is.test(url);
    const guess = closest(name, Object.keys(KEYWORDS));
    const hint = guess === null ? "" : ` (did you mean ${guess}?)`;
    return `${isSafe ? `the parameter ${name}` : "an unknown parameter"} has no effect${hint}`;
  });
}
