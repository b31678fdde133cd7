/**
 * Loads a {@link Configuration} from the command line, the environment and the configuration file, in that
 * order of precedence.
 *
 * Overridden values are validated too, so that a mistake does not stay hidden until the override is removed.
 * Each error is one line that names the source, the option and the fix.
 */
import { dirname, resolve } from "node:path";
import { parseArgs } from "node:util";
import { formatPeers } from "../base/address.ts";
import { assert } from "../base/assert.ts";
import { withoutUrls } from "../base/hide-login.ts";
import type { PeerAddress } from "../base/ports.ts";
import { REPLICA_COUNTS } from "../base/replica-counts.ts";
import { notUtf8, parseConfigFile, utf8Bytes, type FileLine } from "./config-file.ts";
import type { Configuration } from "./configuration.ts";
import { buildConfiguration } from "./configuration.ts";
import {
  DIRECTIVE_NAMES,
  NO_CLIENT_DEFAULTS,
  takeDirectives,
  withDirectivePathsFrom,
} from "./file-directives.ts";
import { patternWarnings } from "./key-patterns.ts";
import type { Option, OptionName } from "./options.ts";
import { environmentName, EXEC_VARIABLES, findOption, OPTIONS } from "./options.ts";
import { judgeRedisLine, REDIS_DIRECTIVES } from "./redis-conf.ts";
import { retentionDoubt } from "./retention.ts";
import { strayArgument } from "./stray-argument.ts";
import { describeUnknownLines, unknownName } from "./unknown-name.ts";
import type { OptionValue } from "./values.ts";
import { showDuration, showSize } from "./quantities.ts";
import { fromBytes, parseValue, quote, toBytes } from "./values.ts";

export interface LoadInput {
  /** The arguments after the command, as in `--port 7000`. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The base directory for relative paths. */
  readonly workingDirectory: string;
  /** Reads a whole file; throws as `fs.readFileSync` does. */
  readonly readFile: (path: string) => Uint8Array;
}

export type Loaded =
  | { readonly ok: true; readonly configuration: Configuration }
  /** The message is one line without a newline, and never contains a secret. */
  | { readonly ok: false; readonly message: string };

/** Loads the configuration. The same input gives the same result. */
export function loadConfiguration(input: LoadInput): Loaded {
  const loader = new Loader(input);
  return loader.load();
}

/** An unparsed option value and its source. */
interface Setting {
  readonly option: Option & { readonly name: OptionName };
  /** Byte string. */
  readonly text: string;
  /** The source, for error messages: `--port`, `PAXLOCK_PORT` or `port in line 3 of paxlock.conf`. */
  readonly place: string;
}

/** The first problem found; caught in `load` and nowhere else. */
class Problem {
  readonly message: string;
  constructor(message: string) {
    this.message = message;
  }
}

type Settings = Map<OptionName, Setting & { readonly value: OptionValue }>;

const HELP = 'see "paxlock help serve"';

class Loader {
  readonly #input: LoadInput;
  readonly #ignoredLines: string[] = [];
  #client = NO_CLIENT_DEFAULTS;

  constructor(input: LoadInput) {
    this.#input = input;
  }

  load(): Loaded {
    const flags = this.#fromFlags();
    if (flags instanceof Problem) return { ok: false, message: flags.message };
    const environment = this.#fromEnvironment();
    if (environment instanceof Problem) return { ok: false, message: environment.message };
    const path = (flags.get("config") ?? environment.get("config"))?.value ?? "";
    assert(typeof path === "string", "the path of the configuration file is text");
    const file = path === "" ? new Map() : this.#fromFile(path);
    if (file instanceof Problem) return { ok: false, message: file.message };

    const settings: Settings = new Map([...file, ...environment, ...flags]);
    const password = this.#password(settings);
    if (password instanceof Problem) return { ok: false, message: password.message };
    const values = new Map<OptionName, OptionValue>();
    for (const option of OPTIONS) {
      values.set(option.name, settings.get(option.name)?.value ?? option.default);
    }
    const relation =
      checkRelations(values) ?? checkTraces(values) ?? checkCluster(values, settings);
    if (relation !== null) return { ok: false, message: relation.message };
    const retention = retentionWarnings(settings);
    if (retention.length > 0) values.set("history-keep", 0);
    return {
      ok: true,
      configuration: buildConfiguration({
        values,
        given: new Set(settings.keys()),
        password,
        passwordSource: passwordSource(settings, password),
        workingDirectory: this.#input.workingDirectory,
        client: this.#client,
        ignoredLines: this.#ignoredLines,
        warnings: [
          ...retention,
          ...passwordWarnings(settings, password),
          ...[...settings.values()].flatMap(listWarnings),
        ],
      }),
    };
  }

