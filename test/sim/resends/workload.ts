/**
 * The commands of one stream, and the checks of their effects. Each stream has its own keys, and every effect leaves a
 * trace in the final state, so the checks need no knowledge of receipts.
 */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { lock, set } from "../../machine/machine-fixture.ts";
import { acquire } from "../../replica/lock-world.ts";
import { Violation } from "../checkers/checker.ts";
import { RELEASE_ORDER } from "../checkers/release-order.ts";
import { CALL } from "../script-engine.ts";
import { Command } from "./command.ts";

const AT_MOST_ONCE = "a named write takes effect at most once [S1]";
const TRUE_REPLIES = "a resent command gets its real result or UNKNOWN [S3]";
const IN_ORDER = "commands on one key keep their order [S4]";

/** No other client uses this database. */
const db = 15;

const UNLOCK =
  'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';

const SHAS = new Map([CALL, UNLOCK].map((body) => [body, HASHES.sha1(body)]));

/** Reads the final state. */
export type Inspect = (operation: Operation) => Reply;

/** A string to which each write appends its own token. */
class Log {
  readonly key: string;
  /** By token. `lengthOf` finds the new length of the string in a result. */
  readonly writes = new Map<string, { command: Command; lengthOf: (result: Reply) => Reply }>();
  /** `after` has the writes that had succeeded when the read was sent. */
  readonly reads: { readonly command: Command; readonly after: readonly string[] }[] = [];

  constructor(key: string) {
    this.key = key;
  }
}

export class Workload {
  readonly commands: Command[] = [];
  readonly #random: Prng;
  readonly #prefix: string;
  readonly #leaseMs: number;
  readonly #logs: readonly [Log, Log, Log];
  readonly #increments: Command[] = [];
  readonly #checks: ((inspect: Inspect) => void)[] = [];
  #last = 0;

  /** {@link checkEffects} needs a lease that outlasts the run. */
  constructor(random: Prng, id: number, leaseMs: number) {
    this.#leaseMs = leaseMs;
    this.#random = random;
    this.#prefix = `stream${id}`;
    const log = (name: string): Log => new Log(`${this.#prefix}:${name}`);
    this.#logs = [log("left"), log("right"), log("undeclared")];
  }

  /** The keys that are worth moving. */
  get keys(): readonly string[] {
    return [...this.#logs.map(({ key }) => key), this.#counter];
  }

  get #counter(): string {
    return `${this.#prefix}:counter`;
  }

