/**
 * Owns the offsets of a stream on one node, and decides for each command whether to run, hold or refuse it, or to close
 * the connection. It does no I/O: `stream.ts` carries out the decisions. An offset names the command that ends there.
 *
 *                              ┌── command without a receipt ──▶ awaiting-tie ─────── agent agrees to stay ─────┐
 *     restoring ──▶ open ──────┼── wait or login ──────────────▶ awaiting-delivery ── agent has the reply ──────┼─▶ open
 *         │                    └── resent redirect is rejected ▶ refusing ─────────── agent has the rejection ──┘
 *         └──▶ login-refused
 *
 * A command is _resent_ if an earlier node may have run it, or may still run it:
 *
 *     replayed  │ resent                         │ new
 *     ──────────┴────────────────────────────────┴──────────▶ offset
 *            answered, when opened          resentThrough
 *
 * - A replayed command only restores the connection, and its reply is dropped.
 * - A resent command with a name runs, and its group returns the receipt of any earlier copy [S1].
 * - A resent wait that has been undone runs again, or returns UNKNOWN if that is unsafe (`named-waits.ts`).
 * - A resent command without a name runs only if the agent knows that no node has started it [S8].
 *
 * A _redirect_ (a login, SELECT or MULTI) changes the user, database or transaction of the later commands, and a receipt
 * is found only if all copies agree on those. One node may accept a redirect that another rejects, so the commands
 * behind it wait until the agent has its reply [S10]. MULTI and a valid SELECT are too frequent to cost that round
 * trip. Every node therefore assumes that they succeed, and the node that rejects one starts nothing behind it.
 */
import type { OpenFrame } from "../../agent/frames.ts";
import { assert } from "../../base/assert.ts";
import type { SwitchKind } from "../../commands/traits.ts";

/** The properties of a command that decide whether it runs. */
export interface CommandFacts {
  readonly offset: number;
  readonly kind: SwitchKind;
  /** `assumed` is for MULTI and a valid SELECT, and `awaited` for any other redirect. */
  readonly redirect: "none" | "assumed" | "awaited";
  /** `tied` is for an EXEC whose transaction includes a command without a receipt. */
  readonly exec: "none" | "plain" | "tied";
}

/** The situation of the connection when a command is decided. */
export interface Situation {
  /** True if all earlier commands are answered. */
  readonly isInOrder: boolean;
  readonly hasTransaction: boolean;
}

export type Decision =
  /**
   * Ask again once the earlier commands are answered (`order`), or once the state has changed. For `tie`, the caller must
   * ask the agent.
   */
  | { readonly action: "hold"; readonly until: "order" | "tie" | "state" }
  /** Reply with an error: the agent's login has failed, or another node may have run the command. */
  | { readonly action: "refuse"; readonly because: "login" | "resent" }
  | { readonly action: "close" }
  | Run;

export interface Run {
  readonly action: "run";
  /**
   * - `named`, `named-wait`: with a receipt. A wait also carries the stream's attempt.
   * - `unnamed`: without a receipt.
   * - `pinning`: likewise, and the stream has ceased to be resumable.
   */
  readonly as: "named" | "named-wait" | "unnamed" | "pinning";
  /** True for an EXEC whose commands without a receipt may have run elsewhere, and must be refused. */
  readonly refusesUnnamed: boolean;
}

type State =
  /** The commands that recreate the connection's settings are running. The agent's input is held. */
  | { readonly kind: "restoring" }
  | { readonly kind: "open" }
  /** [S8] The command at `offset` is held until the agent has agreed to keep the stream on this link. */
  | { readonly kind: "awaiting-tie"; readonly offset: number }
  /** [S10] The barrier: later commands are held until the agent has the reply at `offset`, and then count as new. */
  | { readonly kind: "awaiting-delivery"; readonly offset: number }
  /**
   * This node has rejected a redirect, behind which an earlier node may have run commands. It refuses those, up to
   * `through`. It also refuses new ones until the agent has the reply at `rejection`, because the next node could
   * accept the redirect and run them again.
   */
  | { readonly kind: "refusing"; readonly through: number; readonly rejection: number }
  /** The agent's login has failed on a new stream. Every command gets that error. */
  | { readonly kind: "login-refused" };

const OPEN: State = { kind: "open" };

const HOLD = {
  order: { action: "hold", until: "order" },
  tie: { action: "hold", until: "tie" },
  state: { action: "hold", until: "state" },
} as const;

