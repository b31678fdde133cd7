/** Direct reads and writes on real sockets must behave like those of the stream. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo, type Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { TLSSocket } from "node:tls";
import * as assert from "uvu/assert";
import { descriptorOf, readDirectly, writeDirectly } from "../../src/transport/direct-io.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const KB = 1024;

async function withSockets(
  body: (socket: Socket, client: Socket) => Promise<void> | void,
): Promise<void> {
  const listener = createServer({ allowHalfOpen: true }).listen(0, "127.0.0.1");
  await once(listener, "listening");
  const client = connect((listener.address() as AddressInfo).port, "127.0.0.1");
  const [socket] = (await once(listener, "connection")) as [Socket];
  for (const side of [socket, client]) side.on("error", () => undefined);
  try {
    await body(socket, client);
  } finally {
    client.destroy();
    socket.destroy();
    listener.close();
  }
}

/** The period of the pattern is prime, so that swapped or overwritten chunks change it. */
function pattern(bytes: number): Buffer {
  return Buffer.alloc(
    bytes,
    Uint8Array.from({ length: 251 }, (_, index) => index),
  );
}

function collect(socket: Socket): () => Promise<Buffer> {
  const chunks: Buffer[] = [];
  readDirectly(socket, (chunk) => chunks.push(Buffer.from(chunk)));
  return async () => {
    await until("the input has ended", () => socket.readableEnded);
    return Buffer.concat(chunks);
  };
}

suite("transport/direct-io", (test) => {
  test("this version of Node supports direct reads and writes", () =>
    withSockets(async (socket, client) => {
      client.write("a");
      const isBorrowed = await new Promise((resolve) => {
        readDirectly(socket, (_chunk, borrowed) => resolve(borrowed));
      });
      assert.is(isBorrowed, true);
      writeDirectly(socket, descriptorOf(socket), Buffer.from("b"));
      assert.is(String(await once(client, "data")), "b");
      assert.is(socket.bytesWritten, 0, "the stream has written nothing");
    }));

  test("a TLS socket is never written directly", () =>
    withSockets((socket) => {
      assert.is(descriptorOf(new TLSSocket(socket, { isServer: true })), -1);
    }));

  test("a paused socket buffers a limited amount, and delivers all input in order afterwards", () =>
    withSockets(async (socket, client) => {
      const received = collect(socket);
      socket.pause();
      const sent = pattern(2048 * KB);
      client.end(sent);
      await until("input is buffered", () => socket.readableLength > 0);
      for (let turn = 0; turn < 20; turn += 1) {
        socket.resume().pause();
        await nextTurn();
      }
      assert.ok(socket.readableLength <= socket.readableHighWaterMark + 64 * KB);
      socket.resume();
      assert.ok(sent.equals(await received()));
    }));

  test("a paused socket detects that the client has closed", () =>
    withSockets(async (socket, client) => {
      const received = collect(socket);
      await nextTurn();
      socket.pause();
      client.end();
      assert.is((await received()).length, 0);
    }));

  test("writes keep their order when the kernel's buffer fills up", () =>
    withSockets(async (socket, client) => {
      const received = collect(client);
      const sent = pattern(32_000 * KB);
      let wasFull = false;
      for (let at = 0; at < sent.length; at += 100 * KB) {
        writeDirectly(socket, descriptorOf(socket), sent.subarray(at, at + 100 * KB));
        wasFull ||= socket.writableLength > 0;
        if (wasFull) await nextTurn();
      }
      socket.end();
      assert.ok(wasFull);
      assert.ok(sent.equals(await received()));
    }));

  test("a write to a destroyed socket does not reach the next owner of its descriptor", () =>
    withSockets((destroyed) =>
      withSockets(async (owner, client) => {
        const received = collect(client);
        destroyed.destroy();
        writeDirectly(destroyed, descriptorOf(owner), Buffer.from("+OK\r\n"));
        owner.end();
        assert.is((await received()).length, 0);
      }),
    ));

  test("a failed write becomes an error of the socket instead of an exception", () =>
    withSockets(async (socket, client) => {
      client.destroy();
      await until("a write has failed", () => {
        writeDirectly(socket, descriptorOf(socket), Buffer.from("a"));
        return socket.errored;
      });
    }));
});
