/**
 * Lets several PostgreSQL connections share the single session of PGlite.
 *
 * A connection's messages are collected until they form a whole statement, which then runs without interruption. This
 * is correct only for clients that keep no session state, such as `PostgresConnection`. There is no authentication, so
 * the socket must be in a private directory.
 */
import type { Socket } from "node:net";

/** Runs the messages of one statement, and returns the server's messages. */
export type RunStatement = (messages: Buffer) => Buffer;

const PROTOCOL_3 = 3;
const QUERY = 0x51;
const SYNC = 0x53;
const TERMINATE = 0x58;

/** AuthenticationOk and ReadyForQuery. */
const WELCOME = Buffer.from("R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I", "latin1");

export function serveConnection(socket: Socket, run: RunStatement): void {
  let chunks: Buffer[] = [];
  let bytes = 0;
  /** The input cannot contain another whole message until it has this length. */
  let needed = 0;
  let statement: Buffer[] = [];
  let isStarted = false;

  const handle = (message: Buffer): void => {
    if (!isStarted) {
      // Any other first message is a request for encryption, which `N` declines.
      isStarted = message.length >= 8 && message.readUInt16BE(4) === PROTOCOL_3;
      socket.write(isStarted ? WELCOME : "N");
    } else if (message[0] === TERMINATE) socket.end();
    else {
      statement.push(message);
      if (message[0] !== QUERY && message[0] !== SYNC) return;
      socket.write(run(Buffer.concat(statement)));
      statement = [];
    }
  };

  socket.on("error", () => undefined);
  socket.on("data", (chunk) => {
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes < needed) return;
    let input = Buffer.concat(chunks);
    for (;;) {
      // The first message has no type byte. A length includes its own four bytes.
      const start = isStarted ? 1 : 0;
      needed = start + (input.length < start + 4 ? 4 : Math.max(4, input.readUInt32BE(start)));
      if (input.length < needed) break;
      handle(input.subarray(0, needed));
      input = input.subarray(needed);
    }
    chunks = [input];
    bytes = input.length;
  });
}