  #fromFlags(): Settings | Problem {
    const { tokens } = parseArgs({
      args: [...this.#input.argv],
      options: Object.fromEntries(OPTIONS.map(({ name }) => [name, { type: "string" }])),
      strict: false,
      allowPositionals: true,
      tokens: true,
    });
    const found = new Map<OptionName, Setting>();
    for (const token of tokens) {
      if (token.kind === "positional") {
        const stray = strayArgument(this.#input.argv, token.index);
        return new Problem(`${stray}: options are written --name value; ${HELP}`);
      }
      if (token.kind === "option-terminator") continue;
      const option = token.rawName.startsWith("--") ? findOption(token.name) : undefined;
      if (option === undefined) return unknown("option", token.rawName, flagNames());
      const { value } = token;
      // "--dir --port 7000" is a missing value, not a directory named "--port".
      if (value === undefined || (!token.inlineValue && value.startsWith("--"))) {
        return new Problem(
          `${token.rawName} needs a value: ${token.rawName} <${option.placeholder}>`,
        );
      }
      const text = repeated(found.get(option.name), toBytes(value));
      found.set(option.name, { option, text, place: token.rawName });
    }
    return parseAll(found.values());
  }

  #fromEnvironment(): Settings | Problem {
    const options = new Map(OPTIONS.map((option) => [environmentName(option), option]));
    const found: Setting[] = [];
    const { env } = this.#input;
    for (const [name, value] of Object.entries(env).sort()) {
      if (!name.startsWith("PAXLOCK_") || value === undefined) continue;
      if (isServiceLink(name, value) || isContainerLink(name, env)) continue;
      if (EXEC_VARIABLES.some((each) => each === name)) continue;
      const option = options.get(name);
      if (option === undefined) return unknown("environment variable", name, options.keys());
      found.push({ option, text: toBytes(value), place: name });
    }
    return parseAll(found);
  }

  #fromFile(path: string): Settings | Problem {
    const bytes = this.#read(path, "configuration file");
    if (bytes instanceof Problem) return bytes;
    const content = utf8Bytes(bytes);
    if (content === null) return new Problem(`the configuration file ${path} ${notUtf8(bytes)}`);
    const file = parseConfigFile(content);
    const parsed = file.ok ? takeDirectives(file.lines) : file;
    if (!parsed.ok) return new Problem(`line ${parsed.number} of ${path} ${parsed.problem}`);
    this.#client = parsed.client;
    const found = new Map<OptionName, Setting>();
    const lineOf = new Map<OptionName, number>();
    const foreign = this.#skipForeignLines(parsed.lines, path);
    if (foreign !== null) return foreign;
    for (const line of parsed.lines) {
      const where = `line ${line.number} of ${path}`;
      const option = optionOf(line);
      if (option === undefined) continue;
      const before = lineOf.get(option.name);
      if (before !== undefined && !isPatternList(option)) {
        return new Problem(
          `${where} sets ${option.name} again; it is already set on line ${before}`,
        );
      }
      if (line.values.length === 0) {
        return new Problem(`${where} gives ${option.name} no value; write "" for an empty value`);
      }
      const text = valueOfLine(option, line.values);
      if (text === null) {
        return new Problem(
          `${where} gives ${option.name} several values; quote a value that contains spaces, and ` +
            "put comments on their own line",
        );
      }
      lineOf.set(option.name, line.number);
      found.set(option.name, {
        option,
        text: repeated(found.get(option.name), text),
        place: `${option.name} in ${where}`,
      });
    }
    const settings = parseAll(found.values());
    if (settings instanceof Problem || !parsed.hasOwnPaths) return settings;
    const base = dirname(resolve(this.#input.workingDirectory, path));
    this.#client = withDirectivePathsFrom(base, parsed.client);
    return withPathsFrom(base, settings);
  }

  /** Notes the lines that only Redis has. Returns one problem for all lines that are unknown or unsafe to ignore. */
  #skipForeignLines(lines: readonly FileLine[], path: string): Problem | null {
    const password = lines.find(({ name }) => name === "requirepass")?.values[0] ?? "";
    const unknownLines: FileLine[] = [];
    const needed: string[] = [];
    for (const line of lines.filter((each) => optionOf(each) === undefined)) {
      const judged = judgeRedisLine(line, password);
      if (judged === "unknown") unknownLines.push(line);
      else if (judged === "ignored") this.#ignoredLines.push(`${line.name} (line ${line.number})`);
      else needed.push(`${line.name} (line ${line.number}: ${judged.reason})`);
    }
    const isConfiguration = unknownLines.length < lines.length || this.#client.address !== "";
    const problems = describeUnknownLines(
      { lines: unknownLines, path, isConfiguration },
      fileNames(),
    );
    if (needed.length > 0) {
      problems.push(
        `${path} has directives that Paxlock does not support and cannot safely ignore: ${needed.join(", ")}`,
      );
    }
    if (problems.length === 0) return null;
    const remedy = needed.length > 0 ? "remove them if clients do not need them" : HELP;
    return new Problem([...problems, remedy].join("; "));
  }

