/** Acquires many locks quickly, so that a measurement starts with a known number of held locks. */
import { connect } from "node:net";
import { encodeCommand } from "../test/support/resp-client.ts";

/** The owner of the locks that `redis-benchmark` acquires and releases. */
export const OWNER = "tok";

const COMMANDS_PER_WRITE = 1_000;
/** The maximum number of commands in flight. */
const WINDOW = 8 * COMMANDS_PER_WRITE;

/** Returns the key to which `redis-benchmark` expands `lock:__rand_int__` for this number. */
export function lockKey(index: number): string {
  return `lock:${index.toString().padStart(12, "0")}`;
}

/** Returns a deterministic owner in the format of `redlock`: 32 hexadecimal digits. */
export function uniqueOwner(index: number): string {
  return index.toString(16).padStart(32, "0");
}

export interface Fill {
  readonly port: number;
  /** Locks `lockKey(0)` to `lockKey(count - 1)`. */
  readonly count: number;
  readonly leaseMs: number;
  /** @default {@link OWNER} for every lock */
  readonly owner?: (index: number) => string;
}

/**
 * Sends `SET key owner NX PX lease` for each lock over one pipelined connection; resolves once all
 * are answered. Locks held already stay as they are. A request that an overloaded node refuses is repeated.
 */
export async function fillLocks({
  port,
  count,
  leaseMs,
  owner = () => OWNER,
}: Fill): Promise<void> {
  const socket = connect({ port, host: "127.0.0.1" });
  /** The locks of the repeated requests, which follow the first `count`. */
  const repeated: number[] = [];
  const indexOf = (request: number): number => repeated[request - count] ?? request;
  let [sent, answered, rest] = [0, 0, ""];
  const send = (): void => {
    const total = count + repeated.length;
    while (sent < total && sent - answered < WINDOW) {
      const end = Math.min(total, sent + COMMANDS_PER_WRITE);
      let text = "";
      for (; sent < end; sent += 1) {
        const index = indexOf(sent);
        text += encodeCommand(["SET", lockKey(index), owner(index), "NX", "PX", leaseMs]);
      }
      socket.write(text, "latin1");
    }
  };
  try {
    await new Promise<void>((resolve, reject) => {
      socket.once("connect", send);
      socket.on("data", (chunk) => {
        const replies = (rest + chunk.toString("latin1")).split("\r\n");
        rest = replies.pop() ?? "";
        for (const reply of replies) {
          if (reply.startsWith("-TRYAGAIN this node is overloaded"))
            repeated.push(indexOf(answered));
          else if (reply !== "+OK" && reply !== "$-1") reject(new Error(`filling: ${reply}`));
          answered += 1;
        }
        if (answered === count + repeated.length) resolve();
        else send();
      });
      socket.once("error", reject);
      socket.once("close", () => {
        reject(new Error("the server closed the connection"));
      });
    });
  } finally {
    socket.destroy();
  }
}
