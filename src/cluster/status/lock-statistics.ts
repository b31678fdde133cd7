/**
 * Sums the lock statistics of all nodes. Every tenant may ask for them, so a node runs one survey at a time, with a
 * pause in between. A query joins the next survey, so its result includes everything that preceded it.
 */
import { STATISTICS_FAILED } from "../../admin/errors.ts";
import { stackOf } from "../../base/error-message.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { WarningThrottle } from "../../base/scheduling/warning-throttle.ts";
import { databaseOf } from "../../machine/access/tenants.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { LockCollector } from "../../statistics/collector.ts";
import type { LockReport } from "../../statistics/contended-lock.ts";
import type { LockName } from "../../statistics/contended-locks.ts";
import type {
  LockStatisticsPort,
  PatternCounts,
  StatisticsQuery,
} from "../../statistics/report.ts";
import { encodeReport, sumOfReports } from "../../statistics/report.ts";
import type { AskNode } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { all, run, sleep } from "../task.ts";
import { LockWatch } from "./lock-watch.ts";

/** Its arguments are a node and a list of databases, each as `NUMBER:TENANT-ID`. */
export const NODE_LOCK_STATISTICS = "paxos.node-lock-statistics";

const PAUSE_MS: Millis = 100;
const REPLY_MS: Millis = 2_000;

type Context = NodeContext & { readonly options: { readonly onAnswered: () => void } };

export class LockStatisticsSurvey implements LockStatisticsPort {
  readonly collector: LockCollector | null;
  readonly watch: LockWatch;
  readonly #context: Context;
  readonly #ask: AskNode;
  readonly #warnings = new WarningThrottle();
  #queries: StatisticsQuery[] = [];
  #isRunning = false;
  /** The ID of the tenant of each database. */
  #tenants = new Map<number, string | undefined>();

  constructor(
    context: Context,
    ask: AskNode,
    { isOn, patterns }: { readonly isOn: boolean; readonly patterns: readonly string[] },
  ) {
    const nowMs = context.clock.monotonicMs();
    const onError = (thrown: unknown): void => this.#warn(thrown);
    this.collector = isOn ? new LockCollector(nowMs, onError, patterns) : null;
    this.watch = new LockWatch(context, ask, this.collector);
    this.#context = context;
    this.#ask = ask;
  }

  /** Call this once the node has its replica of group 0. */
  start(): void {
    const filter = { kinds: ["record", "gap"], group: 0, stage: "invalidate" } as const;
    this.#context.events.subscribe(filter, () => this.#forgetFormerTenants());
    this.#forgetFormerTenants();
  }

  query(query: StatisticsQuery): void {
    this.#queries.push(query);
    if (!this.#isRunning) run(this.#answerQueries());
  }

  queryLock(name: LockName, done: (lock: LockReport | null) => void): void {
    run(this.#answerLockQuery(name, done));
  }

  /** Returns this node's part of a survey, or nil if it collects no statistics. */
  report(databases: string): Reply {
    const { collector } = this;
    // A node that lags may still have the patterns of a deleted tenant under the same number.
    const numbers = databases.split(",").flatMap((name) => {
      const db = Number(name.split(":")[0]);
      return name === this.#nameOf(db) ? [db] : [];
    });
    return collector && this.#contained(() => encodeReport(collector, numbers));
  }

  #nameOf(db: number): string {
    return `${db}:${this.#tenants.get(db) ?? ""}`;
  }

  /** A new tenant may get the database of a deleted one, and must not see its patterns. */
  #forgetFormerTenants(): void {
    const { catalog } = this.#context;
    const records = catalog.tenantNames().flatMap((name) => catalog.tenant(name) ?? []);
    const tenants = new Map(records.map((record) => [databaseOf(record), record.get("id")]));
    for (const db of [...this.#tenants.keys(), ...tenants.keys()])
      if (tenants.get(db) !== this.#tenants.get(db)) this.collector?.forget(db);
    this.#tenants = tenants;
  }

  *#answerLockQuery(name: LockName, done: (lock: LockReport | null) => void): Task {
    done(yield* this.watch.fetch(name));
    this.#context.options.onAnswered();
  }

  *#answerQueries(): Task {
    this.#isRunning = true;
    while (this.#queries.length > 0) {
      const queries = this.#queries;
      this.#queries = [];
      const { reports, missingNodes } = yield* this.#survey(queries);
      // Building this node's report takes as long as summing the reports, so let other work run in between.
      yield* sleep(this.#context.scheduler, 1);
      let rows: readonly PatternCounts[] | undefined;
      for (const { shape, done } of queries)
        done(
          this.#contained(() => shape({ rows: (rows ??= sumOfReports(reports)), missingNodes })),
        );
      this.#context.options.onAnswered();
      yield* sleep(this.#context.scheduler, PAUSE_MS);
    }
    this.#isRunning = false;
  }

  *#survey(
    queries: readonly StatisticsQuery[],
  ): Task<{ reports: string[]; missingNodes: NodeId[] }> {
    const { self, members, scheduler } = this.#context;
    const nodes = [...new Set([...members.map(({ id }) => id), self])];
    const numbers = new Set(queries.flatMap(({ databases }) => [...databases]));
    const list = Array.from(numbers, (db) => this.#nameOf(db)).join();
    const replies = yield* all(
      nodes.map((node) => this.#ask([NODE_LOCK_STATISTICS, String(node), list])),
      { scheduler, ms: REPLY_MS },
    );
    return {
      reports: replies.filter((reply) => typeof reply === "string"),
      missingNodes: nodes.filter((_, index) => typeof replies[index] !== "string"),
    };
  }

  /** The statistics share no state with the replicas, so a bug in them must not stop the node. */
  #contained(reply: () => Reply): Reply {
    try {
      return reply();
    } catch (thrown) {
      this.#warn(thrown);
      return STATISTICS_FAILED;
    }
  }

  #warn(thrown: unknown): void {
    if (this.#warnings.allows(this.#context.clock.monotonicMs()))
      this.#context.onEvent({ kind: "statistics-failed", stack: stackOf(thrown) });
  }
}
