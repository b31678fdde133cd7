/** A node's connection to one history sink: its health, and the deletion of old events. */
import type { HistoryPort } from "../../base/history-sink.ts";
import type { GroupId, Millis } from "../../base/ids.ts";
import type { NodeContext } from "../../router/node-context.ts";

const EXPIRE_INTERVAL_MS = 3_600_000;
const EXPIRE_RETRY_MS = 5_000;

/** The export of a group, or the deletion of old events. */
type Task = GroupId | "expire";

export class SinkLink {
  readonly name: string;
  readonly port: HistoryPort;
  /** The events that this node has stored since it started. */
  exported = 0;
  readonly #context: NodeContext;
  /** The tasks whose last attempt failed. */
  readonly #errors = new Map<Task, string>();
  /** The error in the node's log, or an empty string once the recovery has been logged. */
  #loggedError = "";
  #expireAtMs: Millis = 0;
  #expiredWith = "";
  #isExpiring = false;

  constructor(context: NodeContext, name: string, port: HistoryPort) {
    this.#context = context;
    this.name = name;
    this.port = port;
  }

  /** Empty if the sink works. */
  get error(): string {
    const [error = ""] = this.#errors.values();
    return error;
  }

  /** An outage is logged once, however many tasks fail and however often they retry. */
  failed(task: Task, error: string): void {
    this.#errors.set(task, error);
    if (this.#loggedError !== "") return;
    this.#loggedError = error;
    this.#context.onEvent({ kind: "history-sink", sink: this.name, error });
  }

  succeeded(task: Task): void {
    this.#errors.delete(task);
    if (this.#errors.size > 0 || this.#loggedError === "") return;
    this.#loggedError = "";
    this.#context.onEvent({ kind: "history-sink", sink: this.name, error: "" });
  }

  /**
   * Call this when another node takes over the task. If the task had failed, the sink is checked again, because nothing
   * else on this node may use it.
   */
  abandoned(task: Task): void {
    const error = this.#errors.get(task);
    if (error === undefined) return;
    this.#errors.delete(task);
    this.#errors.set("expire", error);
    this.#expireAtMs = 0;
  }

  /**
   * Deletes old events. This runs on every node that has the sink, so a wrong password shows before that node has to
   * export.
   */
  expire(cluster: string, keepMs: Millis, nowMs: Millis): void {
    const settings = `${cluster} ${keepMs}`;
    if (this.#isExpiring || (nowMs < this.#expireAtMs && settings === this.#expiredWith)) return;
    this.#isExpiring = true;
    this.#expiredWith = settings;
    this.port.expire(cluster, keepMs === 0 ? null : keepMs, (error) => {
      this.#isExpiring = false;
      const pauseMs = error === null ? EXPIRE_INTERVAL_MS : EXPIRE_RETRY_MS;
      this.#expireAtMs = this.#context.clock.monotonicMs() + pauseMs;
      if (error === null) this.succeeded("expire");
      else this.failed("expire", error);
    });
  }
}
