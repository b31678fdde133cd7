/**
 * A bare sketch of a hand-off: its shortest path through three Node processes, without any fault tolerance.
 *
 *     client ─▶ its node ─▶ leader ─┬▶ its log ─────────────────┬─▶ the queue of the lock
 *                                   └▶ followers ─▶ their logs ─┘     ├─▶ reply to the releaser
 *                                                                     └─▶ next holder's node ─▶ client
 *
 * Every request is LOCK.ACQUIRE with WAIT, or LOCK.RELEASE by the holder. Nothing is checked: no ballots,
 * leases, sessions or time, and a follower keeps no state.
 *
 * Arguments: the port for clients, the file of the log, and the port on which the leader awaits the
 * others. The leader also gets the word `leads`.
 */
import { constants, openSync, write, writeSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import RedisParser from "redis-parser";

interface Request {
  /** The client's node, as the number of the leader's link to it. 0 for the leader itself. */
  readonly node: number;
  readonly client: number;
  readonly key: string;
  readonly releases: boolean;
}

type Message =
  | { readonly kind: "asked"; readonly request: Request }
  | { readonly kind: "append"; readonly index: number; readonly request: Request }
  | { readonly kind: "synced"; readonly index: number }
  | { readonly kind: "answer"; readonly client: number; readonly reply: string };

const [port = "", file = "", peerPort = "", role = ""] = process.argv.slice(2);

/** The log is preallocated, so that a commit does not have to fsync a new file size. */
const LOG_BYTES = 4 * 1024 * 1024;
const MAJORITY = 2;
const RELEASED = ":1\r\n";

/** Performs one durable write at a time. Entries that arrive meanwhile join the next write. */
class Log {
  readonly #file: number;
  #position = 0;
  #gathering: { readonly line: string; readonly done: () => void }[] = [];
  #writing = false;

  constructor(path: string) {
    const { O_CREAT, O_DSYNC, O_RDWR } = constants;
    this.#file = openSync(path, O_CREAT | O_DSYNC | O_RDWR);
    writeSync(this.#file, Buffer.alloc(LOG_BYTES));
  }

  append(request: Request, done: () => void): void {
    this.#gathering.push({ line: `${JSON.stringify(request)}\n`, done });
    if (!this.#writing) this.#write();
  }

  #write(): void {
    const commit = this.#gathering;
    this.#gathering = [];
    this.#writing = commit.length > 0;
    if (!this.#writing) return;
    const bytes = Buffer.from(commit.map(({ line }) => line).join(""));
    if (this.#position + bytes.length > LOG_BYTES) this.#position = 0;
    write(this.#file, bytes, 0, bytes.length, this.#position, (failed) => {
      if (failed) throw failed;
      this.#position += bytes.length;
      this.#write();
      for (const { done } of commit) done();
    });
  }
}

function send(to: Socket, message: Message): void {
  to.write(`${JSON.stringify(message)}\n`);
}

function listen(from: Socket, onMessage: (message: Message) => void): void {
  let rest = "";
  from.setNoDelay(true).on("data", (bytes) => {
    const lines = (rest + bytes.toString()).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) onMessage(JSON.parse(line) as Message);
  });
}

class Leader {
  /** The link at index 0 belongs to node 1. */
  readonly #links: Socket[] = [];
  /** The uncommitted requests by log index, with their fsync progress. */
  readonly #open = new Map<number, { readonly request: Request; synced: number }>();
  readonly #queues = new Map<string, Request[]>();
  #index = 0;
  #token = 0;

  joined(link: Socket): void {
    this.#links.push(link);
    const node = this.#links.length;
    listen(link, (message) => {
      if (message.kind === "asked") this.ask({ ...message.request, node });
      if (message.kind === "synced") this.#synced(message.index);
    });
  }

  ask(request: Request): void {
    this.#index += 1;
    const index = this.#index;
    this.#open.set(index, { request, synced: 0 });
    for (const link of this.#links) send(link, { kind: "append", index, request });
    log.append(request, () => {
      this.#synced(index);
    });
  }

  #synced(index: number): void {
    const found = this.#open.get(index);
    if (found === undefined) return;
    found.synced += 1;
    if (found.synced < MAJORITY) return;
    this.#open.delete(index);
    this.#apply(found.request);
  }

  /** The first request in a queue holds the lock. */
  #apply(request: Request): void {
    const queue = this.#queues.get(request.key) ?? [];
    this.#queues.set(request.key, queue);
    if (request.releases) {
      queue.shift();
      this.#answer(request, RELEASED);
    } else {
      queue.push(request);
    }
    const [holder] = queue;
    if (holder === undefined || (!request.releases && queue.length > 1)) return;
    this.#token += 1;
    this.#answer(holder, `*3\r\n:${this.#token}\r\n:0\r\n:1\r\n`);
  }

  #answer({ node, client }: Request, reply: string): void {
    const link = this.#links[node - 1];
    if (link === undefined) answer(client, reply);
    else send(link, { kind: "answer", client, reply });
  }
}

const log = new Log(file);
const clients: Socket[] = [];

function answer(client: number, reply: string): void {
  clients[client]?.write(reply);
}

function serve(ask: (request: Request) => void): void {
  const server = createServer((socket) => {
    const client = clients.push(socket) - 1;
    const parser = new RedisParser({
      returnReply: (words: unknown) => {
        const [name, key = ""] = words as string[];
        ask({ node: 0, client, key, releases: name === "LOCK.RELEASE" });
      },
      returnError: (error: Error) => {
        socket.destroy(error);
      },
    });
    socket.setNoDelay(true).on("data", (bytes) => {
      parser.execute(bytes);
    });
    socket.on("error", () => socket.destroy());
  });
  server.listen(Number(port), "127.0.0.1");
}

if (role === "leads") {
  const leader = new Leader();
  const server = createServer((link) => {
    leader.joined(link);
  });
  server.listen(Number(peerPort), "127.0.0.1");
  serve((request) => {
    leader.ask(request);
  });
} else {
  const leader = connect(Number(peerPort), "127.0.0.1");
  listen(leader, (message) => {
    if (message.kind === "answer") answer(message.client, message.reply);
    if (message.kind !== "append") return;
    const { index, request } = message;
    log.append(request, () => {
      send(leader, { kind: "synced", index });
    });
  });
  leader.once("connect", () => {
    serve((request) => {
      send(leader, { kind: "asked", request });
    });
  });
}