  #password(settings: Settings): string | Problem {
    const direct = settings.get("requirepass");
    const file = settings.get("requirepass-file");
    const password = typeof direct?.value === "string" ? direct.value : "";
    if (file === undefined || typeof file.value !== "string" || file.value === "") return password;
    if (direct !== undefined && password !== "") {
      return new Problem(
        `the password is given twice, by ${direct.place} and by ${file.place}; remove one`,
      );
    }
    const bytes = this.#read(file.value, "password file");
    if (bytes instanceof Problem) return bytes;
    // A password may have any bytes, so only a byte-order mark shows that the file is text.
    const raw = Buffer.from(bytes).toString("latin1");
    if (/^(\xff\xfe|\xfe\xff)/.test(raw))
      return new Problem(`the password file ${file.value} ${notUtf8(bytes)}`);
    const content = raw.replace(/^\xef\xbb\xbf|(\r\n|\n|\r)$/g, "");
    if (content === "") return new Problem(`the password file ${file.value} is empty`);
    const row = findOption("requirepass");
    assert(row?.kind === "secret", "requirepass is a secret");
    return content.length <= row.bytesMax
      ? content
      : new Problem(`the password in ${file.value} is longer than ${row.bytesMax} bytes`);
  }

  #read(path: string, what: string): Uint8Array | Problem {
    try {
      return this.#input.readFile(resolve(this.#input.workingDirectory, path));
    } catch (thrown) {
      return new Problem(`the ${what} ${withoutUrls(path)} ${readFailure(thrown)}`);
    }
  }
}

function optionOf({ name }: FileLine): ReturnType<typeof findOption> {
  const option = findOption(name);
  return option?.notInFile === true ? undefined : option;
}

function parseAll(found: Iterable<Setting>): Settings | Problem {
  const settings: Settings = new Map();
  for (const { option, text, place } of found) {
    const parsed = parseValue(option, text);
    if (!parsed.ok) {
      const isSecret = ["secret", "sinks", "url"].includes(option.kind) || text.includes("@");
      const shown = isSecret ? "its value" : quote(text);
      return new Problem(`${place}: ${shown} ${parsed.problem}`);
    }
    settings.set(option.name, { option, text, place, value: parsed.value });
  }
  return settings;
}

function withPathsFrom(directory: string, settings: Settings): Settings {
  return new Map(
    [...settings].map(([name, setting]) => {
      const { option, value } = setting;
      const isPath = option.kind === "path" && typeof value === "string" && value !== "";
      return [name, isPath ? { ...setting, value: resolve(directory, value) } : setting];
    }),
  );
}

