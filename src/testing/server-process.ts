/** Controls the process in `test-server.ts`. It uses no timers, because tests often replace them with fake ones. */
import { fork, type ChildProcess } from "node:child_process";
import type { Socket } from "node:net";
import { join } from "node:path";
import type { LossMessage, ReplyMessage, StartMessage } from "./messages.ts";

export class ServerProcess {
  readonly #child: ChildProcess;
  readonly #closed: Promise<void>;
  readonly #pending: ((reply: ReplyMessage) => void)[] = [];
  #isStopping = false;
  #stderr = "";

  constructor() {
    this.#child = fork(join(import.meta.dirname, "../cli/test-server.js"), {
      // The server must outlive a kill of the test's process group, so that it can delete its data.
      detached: true,
      // The test's loaders, debugger and coverage settings do not apply to the server.
      execArgv: [],
      env: { ...process.env, NODE_OPTIONS: "", NODE_V8_COVERAGE: "" },
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    this.#child.stderr?.setEncoding("utf8").on("data", (text: string) => (this.#stderr += text));
    this.#child.on("error", (error) => (this.#stderr += `${error.message}\n`));
    this.#child.on("message", (reply: ReplyMessage) => {
      this.#pending.shift()?.(reply);
      this.#updateReferences();
    });
    this.#closed = new Promise((resolve) => {
      this.#child.once("close", () => {
        for (const settle of this.#pending.splice(0)) settle(this.#stoppedReply());
        resolve();
      });
    });
  }

  /** Returns the server's port once it has handled the message. */
  async request(message: StartMessage | LossMessage): Promise<number> {
    const reply = this.#child.connected
      ? await new Promise<ReplyMessage>((resolve) => {
          this.#child.send(message);
          this.#pending.push(resolve);
          this.#updateReferences();
        })
      : this.#stoppedReply();
    if ("error" in reply) throw new Error(`paxlock/testing: ${reply.error}`);
    return reply.port;
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#updateReferences();
    this.#child.kill();
    await this.#closed;
  }

  #stoppedReply(): ReplyMessage {
    return { error: `the server has stopped\n${this.#stderr}`.trimEnd() };
  }

  /** An idle server does not keep the test process alive. */
  #updateReferences(): void {
    const method = this.#isStopping || this.#pending.length > 0 ? "ref" : "unref";
    const { channel, stderr } = this.#child;
    for (const handle of [this.#child, channel, stderr as Socket | null]) handle?.[method]();
  }
}