  /** Returns the commands to send next. */
  next(): readonly Command[] {
    const first = this.commands.length;
    const [left, right, undeclared] = this.#logs;
    const log = this.#random.pick([left, right, undeclared]);
    this.#random.pick([
      ...Array.from({ length: 3 }, () => () => this.#append(log)),
      () => this.#appendByScript(log, [log.key]),
      () =>
        this.#appendByScript(undeclared, this.#random.pick([[this.#counter], [this.#counter], []])),
      () => this.#appendToBoth(left, right),
      () => this.#read(log),
      () => this.#increments.push(this.#add({ kind: "increment", db, key: this.#counter, by: 1n })),
      () => this.#lockAndUnlock(),
      () => this.#useAndUnlock(),
      () => this.#acquire(),
      () => this.#deleteAndSet(),
    ])();
    return this.commands.slice(first);
  }

  /** Returns the operation of one copy. A node leaves out the body of a script that it believes to be cached. */
  copyOf({ operation }: Command): Operation {
    const isCached = operation.kind === "eval" && this.#random.chance(1, 4);
    return isCached ? { ...operation, body: null } : operation;
  }

  /**
   * The checks that hold even if a disaster has lost acknowledged writes.
   *
   * Allowed by backup.md: "Recent writes may be lost"
   */
  checkRepeats(inspect: Inspect): void {
    for (const command of this.commands) {
      if (command.operation.kind === "get") continue;
      const results = command.results.map((result) => withoutLease(command, result));
      if (new Set(results).size > 1)
        fail(AT_MOST_ONCE, "its copies have different results", command);
      if (command.outcome === "rejected" && results.length > 0) {
        fail(TRUE_REPLIES, "a copy has run, although the reply is a rejection", command);
      }
    }
    for (const log of this.#logs) {
      const tokens = tokensOf(inspect({ kind: "get", db, key: log.key }));
      const repeated = tokens.find((token, at) => tokens.indexOf(token) !== at);
      if (repeated !== undefined)
        fail(AT_MOST_ONCE, "it ran twice", log.writes.get(repeated)?.command);
    }
  }

  checkEffects(inspect: Inspect): void {
    for (const log of this.#logs) {
      const tokens = tokensOf(inspect({ kind: "get", db, key: log.key }));
      checkWrites(log, tokens);
      checkReads(log, tokens);
    }
    const count = Number(inspect({ kind: "get", db, key: this.#counter }));
    const done = this.#increments.filter(({ outcome }) => outcome === "done").length;
    const possible = this.#increments.filter(({ outcome }) => outcome !== "rejected").length;
    if (count < done || count > possible) {
      fail(AT_MOST_ONCE, `${this.#counter} is ${count} after ${done} to ${possible} increments`);
    }
    for (const check of this.#checks) check(inspect);
  }

  #add(operation: Operation): Command {
    const command = new Command(operation);
    this.commands.push(command);
    return command;
  }

  #unique(): string {
    this.#last += 1;
    return `${this.#prefix}.${this.#last};`;
  }

  /** Returns a new key, in the slot of one of the logs. */
  #newKey({ key }: Log = this.#random.pick(this.#logs)): string {
    return `{${key}}${this.#unique()}`;
  }

  #append(log: Log): void {
    const value = this.#unique();
    const command = this.#add({ kind: "append", db, key: log.key, value });
    log.writes.set(value, { command, lengthOf: (result) => result });
  }

  #appendByScript(log: Log, keys: readonly string[]): void {
    const value = this.#unique();
    const command = this.#add(script(CALL, keys, ["append", log.key, value]));
    log.writes.set(value, { command, lengthOf: (result) => result });
  }

  #appendToBoth(...logs: readonly Log[]): void {
    const value = this.#unique();
    const operations = logs.map(({ key }) => ({ kind: "append", db, key, value }) as const);
    const command = this.#add({ kind: "transaction", watched: [], operations });
    for (const [at, log] of logs.entries()) {
      log.writes.set(value, { command, lengthOf: (result) => (result as Reply[])[at] ?? null });
    }
  }

  #read(log: Log): void {
    const done = [...log.writes].filter(([, { command }]) => command.outcome === "done");
    const command = this.#add({ kind: "get", db, key: log.key });
    log.reads.push({ command, after: done.slice(-3).map(([token]) => token) });
  }

  #lockAndUnlock(): void {
    const [key, owner] = [this.#newKey(), this.#unique()];
    const take = this.#add({ ...lock(key, owner, this.#leaseMs), db });
    const release = this.#add(script(UNLOCK, [key], [owner]));
    this.#checks.push((inspect) => {
      if (take.results.includes(null)) fail(AT_MOST_ONCE, "it met its own lock", take);
      if (take.outcome !== "done" || release.outcome !== "done") return;
      if (release.reply !== 1) fail(IN_ORDER, "it did not find the lock", release);
      if (inspect({ kind: "get", db, key }) !== null) fail(AT_MOST_ONCE, "it ran again", take);
    });
  }

  /** Reads or writes data, and releases its lock in the same pipeline. */
  #useAndUnlock(): void {
    const [key, data, owner] = [this.#newKey(), this.#newKey(), this.#unique()];
    this.#add({ ...lock(key, owner, this.#leaseMs), db });
    const use = this.#add(
      this.#random.pick<Operation>([
        { kind: "get", db, key: data },
        { kind: "append", db, key: data, value: "own;" },
      ]),
    );
    this.#add(script(UNLOCK, [key], [owner])).nextHolder = {
      kind: "append",
      db,
      key: data,
      value: "next;",
    };
    this.#checks.push((inspect) => {
      if (use.outcome !== "done" || !use.ordersReleases) return;
      if (use.reply === "next;" || inspect({ kind: "get", db, key: data }) === "next;own;")
        fail(RELEASE_ORDER, "it followed the next holder's write", use);
    });
  }

  /** A second run would add a hold, and a withdrawal by the node that the agent has left would release the lock. */
  #acquire(): void {
    const [key, owner] = [this.#newKey(), this.#unique()];
    const terms = { db, ttlMs: this.#leaseMs, waitMs: 0, reentrant: true };
    const command = this.#add(acquire(key, owner, terms));
    this.#checks.push((inspect) => {
      const isHeld = inspect({ kind: "get", db, key }) === owner;
      if (command.results.some((result) => (result as Reply[] | null)?.[2] !== 1)) {
        fail(AT_MOST_ONCE, "it has more than one hold", command);
      }
      if (command.outcome === (isHeld ? "rejected" : "done")) {
        fail(TRUE_REPLIES, `the lock is ${isHeld ? "held" : "free"}`, command);
      }
    });
  }

  /** The DEL is split whenever its keys are in different groups. */
  #deleteAndSet(): void {
    const keys = this.#logs.slice(1).map((log) => this.#newKey(log));
    const fill = () => keys.map((key) => this.#add(set(key, this.#unique(), { db })));
    const [before, remove, after] = [fill(), this.#add({ kind: "delete", db, keys }), fill()];
    this.#checks.push((inspect) => {
      if ([...before, remove, ...after].some(({ outcome }) => outcome !== "done")) return;
      if (remove.reply !== keys.length) fail(TRUE_REPLIES, "it missed a key", remove);
      if (keys.some((key) => inspect({ kind: "get", db, key }) === null)) {
        fail(AT_MOST_ONCE, "it deleted a later value", remove);
      }
    });
  }
}

