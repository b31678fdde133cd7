/** Connects the restore driver to a node's client port. */
import type { RestorePort } from "../../backup/restore-driver.ts";
import { runSteps } from "../../backup/restore-driver.ts";
import type { Failure, Steps } from "../../backup/restore-steps.ts";
import { ByteWriter } from "../../base/encoding/bytes.ts";
import type { GroupId, Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { errorReply, OK } from "../../base/reply.ts";
import type { Operation } from "../../machine/operation.ts";
import { writeOperation } from "../../machine/operations/table.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { ClusterClient } from "../connection/cluster-client.ts";
import { errorCode, NodeUnreachable, type NodeAddress } from "../connection/node-client.ts";
import { timeSinceFailure } from "../connection/retry.ts";
import { Unavailable } from "../output/complain.ts";
import { unlessStopped } from "../unless-stopped.ts";

const LOGIN_ERRORS: readonly string[] = ["NOAUTH", "NOPERM", "WRONGPASS"];

export class ClusterPort implements RestorePort {
  readonly client: ClusterClient;
  /** True if the latest request failed because the cluster did not reply or had no leader. */
  isUnavailable = false;
  /** True once a step may have changed the cluster. */
  hasWritten = false;
  readonly #address: NodeAddress;
  readonly #limit = timeSinceFailure();
  #isClosed = false;

  constructor(address: NodeAddress) {
    this.#address = address;
    this.client = new ClusterClient(address);
  }

  readAll(_: Operation, done: (replies: readonly Reply[]) => void): void {
    void this.client.attempt("PAXOS.RESTORE").then((outcome) => {
      const reply = this.#toReply(outcome);
      done(Array.isArray(reply) ? reply : [reply]);
    });
  }

  write(group: GroupId, operation: Operation, done: (reply: Reply) => void): void {
    this.hasWritten = true;
    const writer = new ByteWriter();
    writeOperation(writer, operation);
    const { buffer, byteOffset, length } = writer.written();
    const step = Buffer.from(buffer, byteOffset, length).toString("latin1");
    const name = operation.kind === "recovery-step" ? operation.step.name : "";
    const isLast = group === 0 && (name === "finish" || name === "complete");
    void this.client.attempt("PAXOS.RESTORE", String(group), step).then(async (outcome) => {
      const reply = this.#toReply(outcome);
      // The last step restores the default user. If its reply is lost, that user may be unable to repeat it.
      const isLockedOut = isLast && errorCodes(outcome).some((code) => LOGIN_ERRORS.includes(code));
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

  /**
   * Converts an outcome to a reply. While retries remain, an outage is marked as transient, so that its step is
   * repeated.
   */
  #toReply(outcome: ClientReply | Unavailable): Reply {
    this.isUnavailable = outcome instanceof Unavailable;
    if (outcome instanceof Unavailable) {
      const error = { kind: "error", text: outcome.message } as const;
      const retries = !this.#isClosed && this.#limit.allowsRetry();
      return retries ? { ...error, cause: { type: "transient" } } : error;
    }
    this.#limit.reset();
    return isErrorReply(outcome) ? errorReply(outcome.text) : (outcome as Reply);
  }

  /** True if the restore has completed according to PAXOS.HEALTH, which needs no login. */
  async #isComplete(): Promise<boolean> {
    const probe = new ClusterClient({ ...this.#address, user: undefined, password: "" });
    const health = await probe.attempt("PAXOS.HEALTH").finally(() => probe.close());
    return typeof health === "string" && /^OK(?! restore)/.test(health);
  }
}

function errorCodes(outcome: ClientReply | Unavailable): readonly string[] {
  if (outcome instanceof NodeUnreachable) return outcome.codes;
  return outcome instanceof Unavailable || !isErrorReply(outcome) ? [] : [errorCode(outcome.text)];
}
