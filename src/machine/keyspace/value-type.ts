/**
 * The interface of non-string data types.
 *
 * A data type is a class that implements {@link Content} and is listed in `value-decoder.ts`. Its commands
 * modify it through `content-commands.ts`.
 */
import type { NotificationClass } from "../events.ts";

export interface Content {
  /** Its name in `value-decoder.ts`, and the answer of TYPE. */
  readonly type: string;
  readonly eventKind: NotificationClass;
  /** How many elements it has; a key whose value has none is not there. */
  readonly size: number;
  /** Bytes that count for the bounds of a value and of the state, the same on every replica. */
  readonly bytes: number;
  /** OBJECT ENCODING. */
  readonly encoding: string;
  /** All of it, for rows and digests. */
  texts(): readonly string[];
  /** Another one with the same elements. */
  copy(): Content;
}

/** A change that was made, and how to take it back. */
export interface ContentChange {
  /** In bytes. */
  readonly growth: number;
  readonly undo: () => void;
}
