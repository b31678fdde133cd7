/** The kinds of options, and the fields that describe an option of each kind. */
import type { PeerAddress } from "../../base/ports.ts";
import type { Syntax } from "../network-values.ts";
import type { DurationUnit } from "../quantities.ts";

/** The headings under which help lists the options. */
export const SECTIONS = [
  "Network",
  "Data",
  "Cluster",
  "Access",
  "Limits",
  "Logs",
  "History",
  "Configuration file",
] as const;

export type Section = (typeof SECTIONS)[number];

interface OptionBase {
  /** The flag without its dashes, and the key in the configuration file. */
  readonly name: string;
  readonly section: Section;
  /** The placeholder for the value in the help text, as in `--port <port>`. */
  readonly placeholder: string;
  readonly meaning: string;
  /** The special meaning of 0 or of the empty string, if it has one. */
  readonly zero?: string;
  /** The risk of a bad value, or how to avoid it. */
  readonly danger: string;
  /** True if the option is not allowed in the configuration file. */
  readonly notInFile?: boolean;
}

/** A whole number; `min` and `max` are inclusive. */
export interface IntegerOption extends OptionBase {
  readonly kind: "integer";
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

/** A size in bytes. `b k kb m mb g gb` may follow, as in Redis: `k` is 1000 and `kb` is 1024. */
export interface SizeOption extends OptionBase {
  readonly kind: "size";
  readonly default: number;
  readonly min: number;
  readonly max: number;
}

/** A time, kept in `unit`. A plain number is in that unit; see `quantities.ts` for other forms. */
export interface DurationOption extends OptionBase {
  readonly kind: "duration";
  readonly unit: DurationUnit;
  readonly default: number;
  readonly min: number;
  readonly max: number;
  /** The meaning of -1, where `min` allows it. */
  readonly minusOne?: string;
  /** If present, the option also accepts `yes` for this value, and `no` for 0. */
  readonly yes?: number;
}

/** `yes` or `no`; `true` and `false` are accepted too. */
export interface BooleanOption extends OptionBase {
  readonly kind: "boolean";
  readonly default: boolean;
}

/** One of a few words. */
export interface ChoiceOption extends OptionBase {
  readonly kind: "choice";
  readonly default: string;
  readonly choices: readonly string[];
  /** Maps each accepted alias to its choice. */
  readonly synonyms?: Readonly<Record<string, string>>;
}

/** IP addresses or host names, with spaces or commas between them, or `*`. */
export interface AddressesOption extends OptionBase {
  readonly kind: "addresses";
  readonly default: readonly string[];
  readonly countMax: number;
}

/** Nodes by number, `1=host:port`, with spaces or commas between them. */
export interface PeersOption extends OptionBase {
  readonly kind: "peers";
  readonly default: readonly PeerAddress[];
  readonly countMax: number;
}

/** `host:port` to listen on, `*:port`, or empty. */
export interface ListenAddressOption extends OptionBase {
  readonly kind: "listen-address";
  readonly default: "";
}

/** Letters, digits, `.`, `_` and `-`. */
export interface TextOption extends OptionBase {
  readonly kind: "text";
  readonly default: string;
  readonly lengthMax: number;
}

/** Text with a syntax of its own, or empty. */
export interface SyntaxOption extends OptionBase {
  readonly kind: "syntax";
  readonly default: "";
  readonly syntax: Syntax;
}

/** The flags of `notify-keyspace-events`, as in Redis. */
export interface KeyEventsOption extends OptionBase {
  readonly kind: "key-events";
  readonly default: "";
}

/** `http://` or `https://`, a host, and an optional port and path. */
export interface UrlOption extends OptionBase {
  readonly kind: "url";
  readonly default: "";
}

/** Any bytes, never printed or logged. */
export interface SecretOption extends OptionBase {
  readonly kind: "secret";
  readonly default: "";
  readonly bytesMax: number;
}

/** Database URLs and files, with spaces between them. They may contain passwords, and are never printed or logged. */
export interface SinksOption extends OptionBase {
  readonly kind: "sinks";
  /** Limits the value to one PostgreSQL URL. */
  readonly onlyPostgres?: true;
  readonly default: readonly string[];
}

/** A path; a relative path starts at the working directory. */
export interface PathOption extends OptionBase {
  readonly kind: "path";
  readonly default: string;
}

export type Option =
  | IntegerOption
  | SizeOption
  | DurationOption
  | BooleanOption
  | ChoiceOption
  | AddressesOption
  | PeersOption
  | ListenAddressOption
  | TextOption
  | SyntaxOption
  | KeyEventsOption
  | UrlOption
  | SecretOption
  | SinksOption
  | PathOption;
