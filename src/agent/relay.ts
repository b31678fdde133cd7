/** Relays one connection to a cluster that has no receipts yet. It closes when its node fails, and resends nothing. */
import type { Millis } from "../base/ids.ts";
import { AGENT_PATIENCE_MS } from "../base/limits.ts";
import type { Login } from "./frames.ts";
import type { AgentPorts, Pipe, PipeEvents } from "./ports.ts";
import { bytesOf, ReplyLine } from "./reply-line.ts";

export interface RelayOptions {
  readonly address: string;
  /** What the application has sent so far. */
  readonly input: readonly Uint8Array[];
  readonly hasInputEnded: boolean;
  /** Called once. `problem` is set if the node could not be used. */
  readonly onClosed: (problem: string | null) => void;
}

export class Relay implements PipeEvents {
  readonly address: string;
  #heardAtMs: Millis = -Infinity;
  readonly #application: Pipe;
  readonly #node: Pipe;
  readonly #ports: AgentPorts;
  readonly #onClosed: RelayOptions["onClosed"];
  /** The input that waits for the agent's login to succeed. It must never run as the default user. */
  #held: Uint8Array[] | null;
  readonly #loginReply = new ReplyLine();
  #hasInputEnded: boolean;
  #isClosed = false;

  constructor(application: Pipe, ports: AgentPorts, options: RelayOptions) {
    this.address = options.address;
    this.#application = application;
    this.#ports = ports;
    this.#onClosed = options.onClosed;
    this.#held = [...options.input];
    this.#hasInputEnded = options.hasInputEnded;
    this.#node = ports.dial(options.address, {
      data: (bytes) => this.#replied(bytes),
      drained: () => application.resume(),
      ended: () => this.#close(null),
      failed: (problem) => this.#close(problem),
    });
    const login = ports.login();
    if (login === null) this.#sendHeld();
    else {
      application.pause();
      this.#node.write(authCommand(login));
    }
  }

  data(bytes: Uint8Array): void {
    if (this.#isClosed || this.#hasInputEnded) return;
    if (this.#held !== null) this.#held.push(bytes);
    else if (!this.#node.write(bytes)) this.#application.pause();
  }

  drained(): void {
    this.#node.resume();
  }

  ended(): void {
    if (this.#isClosed || this.#hasInputEnded) return;
    this.#hasInputEnded = true;
    if (this.#held === null) this.#node.end();
  }

  failed(): void {
    this.#close(null);
  }

  /** Call this when the address has stopped answering. Behind a load balancer, the relay's own node may still work. */
  closeIfSilent(): void {
    if (this.#ports.clock.monotonicMs() - this.#heardAtMs < AGENT_PATIENCE_MS) return;
    this.#close(null);
    const reason = `it was only relayed, and ${this.address} has stopped responding`;
    this.#ports.report({ kind: "connection-closed", reason });
  }

  #sendHeld(): void {
    for (const bytes of this.#held ?? []) this.#node.write(bytes);
    this.#held = null;
    if (this.#hasInputEnded) this.#node.end();
    else this.#application.resume();
  }

  #replied(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    this.#heardAtMs = this.#ports.clock.monotonicMs();
    if (this.#held === null) {
      if (!this.#application.write(bytes)) this.#node.pause();
    } else if (this.#loginReply.read(bytes) !== null) {
      const { text } = this.#loginReply;
      if (text.startsWith("+")) return this.#sendHeld();
      this.#ports.report({ kind: "connection-closed", reason: text.slice(1).trim() });
      this.#application.write(bytesOf(text));
      this.#close(null);
    }
  }

  #close(problem: string | null): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#node.destroy();
    this.#application.close();
    this.#onClosed(problem);
  }
}

function authCommand({ user, password }: Login): Uint8Array {
  const parts = ["AUTH", user, password].map((text) => `$${text.length}\r\n${text}\r\n`);
  return bytesOf(`*3\r\n${parts.join("")}`);
}
