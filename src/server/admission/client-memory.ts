/** Limits the total buffers of clients that do not read their replies. Above a limit, the largest is disconnected. */
import {
  CLIENTS_HELD_INPUT_BYTES_MAX,
  CLIENTS_REPLY_BYTES_MAX,
  HELD_INPUT_PARTS,
  HELD_REPLY_PARTS,
} from "../../base/limits.ts";
import type { Connection } from "../connections/connection.ts";

interface Total {
  /** Call it whenever the buffer of a connection grows or shrinks. */
  add(bytes: number): void;
}

/** `memoryBytes` is the memory of the container or machine. */
export function clientMemory(
  memoryBytes: number,
  connections: () => Iterable<Connection>,
): { readonly input: Total; readonly replies: Total } {
  const totalOf = (size: "heldBytes" | "encodedBytes", bytesMax: number): Total => {
    let total = 0;
    return {
      add(bytes) {
        total += bytes;
        if (bytes <= 0 || total <= bytesMax) return;
        let largest: Connection | null = null;
        for (const connection of connections()) {
          if (connection[size] > (largest?.[size] ?? 0)) largest = connection;
        }
        largest?.cutOff();
      },
    };
  };
  return {
    input: totalOf(
      "heldBytes",
      Math.min(CLIENTS_HELD_INPUT_BYTES_MAX, memoryBytes / HELD_INPUT_PARTS),
    ),
    replies: totalOf(
      "encodedBytes",
      Math.min(CLIENTS_REPLY_BYTES_MAX, memoryBytes / HELD_REPLY_PARTS),
    ),
  };
}