const REFUSE = {
  login: { action: "refuse", because: "login" },
  resent: { action: "refuse", because: "resent" },
} as const;

const CLOSE = { action: "close" } as const;

export class StreamProgress {
  #state: State;

  // What the agent has reported about the earlier links.
  /** Where the agent's input starts. It is before {@link #replayedThrough} only inside a transaction. */
  readonly #inputStart: number;
  /** The application had the replies up to here when the stream was opened. */
  readonly #replayedThrough: number;
  /** The commands up to here are resent. It falls only at a barrier, behind which no node has started anything. */
  #resentThrough: number;
  /** Of the commands that need a tie, those up to here may have started. */
  readonly #startedThrough: number;

  // Invariant: restart <= answered, delivered <= answered, and answered <= decided.
  /** The last command that was not held, and the one before it. They only grow. */
  #decided: number;
  #previous = 0;
  /** The last command whose reply is in the output. It only grows. */
  #answered: number;
  /** The agent has the replies up to here. */
  #delivered: number;
  /** The next node would start here: at `answered`, or at the MULTI of the open transaction. */
  #restart: number;
  /** The receipts up to here are not released: their commands were resent, or may still be undone [S2]. It only grows. */
  #keptThrough: number;
  /** The commands up to here get no name, so the stream cannot be resumed until they are answered. */
  #unnamedThrough = 0;
  /** The command for which the agent has last agreed to stay. */
  #tiedAt: number | null = null;

  /** True once the connection depends on this node for good. `unnamedThrough` is then infinite. */
  #isPinned = false;
  /** True if a transaction is open at `answered`. */
  #isInTransaction: boolean;
  /** True if the open transaction includes a redirect, which takes effect at its EXEC. */
  #hasQueuedRedirect = false;

  constructor(frame: Pick<OpenFrame, "restart" | "answered" | "resentThrough" | "history">) {
    const { restart, answered, resentThrough, history } = frame;
    this.#state = { kind: "restoring" };
    this.#inputStart = restart;
    this.#replayedThrough = answered;
    this.#resentThrough = resentThrough;
    this.#startedThrough = history.tiedThrough;
    this.#decided = answered;
    this.#answered = answered;
    this.#delivered = answered;
    this.#restart = restart;
    this.#keptThrough = resentThrough;
    this.#isInTransaction = restart < answered;
    this.#check();
  }

  get state(): State["kind"] {
    return this.#state.kind;
  }

  get answered(): number {
    return this.#answered;
  }

  get restart(): number {
    return this.#restart;
  }

  /** A write may release the receipts in `releaseAfter < offset <= releaseThrough`. */
  get releaseAfter(): number {
    return this.#keptThrough;
  }

  get releaseThrough(): number {
    return this.#delivered;
  }

  get isInTransaction(): boolean {
    return this.#isInTransaction;
  }

  /** False while a command without a name may have started, and is not answered. */
  get isResumable(): boolean {
    return this.#answered >= this.#unnamedThrough;
  }

  /** True if the last answered command has a barrier behind it. The agent must then confirm its reply. */
  get isAtBarrier(): boolean {
    return this.#state.kind === "awaiting-delivery" && this.#state.offset === this.#answered;
  }

  /** True if no node has run or answered any of the outstanding commands. */
  get isUntouched(): boolean {
    return this.#resentThrough === 0 && this.#answered === this.#replayedThrough;
  }

  /** True if all commands before the last decided one are answered. */
  get isAtLastCommand(): boolean {
    return this.#answered >= this.#previous;
  }

  /** True if this node has started none of the agent's input, or none behind the unanswered barrier at `offset`. */
  holdsInputBehind(offset: number): boolean {
    const state = this.#state;
    if (state.kind === "restoring") return true;
    return state.kind === "awaiting-delivery" && state.offset === offset && this.#answered < offset;
  }

  isReplayed(offset: number): boolean {
    return offset <= this.#replayedThrough;
  }

  isResent(offset: number): boolean {
    return offset <= this.#resentThrough;
  }

  /** True for the last of the commands that recreate the connection's settings. */
  endsRestoring(offset: number): boolean {
    return this.#state.kind === "restoring" && offset === this.#inputStart;
  }

