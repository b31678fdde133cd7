/**
 * Parses and formats each type of option value.
 *
 * Input is always a byte string (latin-1), because a password may contain arbitrary bytes. Options that hold
 * text are decoded as UTF-8 here.
 */
import { isIP } from "node:net";
import { formatEndpoint, formatPeers, isHostName, parseEndpoint } from "../base/address.ts";
import { unreachable } from "../base/assert.ts";
import { withoutUrls } from "../base/hide-login.ts";
import { NODE_ID_MAX } from "../base/limits.ts";
import type { PeerAddress } from "../base/ports.ts";
import { parseKeyEvents } from "../machine/keyspace/key-events.ts";
import { HISTORY_SYNTAX, POSTGRES_SYNTAX, splitHistoryTargets } from "./history-targets.ts";
import type { DurationOption, Option } from "./options.ts";
import {
  ambiguityOf,
  parseDuration,
  parseTypedSize,
  showDuration,
  showSize,
} from "./quantities.ts";

export type OptionValue = number | boolean | string | readonly string[] | readonly PeerAddress[];

/** The parsed value, or the problem, worded so that it can follow the option's name and value in a message. */
export type Parsed =
  | { readonly ok: true; readonly value: OptionValue }
  | { readonly ok: false; readonly problem: string };

/** Parses `yes` or `no` for a number that is also a switch. Returns null for other text, or if `yes` has no value. */
export function switchValue(text: string, yes: number | undefined): number | null {
  const parsed = parseBoolean(text);
  if (yes === undefined || !parsed.ok) return null;
  return parsed.value === true ? yes : 0;
}

/** Parses and checks the value of an option. */
export function parseValue(option: Option, bytes: string): Parsed {
  switch (option.kind) {
    case "integer":
      return inBounds(option, wholeNumber(bytes), "is not a whole number");
    case "size":
      return inBounds(option, parseTypedSize(bytes), `is not a size${ambiguityOf(bytes)}`);
    case "duration":
      return inBounds(
        option,
        switchValue(bytes, option.yes) ?? parseDuration(fromBytes(bytes) ?? "", option.unit),
        `is not a time${ambiguityOf(bytes)}`,
      );
    case "boolean":
      return parseBoolean(bytes);
    case "choice": {
      const given = bytes.toLowerCase();
      const word = new Map(Object.entries(option.synonyms ?? {})).get(given) ?? given;
      return option.choices.includes(word)
        ? good(word)
        : bad(`is not one of ${option.choices.join(", ")}`);
    }
    case "addresses":
      return bytes === "" && option.default.length === 0
        ? good([])
        : parseAddresses(bytes, option.countMax);
    case "peers":
      return parsePeers(bytes, option.countMax);
    case "listen-address":
      return parseListenAddress(bytes);
    case "text":
      return /^[A-Za-z0-9._-]*$/.test(bytes) && bytes.length <= option.lengthMax
        ? good(bytes)
        : bad(`must be at most ${option.lengthMax} letters, digits, dots, underscores and dashes`);
    case "syntax": {
      const value = bytes === "" ? "" : option.syntax.parse(bytes);
      return typeof value === "string" ? good(value) : bad(value.problem);
    }
    case "key-events": {
      const events = parseKeyEvents(bytes);
      return typeof events === "string" ? bad(`is invalid: ${events}`) : good(events.letters);
    }
    case "url":
      return bytes === "" ? good("") : parseUrl(bytes);
    case "secret":
      return bytes.length <= option.bytesMax
        ? good(bytes)
        : bad(`is longer than ${option.bytesMax} bytes`);
    case "sinks": {
      const text = fromBytes(bytes);
      const sinks = text === null ? "is not valid UTF-8" : splitHistoryTargets(text);
      if (option.onlyPostgres && !/^\s*(?:postgres(?:ql)?:\S+\s*)?$/i.test(text ?? "?")) {
        return bad(`is not ${POSTGRES_SYNTAX}`);
      }
      return typeof sinks === "string" ? bad(sinks) : good(sinks);
    }
    case "path":
      return bytes === "" && option.default !== ""
        ? bad("is empty; give a path")
        : parsePath(bytes);
    default:
      return unreachable(option);
  }
}