function retentionWarnings(settings: Settings): string[] {
  const keep = settings.get("history-keep");
  if (keep === undefined) return [];
  const text = fromBytes(keep.text) ?? "";
  const doubt = retentionDoubt(text, settings.get("history-allow-short-keep")?.value === true);
  return doubt === null ? [] : [`${keep.place}: ${quote(text)} ${doubt}`];
}

const OUTER_SPACE = /^[ \t\r\n]|[ \t\r\n]$/;

function passwordSource(settings: Settings, password: string): string {
  const file = settings.get("requirepass-file");
  const isFile = typeof file?.value === "string" && file.value !== "";
  const place = isFile
    ? `${file.value} (${file.place})`
    : (settings.get("requirepass")?.place ?? "");
  if (!OUTER_SPACE.test(password)) return place;
  return `${place}, and begins or ends with white space, which is part of it`;
}

/** Clients may already use such a password, so it is not trimmed. */
function passwordWarnings(settings: Settings, password: string): string[] {
  const file = settings.get("requirepass-file")?.value;
  if (typeof file !== "string" || file === "" || !OUTER_SPACE.test(password)) return [];
  return [
    `the password in ${file} begins or ends with white space, which clients must send too; only ` +
      "one final line break is ignored",
  ];
}

function listWarnings({ option, text, place }: Setting): string[] {
  if (!isPatternList(option)) return [];
  return patternWarnings(fromBytes(text) ?? text).map((warning) => `${place}: ${warning}`);
}

/** Checks the constraints between pairs of options. */
function checkRelations(values: ReadonlyMap<OptionName, OptionValue>): Problem | null {
  for (const prefix of ["", "pubsub-"] as const) {
    const hard = Number(values.get(`${prefix}output-buffer-limit`));
    const soft = Number(values.get(`${prefix}output-buffer-soft-limit`));
    if (hard !== 0 && soft > hard) {
      return new Problem(
        `${prefix}output-buffer-soft-limit (${showSize(soft)}) is above ` +
          `${prefix}output-buffer-limit (${showSize(hard)}) and would never apply; lower the first ` +
          "or raise the second",
      );
    }
  }
  if (values.get("tls-cluster") === "yes" && values.get("tls-port") === 0) {
    return new Problem(
      "tls-cluster has no effect without tls-port; set tls-port, or remove tls-cluster",
    );
  }
  for (const kind of ["tls", "sentinel", "cluster", "redlock"] as const) {
    if (values.get(`announce-${kind}-port`) === 0 || values.get(`${kind}-port`) !== 0) continue;
    return new Problem(`announce-${kind}-port needs ${kind}-port; give both or neither`);
  }
  return null;
}

/** Checks that tracing has both a collector and a source of spans. */
function checkTraces(values: ReadonlyMap<OptionName, OptionValue>): Problem | null {
  const isNamed = values.get("otlp-endpoint") !== "";
  const isSlowTraced = values.get("trace-slow-commands") === true;
  if (isSlowTraced && !isNamed) {
    return new Problem(
      "trace-slow-commands has no effect without otlp-endpoint; set otlp-endpoint, or remove " +
        "trace-slow-commands",
    );
  }
  const hasHttp = Number(values.get("http-port")) + Number(values.get("https-port")) > 0;
  if (isNamed && !isSlowTraced && !hasHttp) {
    return new Problem(
      "otlp-endpoint has no effect without http-port, https-port or trace-slow-commands; set " +
        "one of them, or remove otlp-endpoint",
    );
  }
  return null;
}

/** Checks that the cluster options are consistent with each other. */
function checkCluster(
  values: ReadonlyMap<OptionName, OptionValue>,
  settings: Settings,
): Problem | null {
  const peers = values.get("peers");
  assert(Array.isArray(peers), "option peers is a list");
  return (
    checkPeers(peers as readonly PeerAddress[], values, settings) ??
    checkReplicas(peers as readonly PeerAddress[], values) ??
    checkTlsFiles(values) ??
    checkTimes(values)
  );
}

