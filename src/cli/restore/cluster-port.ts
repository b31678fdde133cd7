/** Connects the restore driver to a node's client port. */
import { ByteWriter } from "../../base/bytes.ts";
import type { RestorePort } from "../../backup/restore-driver.ts";
import { runSteps } from "../../backup/restore-driver.ts";
import type { Failure, Steps } from "../../backup/restore-steps.ts";
import type { GroupId, Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { errorReply, isError, OK } from "../../base/reply.ts";
import type { Operation } from "../../machine/operation.ts";
import { writeOperation } from "../../machine/operations/table.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { PatientClient, RETRY_LIMIT_MS } from "../connection/patient-client.ts";
import { unlessStopped } from "../unless-stopped.ts";

const LOGIN_ERROR = /\b(NOAUTH|NOPERM|WRONGPASS) /;

export class ClusterPort implements RestorePort {
  readonly client: PatientClient;
  /** True if the latest request failed because the cluster did not reply or had no leader. */
  isUnavailable = false;
  /** True once a step may have changed the cluster. */
  hasWritten = false;
  readonly #address: NodeAddress;
  #failingSinceMs: number | null = null;
  #isClosed = false;

  constructor(address: NodeAddress) {
    this.#address = address;
    this.client = new PatientClient(address);
  }

  readAll(_: Operation, done: (replies: readonly Reply[]) => void): void {
    void this.#call([]).then((reply) => done(Array.isArray(reply) ? reply : [reply]));
  }

  write(group: GroupId, operation: Operation, done: (reply: Reply) => void): void {
    this.hasWritten = true;
    const writer = new ByteWriter();
    writeOperation(writer, operation);
    const { buffer, byteOffset, length } = writer.written();
    const step = Buffer.from(buffer, byteOffset, length).toString("latin1");
    const name = operation.kind === "recovery-step" ? operation.step.name : "";
    const isLast = group === 0 && (name === "finish" || name === "complete");
    void this.#call([String(group), step]).then(async (reply) => {
      // The last step restores the default user. If its reply is lost, that user may be unable to repeat it.
      const isLockedOut = isLast && isError(reply) && LOGIN_ERROR.test(reply.text);
      done(isLockedOut && (await this.#isComplete()) ? OK : reply);
    });
  }

  after(ms: Millis, run: () => void): void {
    setTimeout(run, ms);
  }

  /** Returns null if the user interrupts the command. */
  run<Result>(steps: Steps<Result>, signal: AbortSignal): Promise<Result | Failure | null> {
    const running = new Promise<Result | Failure>((resolve) => runSteps(this, steps, resolve));
    return unlessStopped(running, signal);
  }

  close(): void {
    this.#isClosed = true;
    this.client.close();
  }

  async #call(words: readonly string[]): Promise<Reply> {
    const result = await this.client.call("PAXOS.RESTORE", ...words);
    this.isUnavailable = typeof result === "string";
    if (typeof result !== "string") {
      this.#failingSinceMs = null;
      return isErrorReply(result.reply) ? errorReply(result.reply.text) : (result.reply as Reply);
    }
    this.#failingSinceMs ??= performance.now();
    const givesUp = this.#isClosed || performance.now() - this.#failingSinceMs > RETRY_LIMIT_MS;
    return { kind: "error", text: result, ...(givesUp ? {} : { cause: { type: "transient" } }) };
  }

  /** Asks PAXOS.HEALTH, which needs no login. */
  async #isComplete(): Promise<boolean> {
    const probe = new PatientClient({ ...this.#address, user: undefined, password: "" });
    const result = await probe.call("PAXOS.HEALTH").finally(() => probe.close());
    return (
      typeof result === "object" &&
      typeof result.reply === "string" &&
      /^OK(?! restore)/.test(result.reply)
    );
  }
}
