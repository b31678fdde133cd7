/**
 * Parses and evaluates a user's ACL rules, which grant access to commands, keys and channels in Redis syntax:
 *
 *     ~orders:* %R~prices:* resetchannels &news -@all +@read +set
 *
 * The rules are stored as text, and are logged with each script so that every replica can check the script's
 * calls. Changing the meaning of a rule, or the categories of an existing command, therefore needs a new
 * feature level.
 */
import { matchesGlob } from "../machine/keyspace/glob.ts";
import { categoriesOf } from "./command-info.ts";
import { findKeys } from "./command-keys.ts";
import type { RuleFault } from "./error-replies.ts";
import { matchesChannel } from "./pubsub.ts";
import { isPlainRedisCommand, isRedisName } from "./redis-names.ts";
import type { Denial, SessionAccess } from "./session.ts";
import type { CommandSpec } from "./spec.ts";

/** The table of commands, which the rules are checked against as they are given. */
export interface CommandNames {
  /** By name in any case; `parent|sub` names a subcommand. */
  named(name: string): CommandSpec | null;
}

/** Redis's categories, in its order. */
export const CATEGORIES = [
  ...(["keyspace", "read", "write", "set", "sortedset", "list", "hash", "string"] as const),
  ...(["bitmap", "hyperloglog", "geo", "stream", "pubsub", "admin", "fast", "slow"] as const),
  ...(["blocking", "dangerous", "connection", "transaction", "scripting"] as const),
] as const;

const IS_CATEGORY: ReadonlySet<string> = new Set(CATEGORIES);

interface KeyPattern {
  readonly glob: string;
  readonly reads: boolean;
  readonly writes: boolean;
}

const ALL_KEYS = "~*";

/** Whether a command is allowed. Rules such as `+select|0` and `-cluster|nodes` override it by first argument. */
interface Verdict {
  readonly isAllowed: boolean;
  readonly byFirstArgument: ReadonlyMap<string, boolean>;
}

export class Access implements SessionAccess {
  #keys: readonly KeyPattern[] = [];
  #channels: readonly string[] = [];
  /** True when commands that no rule names are allowed. */
  #others = false;
  /** `+get`, `-config|set`, `+@read`: of those that concern a command the last one decides. */
  #commands: readonly string[] = [];
  readonly #verdicts = new Map<CommandSpec, Verdict>();
  #text: string | null = null;

  /** The text is one that {@link text} has written. */
  static from(text: string): Access {
    const access = new Access();
    for (const rule of text.split(" ")) access.change(rule);
    return access;
  }