/** The values that an option takes, as a phrase: "a whole number from 0 to 65535". */
export function describeBounds(option: Option): string {
  switch (option.kind) {
    case "integer":
      return `a whole number from ${option.min} to ${option.max}`;
    case "size":
      return `a size from ${showSize(option.min)} to ${showSize(option.max)}`;
    case "duration":
      return `a time from ${showDuration(Math.max(0, option.min), option.unit)} to ${showDuration(option.max, option.unit)}${option.min < 0 ? ", or -1" : ""}`;
    case "boolean":
      return "yes or no";
    case "choice":
      return `one of ${option.choices.join(", ")}`;
    case "addresses":
      return `1 to ${option.countMax} IP addresses or host names, or *`;
    case "peers":
      return `up to ${option.countMax} nodes as number=host:port, an IPv6 host in brackets`;
    case "listen-address":
      return "host:port or *:port, an IPv6 host in brackets";
    case "text":
      return `up to ${option.lengthMax} letters, digits, dots, underscores and dashes`;
    case "syntax":
      return option.syntax.description;
    case "key-events":
      return "any of the letters A g $ l s h z x K E";
    case "url":
      return "http:// or https://, a host, and an optional port and path";
    case "secret":
      return `up to ${option.bytesMax} bytes`;
    case "sinks":
      return option.onlyPostgres ? POSTGRES_SYNTAX : HISTORY_SYNTAX;
    case "path":
      return "a path";
    default:
      return unreachable(option);
  }
}

/** Returns the unit of a value without a suffix, or null if the option has no unit. */
export function describeUnit(option: Option): string | null {
  if (option.kind === "duration") return option.unit;
  return option.kind === "size" ? "bytes" : null;
}

/** Formats the default as a user would type it. Returns null if the default is empty. */
export function describeDefault(option: Option): string | null {
  switch (option.kind) {
    case "integer":
      return String(option.default);
    case "size":
      return showSize(option.default);
    case "duration":
      return showDuration(option.default, option.unit);
    case "boolean":
      return option.default ? "yes" : "no";
    case "choice":
      return option.default;
    case "addresses":
    case "sinks":
      return option.default.length === 0 ? null : option.default.join(" ");
    case "peers":
      return option.default.length === 0 ? null : formatPeers(option.default);
    case "listen-address":
    case "text":
    case "syntax":
    case "key-events":
    case "url":
    case "secret":
    case "path":
      return option.default === "" ? null : option.default;
    default:
      return unreachable(option);
  }
}

/** A whole number in plain decimal, or null. */
export function wholeNumber(text: string): number | null {
  if (!/^(0|-?[1-9][0-9]*)$/.test(text)) return null;
  return Number(text);
}

/** Encodes text as a UTF-8 byte string. */
export function toBytes(text: string): string {
  return Buffer.from(text, "utf8").toString("latin1");
}

/** Decodes a byte string. Returns null if it is not valid UTF-8. */
export function fromBytes(bytes: string): string | null {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(Buffer.from(bytes, "latin1"));
  } catch {
    return null;
  }
}

function good(value: OptionValue): Parsed {
  return { ok: true, value };
}

function bad(problem: string): Parsed {
  return { ok: false, problem };
}

interface Bounded {
  readonly min: number;
  readonly max: number;
}

function inBounds(
  option: (Option & Bounded) | (DurationOption & Bounded),
  value: number | null,
  problem: string,
): Parsed {
  if (value === null) return bad(`${problem}; give ${describeBounds(option)}${example(option)}`);
  if (!Number.isInteger(value)) {
    return bad(`is not a whole number of ${describeUnit(option) ?? "units"}`);
  }
  if (value < option.min || value > option.max) {
    return bad(`is out of range; give ${describeBounds(option)}`);
  }
  return good(value);
}

function example(option: Option): string {
  if (option.kind === "size") return ", such as 1048576 or 1mb";
  if (option.kind === "duration") {
    return `, such as 30 (${option.unit}) or ${option.unit === "seconds" ? "5m" : "30ms"}`;
  }
  return "";
}

function parseBoolean(text: string): Parsed {
  switch (text.toLowerCase()) {
    case "yes":
    case "true":
      return good(true);
    case "no":
    case "false":
      return good(false);
    default:
      return bad("is neither yes nor no");
  }
}

const HAS_LOGIN = "contains a login, which this option does not take";

