/**
 * Reads and writes a plain TCP socket without Node's stream layer, for as long as the stream has nothing buffered.
 *
 * The stream layer allocates two buffers for each read and a request object for each write, and schedules a callback
 * after both. It still handles back-pressure, errors and closing.
 *
 * Node has no public API for this on accepted sockets. Both functions therefore check for the internals that they need,
 * and otherwise use the stream, as they do for TLS and in-process clients.
 */
import { writeSync } from "node:fs";
import { Socket } from "node:net";
import { Duplex } from "node:stream";

interface Handle {
  readonly fd?: number;
  readonly useUserBuffer?: (buffer: Uint8Array) => void;
}

/** All sockets read into this buffer. It has the size of Node's own reads. */
const READ_BUFFER = Buffer.alloc(64 * 1024);

const ONREAD_KEYS = findOnreadKeys();

/**
 * With `onread`, these methods of `Socket` stop and start the reads themselves. A paused socket would then miss a
 * disconnect, and each `resume` would read beyond the high-water mark.
 */
const STREAM_METHODS = Object.fromEntries(
  ["pause", "resume", "read"].map((name) => [name, Reflect.get(Duplex.prototype, name) as unknown]),
);

/**
 * Replaces `socket.on("data")`. If `isBorrowed` is true, the next read of any socket overwrites the chunk, so
 * `received` must copy the bytes that it keeps.
 */
export function readDirectly(
  socket: Socket,
  received: (chunk: Buffer, isBorrowed?: boolean) => void,
): void {
  socket.on("data", received);
  const handle = plainHandle(socket);
  if (ONREAD_KEYS === null || handle?.useUserBuffer === undefined) return;
  Object.assign(socket, STREAM_METHODS);
  Reflect.set(socket, ONREAD_KEYS.buffer, READ_BUFFER);
  Reflect.set(socket, ONREAD_KEYS.callback, (length: number): boolean => {
    const chunk = READ_BUFFER.subarray(0, length);
    // Unlike `Buffer.from`, this copy does not keep a slab of Node's buffer pool alive.
    if (socket.readableFlowing !== true || socket.readableLength > 0)
      return socket.push(new Uint8Array(chunk));
    received(chunk, true);
    return true;
  });
  handle.useUserBuffer(READ_BUFFER);
}

/** Returns the file descriptor for {@link writeDirectly}, or -1 if all writes must use the stream, as on Windows. */
export function descriptorOf(socket: Socket): number {
  return plainHandle(socket)?.fd ?? -1;
}

/** Replaces `socket.write(bytes)`. */
export function writeDirectly(socket: Socket, descriptor: number, bytes: Uint8Array): void {
  let written = 0;
  // The descriptor of a destroyed socket may belong to another file by now. Only stream writes restart a timeout.
  if (
    descriptor >= 0 &&
    socket.writable &&
    socket.writableLength === 0 &&
    socket.timeout === undefined
  ) {
    try {
      written = writeSync(descriptor, bytes, 0, bytes.length);
      if (written === bytes.length) return;
    } catch {
      // The stream repeats the write, and then waits for room or reports the error.
    }
  }
  socket.write(written === 0 ? bytes : bytes.subarray(written));
}

function plainHandle(socket: Socket): Handle | null | undefined {
  // The handle of a `TLSSocket` also has a descriptor, but writing to it would bypass the encryption.
  if (Object.getPrototypeOf(socket) !== Socket.prototype) return null;
  return Reflect.get(socket, "_handle") as Handle | null | undefined;
}

/** Finds the properties in which a socket stores the `onread` option, which `net.createServer` does not offer. */
function findOnreadKeys(): { readonly buffer: symbol; readonly callback: symbol } | null {
  const options = { allowHalfOpen: true, onread: { buffer: READ_BUFFER, callback: () => true } };
  const probe = new Socket(options);
  const [buffer, callback] = [READ_BUFFER, options.onread.callback].map((value) =>
    Object.getOwnPropertySymbols(probe).find((key) => Reflect.get(probe, key) === value),
  );
  return buffer === undefined || callback === undefined ? null : { buffer, callback };
}
