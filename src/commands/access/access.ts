/**
 * Parses and evaluates a user's ACL rules, which grant access to commands, keys and channels in Redis syntax:
 *
 *     ~orders:* %R~prices:* resetchannels &news -@all +@read +set
 *
 * The rules are stored as text, and are logged with each script so that every replica can check the script's
 * calls. Changing the meaning of a rule, or the categories of an existing command, therefore needs a new
 * feature level.
 */
import { covers, matchesGlob } from "../../machine/keyspace/glob.ts";
import { categoriesOf } from "../redis/command-info.ts";
import { findKeys } from "../command-keys.ts";
import type { RuleFault } from "../error-replies.ts";
import { matchesChannel } from "../redis/pubsub.ts";
import { isPlainRedisCommand, isRedisName } from "../redis/redis-names.ts";
import type { Denial, SessionAccess } from "../session.ts";
import type { CommandSpec } from "../spec.ts";

/** The command table, against which new rules are validated. */
export interface CommandNames {
  /** Looks up a command, ignoring case. `parent|sub` names a subcommand. */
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
  /** True if the command is allowed whatever its arguments, keys and channels are. */
  readonly allowsAnyCall: boolean;
}

export class Access implements SessionAccess {
  #keys: readonly KeyPattern[] = [];
  #channels: readonly string[] = [];
  /** True when commands that no rule names are allowed. */
  #others = false;
  /** The command rules, such as `+get`, `-config|set` or `+@read`. The last matching rule wins. */
  #commands: readonly string[] = [];
  /** Every change of a rule clears it. */
  readonly #verdicts = new Map<CommandSpec, Verdict>();
  #text: string | null = null;

  /** Parses rules in the form that {@link text} returns. */
  static from(text: string): Access {
    const access = new Access();
    for (const rule of text.split(" ")) access.change(rule);
    return access;
  }

  /**
   * Applies one rule. An invalid rule has no effect and returns the reason. Command names are validated
   * separately by {@link commandRuleFault}.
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
      // A rule for a command also replaces the rules for its subcommands.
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
    this.#verdicts.clear();
    this.#text = null;
  }

  /** The rules in the format of ACL LIST. */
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

  /** True if everything is allowed, so that permission checks can be skipped. */
  get isUnbounded(): boolean {
    return this.text === `${ALL_KEYS} &* +@all`;
  }

  /** Returns the globs of the keys that the user may read and, with `isWritten`, also write. */
  readableKeys(isWritten = false): string[] {
    return this.#keys
      .filter(({ reads, writes }) => reads && (writes || !isWritten))
      .map(({ glob }) => glob);
  }

  /** True if the user may run this write command on at least some keys. */
  mayWriteWith(spec: CommandSpec): boolean {
    return this.#mayCall(spec, [spec.name]) && this.#keys.some(({ writes }) => writes);
  }

  /** Returns the reason why the command is denied, or null if it is allowed. The caller has checked the arity. */
  denial(spec: CommandSpec, args: readonly string[]): Denial | null {
    if (this.#verdictOf(spec).allowsAnyCall) return null;
    if (!spec.flags.includes("no_auth") && !this.#mayCall(spec, args)) {
      return { reason: "command", object: spec.name };
    }
    if (!this.#hasAllKeys) {
      for (const { key, flags } of findKeys(spec, args) ?? []) {
        if (!this.#mayUse(key, flags)) return { reason: "key", object: key };
      }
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

  /** True if the user may run all these commands, with any arguments, and may read and write all these keys. */
  allowsAll(commands: readonly CommandSpec[], keys: readonly string[]): boolean {
    return (
      commands.every((spec) => this.#mayCall(spec, [])) &&
      (this.#hasAllKeys || keys.every((key) => this.#mayUse(key, READ_AND_WRITTEN)))
    );
  }

  /** Checks access to a channel. As in Redis, subscribing to a pattern requires a rule with the identical pattern. */
  mayHear(name: string, isPattern: boolean): boolean {
    return this.#channels.some(
      (allowed) =>
        allowed === "*" || (isPattern ? allowed === name : matchesChannel(allowed, name)),
    );
  }

  get #hasAllKeys(): boolean {
    const first = this.#keys[0];
    return first?.glob === "*" && first.reads && first.writes;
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

  #verdictOf(spec: CommandSpec): Verdict {
    let verdict = this.#verdicts.get(spec);
    if (verdict === undefined) {
      verdict = this.#judge(spec);
      this.#verdicts.set(spec, verdict);
    }
    return verdict;
  }

  #mayCall(spec: CommandSpec, args: readonly string[]): boolean {
    const { isAllowed, byFirstArgument } = this.#verdictOf(spec);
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
    const allowsAnyCall =
      isAllowed &&
      byFirstArgument.size === 0 &&
      this.#hasAllKeys &&
      spec.revealedKeys === undefined &&
      (spec.channels === undefined || this.#channels.includes("*"));
    return { isAllowed, byFirstArgument, allowsAnyCall };
  }

  #mayReadAll(pattern: string): boolean {
    return this.#keys.some(({ glob, reads }) => reads && covers(glob, pattern));
  }

  /**
   * Checks access to a key. A command that neither reads nor writes the value, such as EXISTS, needs only a
   * matching pattern.
   */
  #mayUse(key: string, flags: readonly string[]): boolean {
    const isRead = flags.includes("access");
    const isWritten = flags.some((flag) => WRITES.has(flag));
    return this.#keys.some(
      ({ glob, reads, writes }) =>
        (reads || !isRead) && (writes || !isWritten) && matchesGlob(glob, key),
    );
  }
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

/** True if the text contains white space or a NUL byte. */
function hasSpace(text: string): boolean {
  return /[ \t\n\v\f\r\0]/.test(text);
}

/**
 * Validates the name in a `+name`, `-name` or `+@category` rule, and returns null if it is valid. Never call this
 * inside `apply`, because nodes know different commands during an upgrade.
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

const KNOWN_MAX = 1024;

/** Caches parsed rules by their text, because every script of a user carries the same rules. */
const KNOWN = new Map<string, Access>();

/** A script asks once for each command that it calls. */
const last = { text: "", access: Access.from("") };

/** A cached {@link Access.from}. The caller must not modify the result. */
export function accessOf(text: string): Access {
  if (text !== last.text) last.access = knownAccess(text);
  // V8 compares the same string faster than an equal one.
  last.text = text;
  return last.access;
}

function knownAccess(text: string): Access {
  let access = KNOWN.get(text);
  if (access !== undefined) return access;
  access = Access.from(text);
  if (KNOWN.size === KNOWN_MAX) KNOWN.clear();
  KNOWN.set(text, access);
  return access;
}
