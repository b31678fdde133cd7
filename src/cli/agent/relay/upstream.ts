/** One connection of the relay to Redis or to the agent. It counts replies, so it knows when no command is in flight. */
import type { Pipe, PipeEvents } from "../../../agent/ports.ts";

export type Command = readonly string[];

/** The connection has closed, or its server has refused something that the relay needs. */
export class RelayFailure extends Error {
  /** True if a command may have run without a reply. */
  readonly isLoss: boolean;

  constructor(message: string, isLoss = false) {
    super(message);
    this.isLoss = isLoss;
  }
}

export interface Receiver {
  /** Takes complete replies and messages. */
  output(text: string): void;
  /** Called once, unless the relay has closed the connection itself. */
  lost(problem: string): void;
}

interface Awaited {
  readonly isShown: boolean;
  readonly resolve: (reply: string) => void;
  readonly reject: (failure: RelayFailure) => void;
}

/** Any RESP3 push but the reply to a command. */
const PUSHED = /^>(?!\d+\r\n\$\d+\r\n[ps]?(?:un)?subscribe\r\n)/;
const PUBLISHED = /^\*[34]\r\n\$\d\r\n[ps]?message\r\n/;

const UNANSWERED_MAX = 1_000;
const BUSY_BYTES_MAX = 4 * 1024 * 1024;

export class Upstream {
  /** True in RESP2 while there are subscriptions. Otherwise a reply may look like a message. */
  isSubscribed = false;
  /** The SHA-1s of the scripts whose bodies this connection has sent. */
  readonly scripts = new Set<string>();
  readonly pipe: Pipe;
  readonly #receiver: Receiver;
  /** One item per unanswered command. It is null if the reply goes to the receiver. */
  readonly #unanswered: (Awaited | null)[] = [];
  readonly #onIdle: (() => void)[] = [];
  #unsent = "";
  #received = "";
  /** The bytes that were sent since the connection was last idle. */
  #busyBytes = 0;
  #problem: string | null = null;

  constructor(dial: (events: PipeEvents) => Pipe, receiver: Receiver) {
    this.#receiver = receiver;
    this.pipe = dial({
      data: (bytes) => this.#receive(bytes),
      drained: () => undefined,
      ended: () => this.#lose("the connection was closed"),
      failed: (problem) => this.#lose(problem),
    });
  }

  get unanswered(): number {
    return this.#unanswered.length;
  }

  /** True if no further command should be sent before {@link idle}. */
  get isFull(): boolean {
    return this.unanswered >= UNANSWERED_MAX || this.#busyBytes >= BUSY_BYTES_MAX;
  }

  get isOpen(): boolean {
    return this.#problem === null;
  }

  /** The command must have exactly one reply, which goes to the receiver. */
  pass(command: Command): void {
    this.#send(command, null);
  }

  /** Returns the reply as it was encoded. With `isShown`, the receiver gets it too. */
  async ask(command: Command, isShown = false): Promise<string> {
    if (this.#problem !== null) throw new RelayFailure(this.#problem, true);
    return new Promise((resolve, reject) => this.#send(command, { isShown, resolve, reject }));
  }

  /** Resolves when every command has been answered, or the connection has closed. */
  async idle(): Promise<void> {
    if (this.isOpen && this.unanswered > 0)
      await new Promise<void>((resolve) => this.#onIdle.push(resolve));
  }

  /** Tells the server that no more commands follow. */
  end(): void {
    queueMicrotask(() => this.isOpen && this.pipe.end());
  }

  close(problem = "the connection was closed"): void {
    if (this.#problem !== null) return;
    this.#problem = problem;
    this.pipe.destroy();
    for (const awaited of this.#unanswered) awaited?.reject(new RelayFailure(problem, true));
    for (const resolve of this.#onIdle.splice(0)) resolve();
  }

  #lose(problem: string): void {
    if (!this.isOpen) return;
    this.close(problem);
    this.#receiver.lost(problem);
  }

  #send(command: Command, awaited: Awaited | null): void {
    if (this.#unanswered.push(awaited) === 1) this.#busyBytes = 0;
    const before = this.#unsent.length;
    if (this.#unsent === "") queueMicrotask(() => this.#write());
    this.#unsent += `*${command.length}\r\n`;
    for (const text of command) this.#unsent += `$${text.length}\r\n${text}\r\n`;
    this.#busyBytes += this.#unsent.length - before;
  }

  #write(): void {
    const bytes = Buffer.from(this.#unsent, "latin1");
    this.#unsent = "";
    if (this.isOpen) this.pipe.write(bytes);
  }

  #receive({ buffer, byteOffset, length }: Uint8Array): void {
    if (!this.isOpen) return;
    const text = this.#received + Buffer.from(buffer, byteOffset, length).toString("latin1");
    let [start, output] = [0, ""];
    for (let end = replyEnd(text, 0); end >= 0; end = replyEnd(text, (start = end))) {
      const reply = text.slice(start, end);
      const isMessage = PUSHED.test(reply) || (this.isSubscribed && PUBLISHED.test(reply));
      const awaited = isMessage ? null : this.#unanswered.shift();
      if (awaited?.isShown !== false) output += reply;
      awaited?.resolve(reply);
    }
    this.#received = text.slice(start);
    if (output !== "") this.#receiver.output(output);
    if (this.unanswered === 0) for (const resolve of this.#onIdle.splice(0)) resolve();
  }
}

/** Returns the reply, and throws if it is an error. */
export function accepted(reply: string): string {
  if (reply.startsWith("-")) throw new RelayFailure(reply.slice(1, -2));
  return reply;
}

/** Returns the end of the RESP2 or RESP3 value at `start`, or -1 if it is incomplete. */
function replyEnd(text: string, start: number): number {
  let at = start;
  for (let missing = 1; missing > 0; missing -= 1) {
    const lineEnd = text.indexOf("\r\n", at);
    if (lineEnd < 0) return -1;
    const type = text.charAt(at);
    const size = "$=!*~>%".includes(type) ? Number(text.slice(at + 1, lineEnd)) : -1;
    at = lineEnd + 2;
    if (size < 0) continue;
    if ("$=!".includes(type)) at += size + 2;
    else missing += type === "%" ? 2 * size : size;
  }
  return at <= text.length ? at : -1;
}
