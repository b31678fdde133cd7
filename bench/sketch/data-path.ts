/**
 * A bare sketch of the data path. It shows the best throughput of three Node processes that batch, fsync and reply,
 * without any fault tolerance.
 *
 * The leader puts all pending requests into one batch, appends it to its log, fsyncs it, and sends it to two followers
 * that do the same. Once the leader and one follower have fsynced, the leader applies the batch to a map, replies, and
 * starts the next batch. There are no ballots, checksums, leases or recovery. Every request is treated as SET NX.
 *
 * Arguments: the listening port, the log file and, for the leader, the ports of the followers.
 */
import { fdatasync, openSync, write } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import RedisParser from "redis-parser";

const [port = "", file = "", ...followers] = process.argv.slice(2);
const log = openSync(file, "a");

/** A batch on the wire starts with its length in four bytes. A follower acknowledges each batch with one byte. */
const HEAD_BYTES = 4;
const SYNCED = Buffer.of(1);
const GRANTED = "+OK\r\n";
const REFUSED = "$-1\r\n";

function append(batch: Buffer, done: () => void): void {
  write(log, batch, (failed) => {
    if (failed) throw failed;
    fdatasync(log, (unsynced) => {
      if (unsynced) throw unsynced;
      done();
    });
  });
}

/** Appends and acknowledges each batch in order. The leader sends the next batch once it has a majority. */
function follow(leader: Socket): void {
  let received = Buffer.alloc(0);
  leader.setNoDelay(true).on("data", (bytes) => {
    received = received.length === 0 ? bytes : Buffer.concat([received, bytes]);
    let end = 0;
    let batches = 0;
    while (received.length - end >= HEAD_BYTES) {
      const next = end + HEAD_BYTES + received.readUInt32BE(end);
      if (next > received.length) break;
      end = next;
      batches += 1;
    }
    if (batches === 0) return;
    const whole = received.subarray(0, end);
    received = received.subarray(end);
    append(whole, () => {
      for (let told = 0; told < batches; told += 1) leader.write(SYNCED);
    });
  });
}

interface Request {
  readonly client: Socket;
  readonly key: string;
  readonly owner: string;
}

class Leader {
  readonly #followers: readonly Socket[];
  readonly #held = new Map<string, string>();
  #waiting: Request[] = [];
  #batch: readonly Request[] = [];
  #synced = false;
  #sent = 0;
  /** The number of batches that the faster follower has fsynced. */
  #followed = 0;

  constructor(ports: readonly string[]) {
    this.#followers = ports.map((each) => {
      let answered = 0;
      const socket = connect(Number(each), "127.0.0.1").setNoDelay(true);
      return socket.on("data", ({ length }) => {
        answered += length;
        this.#followed = Math.max(this.#followed, answered);
        this.#answerWhenDurable();
      });
    });
  }

  serve(client: Socket): void {
    const parser = new RedisParser({
      returnReply: (words: unknown) => {
        const [, key, owner] = words as string[];
        this.#waiting.push({ client, key: key ?? "", owner: owner ?? "" });
      },
      returnError: (error: Error) => {
        client.destroy(error);
      },
    });
    client.setNoDelay(true).on("data", (bytes) => {
      parser.execute(bytes);
      // Wait until all readable sockets have been read, so that their requests join the same batch.
      if (this.#batch.length === 0) setImmediate(() => this.#begin());
    });
    client.on("error", () => client.destroy());
  }

  #begin(): void {
    if (this.#batch.length > 0 || this.#waiting.length === 0) return;
    this.#batch = this.#waiting;
    this.#waiting = [];
    const text = this.#batch.map(({ key, owner }) => `${key} ${owner}\n`).join("");
    const batch = Buffer.allocUnsafe(HEAD_BYTES + text.length);
    batch.writeUInt32BE(text.length);
    batch.write(text, HEAD_BYTES, "latin1");
    this.#sent += 1;
    this.#synced = false;
    for (const follower of this.#followers) follower.write(batch);
    append(batch, () => {
      this.#synced = true;
      this.#answerWhenDurable();
    });
  }

  #answerWhenDurable(): void {
    if (!this.#synced || this.#followed < this.#sent || this.#batch.length === 0) return;
    const replies = new Map<Socket, string>();
    for (const { client, key, owner } of this.#batch) {
      const held = this.#held.has(key);
      if (!held) this.#held.set(key, owner);
      replies.set(client, (replies.get(client) ?? "") + (held ? REFUSED : GRANTED));
    }
    this.#batch = [];
    for (const [client, reply] of replies) client.write(reply, "latin1");
    this.#begin();
  }
}

let serve = follow;
if (followers.length > 0) {
  const leader = new Leader(followers);
  serve = (client) => {
    leader.serve(client);
  };
}
createServer(serve).listen(Number(port), "127.0.0.1");
