/** One connection of a simulated application to its agent. It checks that each command gets exactly one reply. */
import type { Agent } from "../../../src/agent/agent.ts";
import type { Pipe, PipeEvents } from "../../../src/agent/ports.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { ClientReply } from "../../../src/resp/reply-parser.ts";
import { parseReply } from "../../../src/resp/reply-parser.ts";
import { Violation } from "../checkers/checker.ts";
import type { SimProcess } from "../host/process.ts";

export type Command = readonly string[];

/** Undefined if the connection has closed before the reply. */
export type Result = ClientReply | undefined;

export interface ConnectionOwner {
  readonly name: string;
  /** `subscription` is the channel or the pattern that has matched. */
  message(subscription: string, text: string): void;
  /** The agent has closed the connection. */
  closed(): void;
}

interface Batch {
  readonly size: number;
  readonly results: Result[];
  readonly done: (results: readonly Result[]) => void;
}

/** The socket buffers between the application and its agent, in each direction. */
const BUFFER_BYTES = 16 * 1024;

const MONITOR_LINE = /^\+\d+\.\d+ \[/;

export class AppConnection {
  isClosed = false;
  isUsed = false;
  readonly #owner: ConnectionOwner;
  readonly #process: SimProcess;
  readonly #random: Prng;
  readonly #agent: PipeEvents;
  #batch: Batch | null = null;
  #unsent = "";
  #unread = "";
  #isPaused = false;
  #isFull = false;

  constructor(
    owner: ConnectionOwner,
    agent: Pick<Agent, "accept">,
    process: SimProcess,
    random: Prng,
  ) {
    this.#owner = owner;
    this.#process = process;
    this.#random = random;
    const close = (): void => void process.post(0, () => this.#closedByAgent());
    const pipe: Pipe = {
      write: (bytes) => {
        this.#unread += Buffer.from(bytes).toString("latin1");
        this.#isFull ||= this.#unread.length > BUFFER_BYTES;
        process.post(0, () => this.#read());
        return !this.#isFull;
      },
      ...{ close, destroy: close, end: close },
      pause: () => void (this.#isPaused = true),
      resume: () => {
        this.#isPaused = false;
        process.post(0, () => this.#write());
      },
    };
    this.#agent = agent.accept(pipe, 0);
  }

  /** Like many libraries, the application writes its whole pipeline before it reads. */
  send(commands: readonly Command[], done: Batch["done"]): void {
    this.isUsed = true;
    this.#batch = { size: commands.length, results: [], done };
    for (const args of commands)
      this.#unsent += `*${args.length}\r\n${args.map((text) => `$${text.length}\r\n${text}\r\n`).join("")}`;
    if (this.isClosed) this.#process.post(0, () => this.#finishBatch());
    else this.#write();
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.#agent.ended();
  }

  /** Closes the connection without waiting for its replies. */
  giveUp(): void {
    if (this.isClosed) return;
    this.close();
    this.#finishBatch();
  }

  #write(): void {
    if (this.isClosed || this.#isPaused || this.#unsent === "") return;
    const most = Math.min(this.#unsent.length, 4 * BUFFER_BYTES);
    const size = this.#random.chance(1, 6) ? this.#random.between(1, most) : most;
    const bytes = Buffer.from(this.#unsent.slice(0, size), "latin1");
    this.#unsent = this.#unsent.slice(size);
    this.#agent.data(bytes);
    if (this.#unsent !== "") this.#process.post(this.#random.below(3_000), () => this.#write());
    else if (this.#unread !== "") this.#process.post(0, () => this.#read());
  }

  #read(): void {
    if (this.isClosed || this.#unsent !== "") return;
    const text = this.#unread;
    this.#unread = "";
    for (let start = 0; start < text.length;) {
      const parsed = parseReply(text, start);
      if (parsed === null || parsed === "malformed")
        this.#violated(`a broken reply: ${text.slice(start, start + 80)}`);
      if (!MONITOR_LINE.test(text.slice(start, parsed.end))) this.#received(parsed.reply);
      start = parsed.end;
    }
    if (!this.#isFull) return;
    this.#isFull = false;
    this.#agent.drained();
  }

  #received(reply: ClientReply): void {
    if (Array.isArray(reply) && (reply[0] === "message" || reply[0] === "pmessage"))
      return this.#owner.message(String(reply[1]), String(reply.at(-1)));
    const batch = this.#batch;
    if (batch === null) this.#violated(`a reply without a command: ${JSON.stringify(reply)}`);
    if (batch.results.push(reply) === batch.size) this.#finishBatch();
  }

  #closedByAgent(): void {
    this.#unsent = "";
    this.#read();
    if (this.isClosed) return;
    this.isClosed = true;
    this.#owner.closed();
    this.#finishBatch();
  }

  #finishBatch(): void {
    const batch = this.#batch;
    this.#batch = null;
    batch?.done(Array.from({ length: batch.size }, (_, index) => batch.results[index]));
  }

  #violated(what: string): never {
    throw new Violation("each reply is delivered once [S4]", `${this.#owner.name} got ${what}`);
  }
}