  /**
   * Goes by one rule more; answers why it is none, and changes nothing then. Every name is taken for that of a command:
   * see {@link commandRuleFault}.
   */
  change(rule: string): RuleFault | null {
    this.#verdicts.clear();
    this.#text = null;
    const word = rule.toLowerCase();
    if (word === "allkeys" || rule === ALL_KEYS) {
      this.#keys = [{ glob: "*", reads: true, writes: true }];
    } else if (word === "resetkeys") this.#keys = [];
    else if (word === "allchannels" || rule === "&*") this.#channels = ["*"];
    else if (word === "resetchannels") this.#channels = [];
    else if (word === "allcommands" || word === "+@all") this.#changeAll(true);
    else if (word === "nocommands" || word === "-@all") this.#changeAll(false);
    else if (rule.startsWith("~") || rule.startsWith("%")) return this.#addKeys(rule);
    else if (rule.startsWith("&")) return this.#addChannel(rule.slice(1));
    else if (word.startsWith("+") || word.startsWith("-")) {
      // A rule for a command takes the place of those for its subcommands, too.
      const name = word.slice(1);
      const others = this.#commands.filter(
        (other) => other.slice(1) !== name && !other.startsWith(`${name}|`, 1),
      );
      this.#commands = [...others, word];
    } else return "syntax";
    return null;
  }

  /** Merges key rules with the same pattern, as Redis does: `%R~p %W~p` becomes `~p`. */
  mergeKeyPatterns(): void {
    const merged = new Map<string, KeyPattern>();
    for (const { glob, reads, writes } of this.#keys) {
      const earlier = merged.get(glob) ?? { reads: false, writes: false };
      merged.set(glob, { glob, reads: reads || earlier.reads, writes: writes || earlier.writes });
    }
    const patterns = [...merged.values()];
    const all = patterns.find((pattern) => keyRule(pattern) === ALL_KEYS);
    this.#keys = all === undefined ? patterns : [all];
    this.#text = null;
  }

  /** The rules that make it, as ACL LIST shows them. */
  get text(): string {
    return (this.#text ??= this.#write());
  }

  #write(): string {
    const keys = this.keys === "" ? [] : [this.keys];
    const isOpen = this.#channels[0] === "*";
    const channels = isOpen
      ? [this.channels]
      : ["resetchannels", ...this.#channels.map(channelRule)];
    return [...keys, ...channels, this.commands].join(" ");
  }

  get keys(): string {
    return this.#keys.map(keyRule).join(" ");
  }

  get channels(): string {
    return this.#channels.map(channelRule).join(" ");
  }

  get commands(): string {
    return [this.#others ? "+@all" : "-@all", ...this.#commands].join(" ");
  }

  /** Nothing is refused, so that nothing need be asked. */
  get isUnbounded(): boolean {
    return this.text === `${ALL_KEYS} &* +@all`;
  }

  /** Why a command may not be called with these arguments, or null. Its arity was checked. */
  denial(spec: CommandSpec, args: readonly string[]): Denial | null {
    if (!spec.flags.includes("no_auth") && !this.#mayCall(spec, args)) {
      return { reason: "command", object: spec.name };
    }
    for (const { key, flags } of findKeys(spec, args) ?? []) {
      if (!this.#mayUse(key, flags)) return { reason: "key", object: key };
    }
    const { channels, revealedKeys } = spec;
    if (revealedKeys !== undefined && !this.#mayReadAll(revealedKeys(args))) {
      return { reason: "key", object: revealedKeys(args) };
    }
    if (channels === undefined) return null;
    const end = channels.last < 0 ? args.length + channels.last : channels.last;
    for (const name of args.slice(1, end + 1)) {
      if (!this.mayHear(name, channels.arePatterns)) return { reason: "channel", object: name };
    }
    return null;
  }

  /** True when it may call each of the commands, on keys that it may read and write, whatever their arguments. */
  allowsAll(commands: readonly CommandSpec[], keys: readonly string[]): boolean {
    return (
      commands.every((spec) => this.#mayCall(spec, [])) &&
      keys.every((key) => this.#mayUse(key, READ_AND_WRITTEN))
    );
  }

  /** As in Redis, a pattern may be subscribed to where a rule has the very same. */
  mayHear(name: string, isPattern: boolean): boolean {
    return this.#channels.some(
      (allowed) =>
        allowed === "*" || (isPattern ? allowed === name : matchesChannel(allowed, name)),
    );
  }

  #changeAll(isAllowed: boolean): void {
    this.#others = isAllowed;
    this.#commands = [];
  }

  #addKeys(rule: string): RuleFault | null {
    const [found, uses = "rw", glob = ""] = /^(?:%(r|w|rw|wr))?~([^]*)$/i.exec(rule) ?? [];
    if (found === undefined || hasSpace(glob)) return "syntax";
    if (this.keys === ALL_KEYS) {
      return "afterAllKeys";
    }
    const pattern = { glob, reads: /r/i.test(uses), writes: /w/i.test(uses) };
    const text = keyRule(pattern);
    if (text === ALL_KEYS) this.#keys = [pattern];
    else if (!this.#keys.some((other) => keyRule(other) === text)) {
      this.#keys = [...this.#keys, pattern];
    }
    return null;
  }

  #addChannel(glob: string): RuleFault | null {
    if (hasSpace(glob)) return "syntax";
    if (this.#channels[0] === "*") {
      return "afterAllChannels";
    }
    if (!this.#channels.includes(glob)) this.#channels = [...this.#channels, glob];
    return null;
  }

  #mayCall(spec: CommandSpec, args: readonly string[]): boolean {
    let verdict = this.#verdicts.get(spec);
    if (verdict === undefined) {
      verdict = this.#judge(spec);
      this.#verdicts.set(spec, verdict);
    }
    const { isAllowed, byFirstArgument } = verdict;
    if (byFirstArgument.size === 0) return isAllowed;
    return byFirstArgument.get((args[1] ?? "").toLowerCase()) ?? isAllowed;
  }

  #judge(spec: CommandSpec): Verdict {
    let isAllowed = this.#others;
    const byFirstArgument = new Map<string, boolean>();
    const categories = categoriesOf(spec);
    for (const rule of this.#commands) {
      // A Redis Sentinel has its own users, so rules written for a master are not meant to deny address discovery.
      // Scripts cannot call SENTINEL, so this does not affect the log.
      if (spec.name === "sentinel" && (rule === "-@dangerous" || rule === "-@admin")) continue;
      const name = rule.slice(1);
      const isNamed = spec.name === name || spec.name.startsWith(`${name}|`);
      if (isNamed || (name.startsWith("@") && categories.includes(name.slice(1)))) {
        isAllowed = rule.startsWith("+");
        byFirstArgument.clear();
      } else if (name.startsWith(`${spec.name}|`) && spec.subcommands === undefined) {
        byFirstArgument.set(name.slice(spec.name.length + 1), rule.startsWith("+"));
      }
    }
    return { isAllowed, byFirstArgument };
  }

  #mayReadAll(pattern: string): boolean {
    return this.#keys.some(({ glob, reads }) => reads && covers(glob, pattern));
  }

  /** A key that a command only names, as EXISTS does, may be of any pattern. */
  #mayUse(key: string, flags: readonly string[]): boolean {
    const isRead = flags.includes("access");
    const isWritten = flags.some((flag) => WRITES.has(flag));
    return this.#keys.some(
      ({ glob, reads, writes }) =>
        (reads || !isRead) && (writes || !isWritten) && matchesGlob(glob, key),
    );
  }
}

