/**
 * [S8] Asks the agent to keep a stream on this link, so that a command without a receipt can start.
 *
 *     node                  agent
 *     tie ────────────────▶ switches only if the link closes, until the command is answered
 *     starts ◀───────────── tie
 *
 * If the stream switches first, this node never starts the command, and the next one runs it as if it were new.
 */
import type { TieFrame } from "../../agent/frames.ts";
import type { Millis } from "../../base/ids.ts";
import { AGENT_PATIENCE_MS } from "../../base/limits.ts";

/** After a longer pause, the agent may have closed the link since it agreed, so the node asks again. */
const TIE_VALID_MS: Millis = AGENT_PATIENCE_MS - 1_000;

export class StreamTies {
  readonly #handle: number;
  readonly #link: { send(frame: TieFrame): void };
  readonly #clock: { nowMs(): Millis };
  readonly #echoes = new Map<number, () => void>();
  #asked: { readonly offset: number; readonly atMs: Millis; readonly tied: () => void } | null =
    null;

  constructor(handle: number, link: { send(frame: TieFrame): void }, clock: { nowMs(): Millis }) {
    this.#handle = handle;
    this.#link = link;
    this.#clock = clock;
  }

  /** Calls `tied` once the agent has agreed to stay until the command that ends at `offset` is answered. */
  ask(offset: number, tied: () => void): void {
    this.#asked = { offset, atMs: this.#clock.nowMs(), tied };
    this.#link.send({ kind: "tie", handle: this.#handle, offset });
  }

  /**
   * Calls `echoed` once the agent has read all frames that were sent so far. The command at `offset` must be the last one
   * that has started, and must be answered in those frames, so that the tie does not bind the agent.
   */
  echo(offset: number, echoed: () => void): void {
    this.#echoes.set(offset, echoed);
    this.#link.send({ kind: "tie", handle: this.#handle, offset });
  }

  /** Returns false if the agent has broken the protocol. */
  confirmed(offset: number): boolean {
    const echoed = this.#echoes.get(offset);
    if (echoed !== undefined) {
      this.#echoes.delete(offset);
      echoed();
      return true;
    }
    const asked = this.#asked;
    if (asked?.offset !== offset) return false;
    this.#asked = null;
    if (this.#clock.nowMs() - asked.atMs > TIE_VALID_MS) this.ask(offset, asked.tied);
    else asked.tied();
    return true;
  }
}
