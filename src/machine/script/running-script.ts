/** Executes the commands that a running script calls, and enforces the script's restrictions. */
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { commandSteps, writeSteps } from "../keyspace/command-steps.ts";
import { keySlot } from "../../base/slots/key-slots.ts";
import { SCRIPT_COMMAND_STEPS } from "../../base/limits.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { isLimitError, OK } from "../../base/reply.ts";
import {
  FOREIGN_KEY,
  NOT_FROM_SCRIPT,
  TOO_MUCH_WORK,
  WHOLE_KEYSPACE,
  WRITE_IN_READ_ONLY_SCRIPT,
} from "../error-replies.ts";
import type { Item } from "../keyspace/item.ts";
import { exists } from "../keyspace/key-operations.ts";
import { get } from "../keyspace/string-operations.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { COPIED_STEP_BYTES, SCANNED_STEPS, type CompileCost } from "../keyspace/work-counter.ts";
import { withPreviousVersion } from "../locks/lock-view.ts";
import { nameIn, tenantOf } from "../namespace.ts";
import type { EvalOperation, Operation } from "../operation.ts";
import type { OperationHost } from "../operations/definition.ts";
import { applyOperation, isWrite, operationKeys, reportRead } from "../operations/table.ts";
import type { MessageBudget } from "./message-budget.ts";
import type { UndeclaredKeys } from "../receipts/undeclared-keys.ts";
import { closedError } from "../restore/closed-error.ts";
import { EVERY_SLOT } from "../replies/results.ts";
import type { DirectCommands } from "./native-programs.ts";
import type { ScriptHost } from "./port.ts";
import { stepLimitError } from "./step-limit.ts";
import { hasFreeSteps } from "../access/tenant-work.ts";

// The limits of `isSmallHashCall`.
const FEW_TEXTS = 8;
const SMALL_BYTES = 1_024;

export class RunningScript implements ScriptHost, DirectCommands {
  readonly #keyspace: Keyspace;
  readonly #host: OperationHost;
  readonly #messages: MessageBudget;
  readonly #access: string | undefined;
  readonly #keys: readonly string[];
  readonly #keysDb: number;
  /** {@link #keys} as a set, which is built when it is first needed. */
  #declared: ReadonlySet<string> | null = null;
  readonly #undeclared: UndeclaredKeys | null;
  /** False in a transaction, whose commands share one step limit. */
  readonly #isWholeOperation: boolean;
  #readOnly: boolean;
  #calls = 0;
  /** The current database. SELECT changes it only for the rest of the script. */
  #db: number;
  /** The slots that a confined script may touch; null for any other script. */
  readonly #allowedSlots: ReadonlySet<KeySlot> | null;
  /**
   * The first hash slot that the script accessed although the group does not own it or `#allowedSlots` excludes
   * it.
   */
  foreignSlot: KeySlot | null = null;
  /** The first limit error that one of the script's commands returned, even if the script caught it. */
  limitError: ErrorReply | null = null;
  /** Set if the script accessed a slot that a restore or abandon has closed [R1]. The script must then be rolled back. */
  closedError: ErrorReply | null = null;

  constructor(
    host: OperationHost & {
      readonly keyspace: Keyspace;
      readonly messages: MessageBudget;
      readonly undeclaredKeys: UndeclaredKeys | null;
    },
    script: Pick<EvalOperation, "db" | "readOnly" | "access" | "keys" | "confinedTo">,
    isWholeOperation = false,
  ) {
    this.#isWholeOperation = isWholeOperation;
    this.#keyspace = host.keyspace;
    this.#messages = host.messages;
    this.#host = host;
    this.#access = script.access;
    this.#keys = script.keys;
    this.#keysDb = this.#db = script.db;
    this.#undeclared = host.undeclaredKeys;
    this.#allowedSlots =
      script.confinedTo === undefined
        ? null
        : new Set(script.keys.map((key) => keySlot(script.db, key)).concat(script.confinedTo));
    this.#readOnly = script.readOnly;
  }

  get level(): number {
    return this.#keyspace.level;
  }

  call(args: readonly string[]): Reply {
    this.#calls += 1;
    const reply = this.#noteLimit(this.#call(args));
    this.#keyspace.work.addToTotal(copySteps(reply));
    this.#keyspace.work.take(SCANNED_STEPS * this.#keyspace.scanned);
    return reply;
  }

  get tenantStepsMax(): number | null {
    return this.#keyspace.work.stepsMax;
  }

  spent(steps: number): void {
    this.#keyspace.work.addScript(steps);
  }

