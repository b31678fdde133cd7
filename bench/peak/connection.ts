/** A cheap pipelined connection. It reconnects for the next command, and does not decode replies. */
import { connect, type Socket } from "node:net";

/** Counts as the reply to each request that a closed connection leaves unanswered. */
export const CLOSED = "-closed";

export class Connection {
  readonly #port: number;
  #waiting: ((reply: string) => void)[] = [];
  /** The number of answered entries at the start of {@link #waiting}. `shift` is slow on a long backlog. */
  #answered = 0;
  #unsent = "";
  #socket: Socket | null = null;

  constructor(port: number) {
    this.#port = port;
  }

  get unanswered(): number {
    return this.#waiting.length - this.#answered;
  }

  /** `done` receives the bytes of the reply without the final line break. The commands of one task are written together. */
  send(command: string, done: (reply: string) => void): void {
    this.#waiting.push(done);
    if (this.#unsent === "") queueMicrotask(this.#flush);
    this.#unsent += command;
  }

  close(): void {
    [this.#waiting, this.#answered, this.#unsent] = [[], 0, ""];
    this.#socket?.destroy();
  }

  readonly #flush = (): void => {
    if (this.#unsent !== "") (this.#socket ??= this.#open()).write(this.#unsent, "latin1");
    this.#unsent = "";
  };

  #open(): Socket {
    let text = "";
    return connect({ port: this.#port, host: "127.0.0.1", noDelay: true })
      .on("data", (chunk: Buffer) => {
        text += chunk.toString("latin1");
        let start = 0;
        for (let end; (end = messageEnd(text, start)) > 0; start = end)
          this.#waiting[this.#answered++]?.(text.slice(start, end - 2));
        text = text.slice(start);
        if (this.#answered < this.unanswered) return;
        [this.#waiting, this.#answered] = [this.#waiting.slice(this.#answered), 0];
      })
      .on("error", () => undefined)
      .on("close", () => {
        const failed = this.#waiting.slice(this.#answered);
        this.close();
        this.#socket = null;
        for (const done of failed) done(CLOSED);
      });
  }
}

/** Returns the offset after the RESP message at `start`, or 0 if it is incomplete. */
export function messageEnd(text: string, start: number): number {
  let at = start;
  for (let missing = 1; missing > 0; missing -= 1) {
    const [kind = "", lineEnd] = [text[at], text.indexOf("\r\n", at)];
    if (lineEnd < 0) return 0;
    const size = "$=*%".includes(kind) ? Number(text.slice(at + 1, lineEnd)) : -1;
    at = lineEnd + 2;
    if (size < 0) continue;
    if (kind === "$" || kind === "=") at += size + 2;
    else missing += kind === "%" ? 2 * size : size;
  }
  return at > text.length ? 0 : at;
}