/** True when the keys of a pattern are among those of a rule: it is the same, or goes on where `orders:*` leaves off. */
function covers(glob: string, pattern: string): boolean {
  return glob === pattern || (/^[^*?[\\]*\*$/.test(glob) && pattern.startsWith(glob.slice(0, -1)));
}

const READ_AND_WRITTEN = ["access", "update"];

const WRITES: ReadonlySet<string> = new Set(["insert", "update", "delete"]);

function keyRule({ glob, reads, writes }: KeyPattern): string {
  if (reads && writes) return `~${glob}`;
  return `%${reads ? "R" : "W"}~${glob}`;
}

function channelRule(glob: string): string {
  return `&${glob}`;
}

/** True for a space as C's `isspace` knows it, and for NUL, which ends a C string. */
function hasSpace(text: string): boolean {
  return /[ \t\n\v\f\r\0]/.test(text);
}

/**
 * The fault of `+name`, `-name` or `+@category`; null for none, and for other rules. Only the node that receives the
 * rule may ask: during an upgrade the nodes know different commands, but all have to apply the rule alike.
 */
export function commandRuleFault(rule: string, commands: CommandNames): RuleFault | null {
  if (!/^[+-]/.test(rule)) return null;
  const name = rule.slice(1).toLowerCase();
  if (name === "@all" || isRedisName(name)) return null;
  if (name.startsWith("@")) return IS_CATEGORY.has(name.slice(1)) ? null : "unknownCommand";
  if (commands.named(name) !== null) return null;
  // `+select|0`: a command that has no subcommands, with one first argument.
  const bar = name.lastIndexOf("|");
  const command = rule.startsWith("+") && bar > 0 ? name.slice(0, bar) : "";
  const spec = commands.named(command);
  if ((spec === null && !isRedisName(command)) || hasSpace(name)) return "unknownCommand";
  if (bar === name.length - 1) return "syntax";
  if (command.includes("|")) return "firstOfSubcommand";
  const isPlain = spec === null ? isPlainRedisCommand(command) : spec.subcommands === undefined;
  return isPlain ? null : "unknownCommand";
}

/** True for a rule such as `-cluster|nodes`, which denies a subcommand that has no entry of its own in the table. */
export function deniesFirstArgument(rule: string, commands: CommandNames): boolean {
  const [, command = ""] = /^-([^|]+)\|/.exec(rule) ?? [];
  const spec = commands.named(command);
  return spec !== null && spec.subcommands === undefined;
}

const KNOWN_MAX = 1024;

/** By their texts: scripts of one user come with the same again and again. */
const KNOWN = new Map<string, Access>();

/** {@link Access.from} for one that is not changed any more. */
export function accessOf(text: string): Access {
  let access = KNOWN.get(text);
  if (access !== undefined) return access;
  access = Access.from(text);
  if (KNOWN.size === KNOWN_MAX) KNOWN.clear();
  KNOWN.set(text, access);
  return access;
}