function checkPeers(
  peers: readonly PeerAddress[],
  values: ReadonlyMap<OptionName, OptionValue>,
  settings: Settings,
): Problem | null {
  if (peers.length === 0) {
    for (const name of [
      "join",
      "auto-join",
      "peer-address",
      "peer-bind",
      "peer-tls-cert",
    ] as const) {
      const value = values.get(name);
      if (value === "" || value === false) continue;
      return new Problem(`${name} has no effect without peers; set peers, or remove ${name}`);
    }
    return null;
  }
  if (values.get("auto-join") !== "" || values.get("peer-address") !== "") {
    return checkAutoJoin(values, settings);
  }
  if (!settings.has("node-id")) {
    return new Problem("peers needs node-id to identify this node in the list: --node-id <number>");
  }
  const self = Number(values.get("node-id"));
  if (!peers.some(({ id }) => id === self)) {
    return new Problem(
      `node-id is ${self}, but peers (${formatPeers(peers)}) has no node ${self}; add it, or correct node-id`,
    );
  }
  if (values.get("join") === true && peers.length === 1) {
    return new Problem(
      "join needs peers to list the nodes of the running cluster, not only this node; add them",
    );
  }
  return null;
}

function checkAutoJoin(
  values: ReadonlyMap<OptionName, OptionValue>,
  settings: Settings,
): Problem | null {
  if (values.get("auto-join") === "" || values.get("peer-address") === "") {
    return new Problem("auto-join and peer-address must be set together");
  }
  if (!settings.has("node-id") && values.get("join") === false) return null;
  return new Problem("auto-join replaces node-id and join; remove them");
}

function checkReplicas(
  peers: readonly PeerAddress[],
  values: ReadonlyMap<OptionName, OptionValue>,
): Problem | null {
  const replicas = Number(values.get("replicas"));
  if (replicas === 0) return null;
  if (!REPLICA_COUNTS.includes(replicas)) {
    return new Problem(
      `replicas must be 3 or 5, not ${replicas}; a group survives one failure with 3 replicas, and two with 5`,
    );
  }
  // A joining node need not list every member. Client commands load the options without peers.
  if (peers.length === 0 || peers.length >= replicas || values.get("join") === true) return null;
  return new Problem(
    `replicas is ${replicas}, but peers lists ${peers.length} nodes; list at least ${replicas} nodes, or remove replicas`,
  );
}

function checkTlsFiles(values: ReadonlyMap<OptionName, OptionValue>): Problem | null {
  const names = ["peer-tls-cert", "peer-tls-key", "peer-tls-ca"] as const;
  const given = names.filter((name) => values.get(name) !== "");
  const missing = names.filter((name) => values.get(name) === "");
  const hasPeers = (values.get("peers") as readonly PeerAddress[]).length > 0;
  if (given.length === 0 && hasPeers && values.get("tls-replication") === true) {
    return new Problem(
      "tls-replication requires TLS between nodes; give all nodes peer-tls-cert, peer-tls-key and peer-tls-ca, or set it to no",
    );
  }
  if (given.length === 0 || missing.length === 0) return null;
  return new Problem(
    "peer-tls-cert, peer-tls-key and peer-tls-ca must be set together; " +
      `${missing.join(" and ")} ${missing.length === 1 ? "is" : "are"} missing`,
  );
}

/**
 * Checks that the lease, the election timeout and sessions survive two lost heartbeats, and that no election starts
 * before the lease can have ended.
 */
function checkTimes(values: ReadonlyMap<OptionName, OptionValue>): Problem | null {
  const heartbeat = Number(values.get("heartbeat-interval"));
  const lease = Number(values.get("leader-lease"));
  const election = Number(values.get("election-timeout"));
  const show = (amount: number): string => showDuration(amount, "milliseconds");
  if (lease !== 0 && lease < 3 * heartbeat) {
    return new Problem(
      `leader-lease (${show(lease)}) is less than three times heartbeat-interval ` +
        `(${show(heartbeat)}), so two lost heartbeats would end the lease; raise the first or ` +
        "lower the second",
    );
  }
  if (election < lease) {
    return new Problem(
      `election-timeout (${show(election)}) is below leader-lease (${show(lease)}), but no ` +
        "leader can be elected before the lease ends; raise the first or lower the second",
    );
  }
  if (election < 3 * heartbeat) {
    return new Problem(
      `election-timeout (${show(election)}) is less than three times heartbeat-interval ` +
        `(${show(heartbeat)}), so two lost heartbeats would start an election; raise the first ` +
        "or lower the second",
    );
  }
  const session = Number(values.get("session-timeout"));
  if (session < 3 * heartbeat) {
    return new Problem(
      `session-timeout (${show(session)}) is less than three times heartbeat-interval ` +
        `(${show(heartbeat)}), so clients of healthy nodes would lose their locks; raise the ` +
        "first or lower the second",
    );
  }
  return null;
}