function isOrdered(key: string, command: Command): boolean {
  return command.ordersUndeclaredKeys || !key.endsWith(":undeclared");
}

function checkWrites({ key, writes }: Log, tokens: readonly string[]): void {
  const lengths = new Map<string, number>();
  let [length, offset] = [0, 0];
  for (const token of tokens) {
    length += token.length;
    lengths.set(token, length);
    const command = writes.get(token)?.command;
    // A command with an unknown outcome may take effect at any later time.
    // Allowed by guarantees.md: "The command may have run, or may run later."
    if (command?.outcome !== "done") continue;
    if (command.offset < offset && isOrdered(key, command))
      fail(IN_ORDER, `it ran after a later write to ${key}`, command);
    offset = command.offset;
  }
  for (const [token, { command, lengthOf }] of writes) {
    if (command.outcome === "rejected" && lengths.has(token)) fail(TRUE_REPLIES, "it ran", command);
    if (command.results.some((result) => lengthOf(result) !== lengths.get(token))) {
      fail(TRUE_REPLIES, `${key} had length ${lengths.get(token)} after it`, command);
    }
  }
}

function checkReads({ key, reads, writes }: Log, tokens: readonly string[]): void {
  for (const { command, after } of reads) {
    if (command.outcome !== "done") continue;
    const seen = tokensOf(command.reply ?? null);
    if (
      seen.some((token, at) => token !== tokens[at]) ||
      !after.every((one) => seen.includes(one))
    ) {
      fail(TRUE_REPLIES, `it is no current value of ${key}`, command);
    }
    const isLater = (token: string): boolean =>
      (writes.get(token)?.command.offset ?? 0) > command.offset;
    if (seen.some(isLater) && isOrdered(key, command))
      fail(IN_ORDER, "it saw a later write", command);
  }
}

function script(body: string, keys: readonly string[], args: readonly string[]): Operation {
  return { kind: "eval", db, sha: SHAS.get(body) ?? "", body, keys, args, readOnly: false };
}

function tokensOf(value: Reply): readonly string[] {
  return typeof value === "string" ? (value.match(/[^;]+;/g) ?? []) : [];
}

function withoutLease({ operation }: Command, result: Reply): string {
  const isGrant = operation.kind === "lock-acquire" && Array.isArray(result);
  const kept = isGrant ? (result as readonly Reply[]).with(1, 0) : result;
  return JSON.stringify(kept, (_, part: unknown) =>
    typeof part === "bigint" ? Number(part) : part,
  );
}

function fail(rule: string, problem: string, command?: Command): never {
  throw new Violation(rule, command === undefined ? problem : `${problem}: ${command.describe()}`);
}
