/**
 * [S8] Starts a command that has no receipt only after the agent has agreed to keep the stream on this link.
 *
 *     node                  agent
 *     tie ────────────────▶ moves the stream only if the link closes, until the command is answered
 *     starts ◀───────────── tie
 *
 * If the stream moves first, this node never starts the command, and the next one runs it as if it were new.
 */
import type { OpenFrame, TieFrame } from "../../agent/frames.ts";
import type { Millis } from "../../base/ids.ts";
import { AGENT_PATIENCE_MS } from "../../base/limits.ts";
import { lacksReceipt } from "../../commands/redis/transaction.ts";
import { lookup } from "../../commands/table.ts";
import type { Connection } from "../connection.ts";
import { NOT_RESENT } from "../error-replies.ts";

/** After a longer pause, the agent may have closed the link since it agreed, so the node asks again. */
const TIE_VALID_MS: Millis = AGENT_PATIENCE_MS - 1_000;

export class StreamTies {
  readonly #handle: number;
  readonly #link: { send(frame: TieFrame): void };
  readonly #clock: { nowMs(): Millis };
  /** False for an agent before 0.13.0, whose commands start at once. */
  readonly #isSupported: boolean;
  readonly #startedThrough: number;
  readonly #noBarrierThrough: number;
  #asked: {
    readonly connection: Connection;
    readonly offset: number;
    readonly atMs: Millis;
  } | null = null;

  constructor(frame: OpenFrame, link: { send(frame: TieFrame): void }, clock: { nowMs(): Millis }) {
    this.#handle = frame.handle;
    this.#link = link;
    this.#clock = clock;
    this.#isSupported = frame.history !== undefined;
    this.#startedThrough = frame.history?.tiedThrough ?? frame.resentThrough;
    this.#noBarrierThrough = frame.history?.noBarrierThrough ?? frame.resentThrough;
  }

  /** True if another node may have started the command that ends at `offset` without a name. */
  mayHaveStarted(offset: number): boolean {
    return offset <= this.#startedThrough;
  }

  /** True if the agent, and each earlier node that has received commands behind `offset`, knows ties and [S10]. */
  isSupportedAt(offset: number): boolean {
    return this.#isSupported && offset >= Math.max(this.#startedThrough, this.#noBarrierThrough);
  }

  /** Starts an EXEC. It keeps its name, so a node failure leaves only its commands without a receipt in doubt. */
  startExec(connection: Connection, offset: number, start: () => void): void {
    const { transaction } = connection.session;
    if (!transaction?.commands.some((args) => lacksReceipt(lookup(args)?.spec ?? null, args)))
      return start();
    // The nodes that lack the barrier behind logins do not tie an EXEC either.
    if (!this.mayHaveStarted(offset) && offset > this.#noBarrierThrough)
      return this.whenTied(connection, offset, start);
    transaction.repeatError = NOT_RESENT;
    start();
  }

  /** Delays the connection's current command, and all later ones. The earlier ones can move until they are answered. */
  whenTied(connection: Connection, offset: number, start: () => void): void {
    if (!this.#isSupported) return start();
    connection.inTurn(() => {
      connection.holdBack(start);
      this.#ask(connection, offset);
    });
  }

  /** Returns false if the agent has broken the protocol. */
  confirmed(offset: number): boolean {
    const asked = this.#asked;
    if (asked?.offset !== offset) return false;
    this.#asked = null;
    if (this.#clock.nowMs() - asked.atMs > TIE_VALID_MS) this.#ask(asked.connection, offset);
    else asked.connection.release();
    return true;
  }

  #ask(connection: Connection, offset: number): void {
    this.#asked = { connection, offset, atMs: this.#clock.nowMs() };
    this.#link.send({ kind: "tie", handle: this.#handle, offset });
  }
}