  /** Ends the state `restoring`. Call it at once if the connection has no settings. */
  restored(outcome: "open" | "login-refused"): void {
    assert(this.#state.kind === "restoring", "a stream is restored once");
    this.#state = { kind: outcome };
  }

  /** Commands must come in order. After `hold`, the same command must come again. */
  decide(command: CommandFacts, situation: Situation): Decision {
    const decision = this.#decide(command, situation);
    if (decision.action === "hold") return decision;
    const { offset, redirect } = command;
    assert(this.isReplayed(offset) || offset > this.#decided, "a command is decided once");
    this.#previous = this.#decided;
    this.#decided = Math.max(this.#decided, offset);
    if (situation.hasTransaction && redirect !== "none") this.#hasQueuedRedirect = true;
    return decision;
  }

  #decide(command: CommandFacts, situation: Situation): Decision {
    const state = this.#state;
    switch (state.kind) {
      case "restoring":
        return command.offset > this.#inputStart
          ? HOLD.state
          : this.#decideOpen(command, situation);
      case "open":
        return this.#decideOpen(command, situation);
      case "awaiting-tie":
      case "awaiting-delivery":
        return HOLD.state;
      case "refusing":
        return this.#decideRefusing(state, command, situation);
      case "login-refused":
        return REFUSE.login;
    }
  }

  #decideOpen(command: CommandFacts, situation: Situation): Decision {
    const { offset, kind } = command;
    if (kind === "plain") return this.#run(offset, "named");
    if (kind === "setting") return this.#decideSetting(command, situation);
    if (kind === "unrepeatable")
      return this.isResent(offset) ? REFUSE.resent : this.#run(offset, "unnamed");
    if (!isWait(kind) || !this.#mayHaveName(offset) || offset <= this.#startedThrough)
      return this.#decideWithoutReceipt(command, situation);
    // This must not depend on the reply, because another node may accept a command that this one rejects.
    if (this.#needsBarrier(command)) this.#state = { kind: "awaiting-delivery", offset };
    return this.#run(offset, "named-wait");
  }

  /** A setting waits for the earlier commands, so that the recorded settings always belong to the answered offset. */
  #decideSetting(command: CommandFacts, { isInOrder }: Situation): Decision {
    const { offset, exec } = command;
    if (!isInOrder) return HOLD.order;
    const mayHaveStarted = offset <= this.#startedThrough;
    if (exec === "tied" && !mayHaveStarted && this.#needsTie(offset)) return this.#askTie(offset);
    if (this.#needsBarrier(command)) this.#raiseBarrier(offset);
    return this.#run(offset, "named", exec === "tied" && mayHaveStarted);
  }

  /** [S8] Only one node may ever start such a command. */
  #decideWithoutReceipt({ offset, kind }: CommandFacts, { isInOrder }: Situation): Decision {
    // The previous node undoes a wait or a session, even if its reply were delivered from here.
    if (offset <= this.#startedThrough) return kind === "tied" ? REFUSE.resent : CLOSE;
    // The earlier commands can still switch until they are answered.
    if (!this.#isPinned && this.#needsTie(offset))
      return isInOrder ? this.#askTie(offset) : HOLD.order;
    if (kind === "tied") return this.#run(offset, "unnamed");
    this.#unnamedThrough = Infinity;
    this.#isPinned ||= kind !== "blocking";
    return this.#run(offset, "pinning");
  }

  #decideRefusing(
    state: State & { readonly kind: "refusing" },
    command: CommandFacts,
    situation: Situation,
  ): Decision {
    const { offset } = command;
    if (offset > state.through && this.#delivered >= state.rejection) {
      this.#state = OPEN;
      return this.#decideOpen(command, situation);
    }
    // The command gets no barrier here, but the next node would rely on one.
    const rejection = this.#needsBarrier(command) ? offset : state.rejection;
    this.#refuse(offset, rejection);
    if (!situation.isInOrder) return HOLD.order;
    const changesOnlySettings = command.kind === "setting" && command.exec === "none";
    return changesOnlySettings ? this.#run(offset, "unnamed") : REFUSE.resent;
  }

  /** Records a reply, which must not be that of a replayed command. `received` is the end of the input so far. */
  replied(
    command: CommandFacts,
    reply: {
      readonly isError: boolean;
      readonly wasNamedWait: boolean;
      readonly hasTransaction: boolean;
      readonly received: number;
    },
  ): "continue" | "close" {
    const { offset, kind, redirect } = command;
    assert(offset >= this.#answered, "commands are answered in order");
    this.#answered = offset;
    const isRejected = kind === "setting" && redirect !== "none" && reply.isError;
    const outcome = isRejected && !this.#isInTransaction ? this.#rejected(offset) : "continue";
    if (kind === "setting") {
      this.#isInTransaction = reply.hasTransaction;
      this.#hasQueuedRedirect &&= reply.hasTransaction;
    } else if (reply.wasNamedWait) {
      if (reply.isError) this.#keptThrough = Math.max(this.#keptThrough, offset);
    } else if (kind === "blocking" && !this.#isPinned && this.#state.kind !== "refusing") {
      // The commands behind a long wait have stamps that are too old for receipts.
      this.#unnamedThrough = reply.received;
    }
    if (!this.#isInTransaction) this.#restart = offset;
    this.#check();
    return outcome;
  }

  /** [S1] Another node may accept the redirect, and run the later commands in another database or under other names. */
  #rejected(offset: number): "continue" | "close" {
    const { kind } = this.#state;
    // No later command has started: a login runs alone, and MULTI and SELECT start with an empty reply queue, which
    // messages bypass. Closing only limits the damage if that ever changes.
    if (this.#decided > offset) return "close";
    if (kind === "refusing") this.#refuse(offset, offset);
    else if (kind !== "open") return "continue";
    else if (offset >= this.#resentThrough) this.#raiseBarrier(offset);
    else if (this.#mayHaveBarrier(offset)) this.#refuse(offset, offset);
    else return "close";
    return "continue";
  }

  /** Records what the agent has. Returns true if that ends the barrier, so that a held command must be decided again. */
  delivered(offset: number): boolean {
    this.#delivered = Math.min(offset, this.#answered);
    const state = this.#state;
    if (state.kind !== "awaiting-delivery" || state.offset !== this.#delivered) return false;
    this.#resentThrough = Math.min(this.#resentThrough, this.#answered);
    this.#state = OPEN;
    return true;
  }

  /** The agent has agreed to stay. The held command must be decided again. */
  tied(): void {
    const state = this.#state;
    assert(state.kind === "awaiting-tie", "only a requested tie is confirmed");
    this.#tiedAt = state.offset;
    this.#state = OPEN;
  }

  #run(offset: number, wanted: Run["as"], refusesUnnamed = false): Run {
    const as = wanted === "named" && !this.#mayHaveName(offset) ? "unnamed" : wanted;
    return { action: "run", as, refusesUnnamed };
  }

  #mayHaveName(offset: number): boolean {
    return !this.isReplayed(offset) && offset > this.#unnamedThrough;
  }

  #needsTie(offset: number): boolean {
    return this.#tiedAt !== offset;
  }

  #askTie(offset: number): Decision {
    this.#state = { kind: "awaiting-tie", offset };
    return HOLD.tie;
  }

  /** [S10] True if every node holds the later commands until the agent has this one's reply. */
  #needsBarrier({ kind, redirect, exec }: CommandFacts): boolean {
    if (kind !== "setting") return kind === "blocking" || kind === "queueing";
    return exec === "none" ? redirect === "awaited" : this.#hasQueuedRedirect;
  }

  /** False if an earlier node may have started a command behind `offset` without a name. */
  #mayHaveBarrier(offset: number): boolean {
    return offset >= this.#startedThrough;
  }

  /** A stream without names cannot switch, and so needs no barrier. */
  #raiseBarrier(offset: number): void {
    if (this.#mayHaveName(offset) && this.#mayHaveBarrier(offset))
      this.#state = { kind: "awaiting-delivery", offset };
  }

  /** Refuses the resent commands and the one at `offset`, and any other until the agent has the reply at `rejection`. */
  #refuse(offset: number, rejection: number): void {
    const through = Math.max(this.#resentThrough, offset);
    this.#state = { kind: "refusing", through, rejection };
    this.#unnamedThrough = Math.max(this.#unnamedThrough, through);
  }

  #check(): void {
    const state = this.#state;
    assert(this.#restart <= this.#answered, "a stream restarts at an answered command");
    assert(this.#delivered <= this.#answered, "only a reply is delivered");
    assert(this.#answered <= this.#decided, "only a decided command is answered");
    assert(this.#keptThrough >= this.#resentThrough, "[S2] a resent command keeps its receipt");
    assert(!this.#isPinned || !this.isResumable, "[S8] a pinned stream never switches");
    if (state.kind === "awaiting-delivery")
      assert(this.#decided === state.offset, "[S10] nothing starts behind a barrier");
    if (state.kind === "refusing")
      assert(this.#unnamedThrough >= state.through, "[S1] a refused command cannot switch");
  }
}

function isWait(kind: SwitchKind): boolean {
  return kind === "blocking" || kind === "acquiring" || kind === "queueing";
}
