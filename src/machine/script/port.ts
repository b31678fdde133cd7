/**
 * The interface between the state machine and the script engine.
 *
 * The engine runs a script against a {@link ScriptHost} and keeps no replicated state. The state machine
 * caches scripts, executes the commands that they call, and rolls back a script that exceeds a limit.
 */
import type { ErrorReply, Reply } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { CommandOperation, Operation } from "../operation.ts";

/** The machine as a running script may use it. */
export interface ScriptHost {
  /** `redis.call`: executes one command of the script; an error reply is raised or returned by the engine. */
  call(args: readonly string[]): Reply;
  /** Steps that the last `call` costs for the elements and keys that it has gone through. */
  readonly scanSteps?: number;
  /** The limit of a tenant with a RATE, for the steps and, at their price, for the allocated bytes; null for others. */
  readonly tenantStepsMax?: number | null;
  /** Called when such a tenant's script has ended in Lua, with its cost in steps. Native scripts cost nothing. */
  spent?(steps: number): void;
  /** `redis.log`: level 0 (debug) to 3 (warning). Nothing depends on it. */
  log?(level: number, text: string): void;
  /** Called before the first command of a script that declared `#!lua flags=no-writes`. */
  forbidWrites?(): void;
  /** Short cuts of `call` for scripts that run natively; without them those use `call`. */
  readonly direct?: DirectCommands | undefined;
}

/**
 * Commands of the frequent lock scripts without an argument array to build and parse. Each does and
 * answers exactly what `call` would with the command named. They are for the keys of the script alone. Milliseconds are whole, at least 1 and
 * below 2^52.
 */
export interface DirectCommands {
  /** `GET key` */
  get(key: string): Reply;
  /** `DEL key` */
  delete(key: string): Reply;
  /** `EXISTS key` */
  exists(key: string): Reply;
  /** `SET key value PX milliseconds` */
  setFor(key: string, value: string, milliseconds: number): Reply;
  /** `PEXPIRE key milliseconds` */
  expireAfter(key: string, milliseconds: number): Reply;
  /** `PTTL key` */
  timeToLive(key: string): Reply;
}

/** How a script ended. */
export type ScriptOutcome =
  /** It returned or raised; `reply` may be an error. Effects so far stay, as in Redis. */
  | { readonly kind: "done"; readonly reply: Reply }
  /** It broke a bound (instructions, memory, depth): all effects must be undone. */
  | { readonly kind: "aborted"; readonly reply: Reply };

export interface ScriptRun {
  readonly sha: string;
  readonly body: string;
  readonly keys: readonly string[];
  readonly args: readonly string[];
  readonly readOnly: boolean;
  /** The feature level, which decides how commands and errors behave, see `feature-level.ts`. */
  readonly level: number;
  /** The protocol of the calling client does not matter: values convert by RESP2 rules unless the script asks `redis.setresp(3)`. */
}

/** Runs Lua 5.1 scripts; deterministic: same script, arguments and host answers, same outcome. */
export interface ScriptEngine {
  /** The error for a body that does not compile, or null. Keeps the compiled form for all levels. */
  compile(sha: string, body: string, level: number): ErrorReply | null;
  run(run: ScriptRun, host: ScriptHost): ScriptOutcome;
}

/** The table of commands as the machine needs it, given by the composition root. */
export interface MachineCommands {
  /** Runs a command of the log, or a read, on the state. */
  execute(keyspace: Keyspace, command: CommandOperation): Reply;
  /**
   * The command that a script calls: the operation for `args` (name first), an error text as Redis gives it inside
   * scripts, or a finished reply. `access` is that of the script's operation.
   */
  parse(args: readonly string[], db: number, level: number, access?: string): ScriptCommand;
  /** True when `access` allows all {@link DirectCommands} on these keys. Left out: each call is looked at. */
  mayCallDirectly?(access: string, keys: readonly string[]): boolean;
}

export type ScriptCommand =
  | {
      readonly kind: "operation";
      readonly operation: Operation;
      readonly write: boolean;
      /** The script's answer, made from the machine's. */
      readonly finish?: (reply: Reply) => Reply;
    }
  | { readonly kind: "select"; readonly db: number }
  /** A message for subscribers, if the script comes to its end. */
  | {
      readonly kind: "publish";
      readonly channel: string;
      readonly message: string;
      readonly sharded?: true;
    }
  | { readonly kind: "time" }
  /** `write`: a command that writes was refused for its arguments. */
  | { readonly kind: "reply"; readonly reply: Reply; readonly write?: boolean };