function parseAddresses(text: string, countMax: number): Parsed {
  if (text.includes("@")) return bad(HAS_LOGIN);
  let addresses = text.split(/[\s,]+/).filter((address) => address !== "");
  // `*` already covers IPv6, so drop the `::*` that redis.conf lists with it.
  if (addresses.includes("*")) addresses = addresses.filter((address) => !/^-?::\*$/.test(address));
  if (addresses.length === 0) return bad("names no address");
  if (addresses.length > countMax) return bad(`names more than ${countMax} addresses`);
  const seen = new Set<string>();
  for (const given of addresses) {
    const address = given.replace(/^-(?=.)/, "");
    if (address !== "*" && isIP(address) === 0 && !isHostName(address)) {
      return bad(`contains ${quote(address)}, which is neither an IP address nor a host name`);
    }
    if (seen.has(address)) return bad(`names ${address} twice`);
    seen.add(address);
  }
  if (seen.has("*") && seen.size > 1)
    return bad("combines * with other addresses; * alone means all addresses");
  return good(Object.freeze(addresses));
}

/**
 * Parses a list of `id=host:port`, separated by spaces or commas, and sorts it by ID. IDs and addresses must be
 * unique.
 */
function parsePeers(text: string, countMax: number): Parsed {
  if (text.includes("@")) return bad(HAS_LOGIN);
  const peers: PeerAddress[] = [];
  const byAddress = new Map<string, number>();
  for (const entry of text.split(/[\s,]+/)) {
    if (entry === "") continue;
    const equals = entry.indexOf("=");
    if (equals < 0) {
      return bad(`contains ${quote(entry)} without a node id; write it as 1=host:port`);
    }
    const id = wholeNumber(entry.slice(0, equals));
    if (id === null || id < 1 || id > NODE_ID_MAX) {
      return bad(
        `contains ${quote(entry)}, whose node id is not a whole number from 1 to ${NODE_ID_MAX}`,
      );
    }
    const parsed = parseEndpoint(entry.slice(equals + 1));
    if (!parsed.ok) return bad(`holds ${quote(entry)}, which ${parsed.problem}`);
    const address = formatEndpoint(parsed.endpoint);
    if (peers.some((peer) => peer.id === id)) {
      return bad(`names node ${id} twice; each node needs a unique id`);
    }
    const holder = byAddress.get(address);
    if (holder !== undefined) {
      return bad(`gives nodes ${holder} and ${id} the same address, ${address}`);
    }
    byAddress.set(address, id);
    peers.push(Object.freeze({ id, address }));
  }
  if (peers.length > countMax) return bad(`names more than ${countMax} nodes`);
  return good(Object.freeze(peers.sort((one, other) => one.id - other.id)));
}

/** One address to listen on, `host:port`, or `*:port` for every address of the machine. */
function parseListenAddress(text: string): Parsed {
  if (text === "") return good("");
  if (text.startsWith("*:")) {
    const parsed = parseEndpoint(`every${text.slice(1)}`);
    return parsed.ok ? good(`*:${parsed.endpoint.port}`) : bad(parsed.problem);
  }
  const parsed = parseEndpoint(text);
  return parsed.ok ? good(formatEndpoint(parsed.endpoint)) : bad(parsed.problem);
}

function parseUrl(bytes: string): Parsed {
  const url = URL.canParse(bytes) ? new URL(bytes) : null;
  if (url === null || !/^https?:$/.test(url.protocol)) {
    return bad("is not a URL of the form http://host:port");
  }
  if (url.username !== "" || url.password !== "") {
    return bad("contains a password, which would appear in logs");
  }
  if (url.search !== "" || url.hash !== "") return bad("has more than a host, a port and a path");
  return good(url.href);
}

function parsePath(bytes: string): Parsed {
  const text = fromBytes(bytes);
  if (text === null) return bad("is not UTF-8 text");
  if (text.includes("\0")) return bad("contains a zero byte");
  return good(text);
}

/** Quotes a value for an error message. It truncates the value, and hides control characters and URLs with passwords. */
export function quote(value: string): string {
  const text = withoutUrls(value);
  const clean = [...text]
    .map((character) => (/\p{C}/u.test(character) ? "?" : character))
    .slice(0, 100);
  return `"${clean.join("")}${text.length > 100 ? "…" : ""}"`;
}