/** Returns the value of an option that is given again. Lists add up, but an empty list of patterns restores the default. */
function repeated(before: Setting | undefined, text: string): string {
  if (before === undefined) return text;
  if (isList(before.option)) return `${before.text} ${text}`;
  const addsUp = isPatternList(before.option) && ![before.text, text].includes("");
  return addsUp && text !== before.text ? `${before.text},${text}` : text;
}

/** Joins the words of a line in the file. Returns null if the option takes only one, or if a comment follows. */
function valueOfLine(option: Option, words: readonly string[]): string | null {
  const text = words.join(" ");
  if (words.length === 1) return text;
  if (words.some((word) => word.startsWith("#"))) return null;
  if (isPatternList(option)) return words.join(",");
  const isQuantity = option.kind === "duration" || option.kind === "size";
  const hasUnit = isQuantity && /^[\d.]+ [a-z]+$/i.test(text);
  return hasUnit || isList(option) || option.name === "tls-protocols" ? text : null;
}

function isPatternList(option: Option): boolean {
  return option.kind === "syntax" && option.syntax.isPatternList === true;
}

/** Options whose values are separated by spaces. */
function isList(option: Option): boolean {
  return option.kind === "addresses" || option.kind === "peers" || option.kind === "sinks";
}

function unknown(what: string, name: string, names: Iterable<string>): Problem {
  return new Problem(`unknown ${what} ${unknownName(name, names)}; ${HELP}`);
}

function flagNames(): string[] {
  return OPTIONS.map(({ name }) => `--${name}`);
}

function fileNames(): string[] {
  const options = OPTIONS.filter((option: Option) => option.notInFile !== true);
  return [...options.map(({ name }) => name), ...DIRECTIVE_NAMES, ...REDIS_DIRECTIVES];
}

/**
 * True for a variable that Kubernetes creates for a service named `paxlock` or `paxlock-…`, or that Docker creates for
 * a linked container. Variables such as PAXLOCK_SERVICE_HOST and PAXLOCK_PORT=tcp://… exist in every pod, and a node
 * that read them as options could not start.
 */
function isServiceLink(name: string, value: string): boolean {
  return (
    /_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT_[0-9]+_(TCP|UDP|SCTP)(_[A-Z_]+)?)$/.test(
      name,
    ) ||
    (name.endsWith("_PORT") && /^(tcp|udp|sctp):\/\//.test(value))
  );
}

/**
 * True for the other variables that `docker run --link other:paxlock` creates: PAXLOCK_NAME=/this/paxlock, and
 * PAXLOCK_ENV_… for each variable of the linked container.
 */
function isContainerLink(name: string, env: LoadInput["env"]): boolean {
  const [, link = ""] = /^(.+?)_(ENV_.+|NAME)$/.exec(name) ?? [];
  return /^\/[^/]+\/[^/]+$/.test(env[`${link}_NAME`] ?? "");
}

function readFailure(thrown: unknown): string {
  const code =
    typeof thrown === "object" && thrown !== null && "code" in thrown ? thrown.code : undefined;
  switch (code) {
    case "ENOENT":
    case "ENOTDIR":
      return "does not exist";
    case "EACCES":
    case "EPERM":
      return "is not readable by this user";
    case "EISDIR":
      return "is a directory, not a file";
    default:
      return `cannot be read: ${thrown instanceof Error ? thrown.message : String(thrown)}`;
  }
}