  get stepsLeft(): number {
    const { stepsMax, scriptStepsLeft } = this.#keyspace.work;
    // A tenant's total is sized for expensive writes, and would allow far too many cheap commands.
    return SCRIPT_COMMAND_STEPS * this.#calls > (stepsMax ?? Infinity) ? 0 : scriptStepsLeft;
  }

  compiled(cost: CompileCost): void {
    this.#keyspace.work.compiled(cost);
  }

  draw(bound: number): number {
    return this.#keyspace.draw(bound);
  }

  #noteLimit(reply: Reply): Reply {
    if (isLimitError(reply)) this.limitError ??= reply;
    return reply;
  }

  #call(args: readonly string[]): Reply {
    this.#keyspace.scanned = 0;
    this.#keyspace.work.require(commandSteps(args));
    if (this.#keyspace.work.isCutShort) return TOO_MUCH_WORK;
    if (this.#keyspace.work.isOverTotal) return stepLimitError(this.#keyspace);
    const command = this.#host.commands.parse(args, this.#db, this.#keyspace.level, this.#access);
    switch (command.kind) {
      case "reply":
        // As in Redis, the read-only error takes precedence over argument errors.
        return this.#readOnly && command.write === true ? WRITE_IN_READ_ONLY_SCRIPT : command.reply;
      case "select":
        this.#db = command.db;
        return OK;
      case "time":
        return timeOf(this.#keyspace.wallMs);
      case "publish":
        // A read-only script runs on one node only, so subscribers on other nodes would miss its messages.
        if (this.#readOnly) return WRITE_IN_READ_ONLY_SCRIPT;
        return this.#publish(nameIn(this.#db, command.channel), command.message, command.sharded);
      case "operation":
        if (this.#readOnly && (command.write || isWrite(command.operation))) {
          return WRITE_IN_READ_ONLY_SCRIPT;
        }
        if (command.write) this.#keyspace.work.meter(writeSteps(command.operation));
        if (command.finish === undefined) return this.#run(command.operation);
        return this.#correctVersion(
          command.operation,
          command.finish(this.#run(command.operation)),
        );
    }
  }

  /** Call this after LOCK.WATCH has compared the versions, because earlier writes of the entry count as a change. */
  #correctVersion({ kind }: Operation, reply: Reply): Reply {
    const { events } = this.#keyspace;
    const isMidEntry = kind === "lock-state" && events.isInOperation;
    return isMidEntry ? withPreviousVersion(reply) : reply;
  }

  #publish(channel: string, message: string, sharded = false): Reply {
    const tenant = tenantOf(this.#db);
    const error = this.#messages.charge(channel.length + message.length, tenant);
    if (error === null) this.#keyspace.events.message(channel, message, sharded);
    return error ?? 0;
  }

  isSmallHashCall(): boolean {
    const keyspace = this.#keyspace;
    if (!this.#isWholeOperation || !hasFreeSteps(keyspace)) return false;
    if (!areFewAndShort(this.#keys) || !areFewAndShort(keyspace.scriptArguments)) return false;
    const database = keyspace.databaseIfInUse(this.#db);
    return this.#keys.every((key) => isAbsentOrSmallHash(database?.get(key)));
  }

  forbidWrites(): void {
    this.#readOnly = true;
  }

  /**
   * Fast paths for native scripts, which skip argument parsing. Undefined if the user's permissions require
   * checking each command.
   */
  get direct(): DirectCommands | undefined {
    if (this.#access === undefined) return this;
    const isAllowed = this.#host.commands.mayCallDirectly?.(this.#access, this.#keys);
    return isAllowed === true ? this : undefined;
  }

  get(key: string): Reply {
    if (!this.#owns(key)) return FOREIGN_KEY;
    this.#recordRead(key);
    return get(this.#keyspace, { db: this.#db, key });
  }

  delete(key: string): Reply {
    return this.#write({ kind: "delete", db: this.#db, keys: [key] });
  }

  exists(key: string): Reply {
    if (!this.#owns(key)) return FOREIGN_KEY;
    this.#recordRead(key);
    return exists(this.#keyspace, this.#db, key) ? 1 : 0;
  }

  setFor(key: string, value: string, milliseconds: number): Reply {
    return this.#write({
      kind: "set",
      db: this.#db,
      key,
      value,
      when: "always",
      compare: "",
      expireMode: "after",
      expireMs: milliseconds,
      answer: "status",
    });
  }

  expireAfter(key: string, milliseconds: number): Reply {
    return this.#write({
      kind: "expire",
      db: this.#db,
      key,
      expireMode: "after",
      expireMs: milliseconds,
      condition: "always",
    });
  }

  timeToLive(key: string): Reply {
    return this.#run({ kind: "ttl", db: this.#db, key, unit: "ms", absolute: false });
  }

  #recordRead(key: string): void {
    const { events } = this.#keyspace;
    if (events.wantsReads) events.keysRead([nameIn(this.#db, key)]);
  }

  #isDeclared(key: string): boolean {
    if (this.#db !== this.#keysDb) return false;
    if (this.#keys.length <= FEW_TEXTS) return this.#keys.includes(key);
    return (this.#declared ??= new Set(this.#keys)).has(key);
  }

  #owns(key: string): boolean {
    if (this.#undeclared !== null && !this.#isDeclared(key)) this.#undeclared.add(this.#db, key);
    const isAllowed = this.#allowedSlots?.has(keySlot(this.#db, key)) !== false;
    const { ownership, restoreState } = this.#keyspace;
    if (isAllowed && ownership.owns(this.#db, key)) {
      if (restoreState.isActive)
        this.closedError ??= restoreState.slotsError([keySlot(this.#db, key)]);
      return this.closedError === null;
    }
    this.foreignSlot ??= keySlot(this.#db, key);
    this.limitError ??= FOREIGN_KEY;
    return false;
  }

  #write(operation: Operation): Reply {
    return this.#readOnly ? WRITE_IN_READ_ONLY_SCRIPT : this.#noteLimit(this.#run(operation));
  }

  #run(operation: Operation): Reply {
    const keys = operationKeys(operation);
    for (const key of keys) if (!this.#owns(key)) return FOREIGN_KEY;
    const { restoreState } = this.#keyspace;
    if (restoreState.isActive) this.closedError ??= closedError(this.#keyspace, operation);
    if (this.closedError !== null) return this.closedError;
    reportRead(this.#keyspace, operation);
    if (operation.kind === "command") return applyOperation(this.#keyspace, operation, this.#host);
    if (operation.kind === "eval" || !("db" in operation)) return NOT_FROM_SCRIPT;
    // Reject whole-database commands if this group owns only part of the database, because the result would be
    // incomplete.
    if (keys.length === 0 && this.#keyspace.ownership.partOf(this.#db) < 1) return WHOLE_KEYSPACE;
    if (keys.length === 0 && this.#allowedSlots !== null) {
      this.foreignSlot ??= EVERY_SLOT;
      return WHOLE_KEYSPACE;
    }
    // A script has no session to bind a lock to, and cannot claim a ticket later.
    if (operation.kind === "lock-acquire" && (operation.bind || operation.async)) {
      return NOT_FROM_SCRIPT;
    }
    if (operation.kind === "lock-acquire-all" && (operation.bind || operation.provisional)) {
      return NOT_FROM_SCRIPT;
    }
    return applyOperation(this.#keyspace, inScript(operation), this.#host);
  }
}

function areFewAndShort(texts: readonly string[]): boolean {
  return texts.length <= FEW_TEXTS && texts.every(({ length }) => length <= SMALL_BYTES);
}

function isAbsentOrSmallHash(item: Item | undefined): boolean {
  if (item === undefined) return true;
  const { content, lock } = item;
  return (
    lock === null && content?.type === "hash" && !content.leases && content.bytes <= SMALL_BYTES
  );
}

/** Returns the steps for passing a reply to Lua. */
function copySteps(reply: Reply): number {
  if (typeof reply === "string") return Math.floor(reply.length / COPIED_STEP_BYTES);
  if (typeof reply !== "object" || reply === null) return 0;
  if (!("kind" in reply))
    return reply.reduce<number>((steps, item) => steps + SCANNED_STEPS + copySteps(item), 0);
  if (reply.kind === "map") return copySteps(reply.entries);
  return reply.kind === "set" ? copySteps(reply.items) : 0;
}

/** Converts a blocking operation to a non-blocking one, because scripts never block [L14]. */
function inScript(operation: Operation): Operation {
  if (operation.kind === "lock-acquire" || operation.kind === "lock-acquire-all") {
    return operation.waitMs === 0 ? operation : { ...operation, waitMs: 0 };
  }
  return operation;
}

/** TIME: seconds and microseconds of the entry's wall clock, so that replicas agree. */
function timeOf(wallMs: number): Reply {
  const seconds = Math.floor(wallMs / 1000);
  return [String(seconds), String((wallMs - seconds * 1000) * 1000)];
}
