/** A direct connection to a simulated node, on which a test sends raw bytes. */
import type { FrontEnd } from "../../sim/real-clients/front-end.ts";
import { SimSocket } from "../../sim/real-clients/sim-link.ts";
import type { TestNode } from "./test-node.ts";

export class TestClient {
  /** Everything that the node has sent. */
  text = "";
  readonly socket: SimSocket;
  readonly #node: TestNode;
  readonly #frontEnd: FrontEnd;

  constructor(node: TestNode, frontEnd = node.frontEnd) {
    this.#node = node;
    this.#frontEnd = frontEnd;
    const received = (text: string): void => void (this.text += text);
    this.socket = new SimSocket(frontEnd.process, { received, ended: () => undefined });
    frontEnd.process.post(0, () => frontEnd.acceptRemote(this.socket));
  }

  /** Sends inline commands, and returns what the node sends in the next 20 ms. */
  call(...commands: readonly string[]): string {
    const { length } = this.text;
    this.write(Buffer.from(commands.map((command) => `${command}\r\n`).join(""), "latin1"));
    this.#node.pass(20);
    return this.text.slice(length);
  }

  close(): void {
    this.#frontEnd.process.post(0, () => this.socket.destroy());
  }

  /** The node receives the bytes once time passes. */
  write(bytes: Buffer): void {
    this.#frontEnd.process.post(0, () => this.socket.destroyed || this.socket.emit("data", bytes));
  }
}
