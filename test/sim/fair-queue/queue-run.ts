/**
 * Runs the production `TenantTraffic` of several nodes in front of one simulated log, in virtual time. The log runs
 * commands in arrival order. Reports between the nodes are late, some commands get no reply for seconds, and clients leave.
 */
import { FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Plan } from "../../../src/commands/plan.ts";
import { Request } from "../../../src/server/admission/request.ts";
import type { Connection } from "../../../src/server/connections/connection.ts";
import { TimeBudget } from "../../../src/server/admission/time-budget.ts";
import { TenantTraffic } from "../../../src/server/admission/tenant-traffic.ts";
import { EventQueue } from "../event-queue.ts";

/** The clients of one flow. Each sends its next command when it has the reply to the last one. */
export interface Load {
  /** A number is a tenant, and a string is a user without a tenant. */
  readonly flow: number | string;
  readonly clients: number;
  /** The true work of each command. */
  readonly workMs: number;
  /** @default 0 */
  readonly thinkMs?: number;
  /** True if every command is another script. */
  readonly isUnique?: boolean;
  /** True if the commands are reads, whose work shows only in the size of their replies. */
  readonly isRead?: boolean;
  /** True if the commands are transactions, which all have the same kind. */
  readonly isTransaction?: boolean;
  /** When the clients begin. @default 0 */
  readonly fromMs?: number;
  /** From this time on, the commands go to a failed group and time out. */
  readonly stuckFromMs?: number;
}

export interface Sent {
  readonly load: Load;
  readonly node: number;
  readonly sentMs: number;
  startedMs: number;
  answeredMs: number;
  /** When the client gave up before the command started. */
  leftMs: number;
}

export interface Shape {
  readonly nodes: number;
  readonly roundTripMs: number;
  readonly durationMs: number;
  readonly loads: readonly Load[];
  /** How many times as long as estimated all work takes. @default 1 */
  readonly slowness?: number;
}

const STEPS_PER_MS = 200_000;
const BYTES_PER_MS = 64 * 1024;
const TIMEOUT_MS = 5_000;

export class QueueRun {
  readonly sent: Sent[] = [];
  readonly shape: Shape;
  readonly nodes: readonly TenantTraffic[];
  readonly #events = new EventQueue();
  readonly #random: Prng;
  readonly #reports: { text: string; atMs: number }[];
  #logFreeAtMs = 0;
  #logBusyMs = 0;

  constructor(shape: Shape, seed: string) {
    this.shape = shape;
    this.#random = new Prng(seed);
    this.#reports = Array.from({ length: shape.nodes }, () => ({ text: "", atMs: 0 }));
    this.nodes = this.#reports.map((_, self) => this.#startNode(self));
    for (const [index, load] of shape.loads.entries()) {
      for (let client = 0; client < load.clients; client += 1) {
        const firstMs = (load.fromMs ?? 0) + this.#random.below(20);
        this.#in(firstMs, () => this.#send(index, client % shape.nodes));
      }
    }
    const isOpen = ({ answeredMs, leftMs }: Sent): boolean =>
      Math.min(answeredMs, leftMs) === Infinity;
    let endMs = shape.durationMs;
    do this.#events.runUntil(1_000 * (endMs += 1_000));
    while (endMs < shape.durationMs + 120_000 && this.sent.some(isOpen));
  }

  #in(ms: number, run: () => void): void {
    this.#events.in(Math.round(1_000 * ms), run);
  }

  #startNode(self: number): TenantTraffic {
    const events = this.#events;
    const after = (ms: number, run: () => void): (() => void) => {
      const event = events.in(1_000 * ms, run);
      return () => events.cancel(event);
    };
    const ports = {
      clock: { monotonicMs: () => events.nowMs },
      scheduler: { after, defer: (run: () => void) => this.#in(0.05, run) },
    };
    const traffic = new TenantTraffic({
      ...ports,
      budget: new TimeBudget(ports),
      detectPause: () => undefined,
      busyMs: () => this.#logBusyMs,
    });
    const tell = (): void => {
      const text = traffic.report();
      this.#in(this.shape.roundTripMs, () => (this.#reports[self] = { text, atMs: events.nowMs }));
    };
    const reports = (): { text: string; ageMs: number }[] =>
      this.#reports.flatMap(({ text, atMs }, node) =>
        node === self ? [] : { text, ageMs: events.nowMs - atMs },
      );
    traffic.peers = { reports, tell };
    const sweep = (): void => {
      traffic.sweep(events.nowMs);
      tell();
      this.#in(1_000, sweep);
    };
    this.#in(1_000, sweep);
    return traffic;
  }

  #send(index: number, node: number): void {
    const [load, traffic] = [this.shape.loads[index], this.nodes[node]];
    const { nowMs } = this.#events;
    if (load === undefined || traffic === undefined || nowMs >= this.shape.durationMs) return;
    const times = { sentMs: nowMs, startedMs: Infinity, answeredMs: Infinity, leftMs: Infinity };
    const sent = { load, node, ...times };
    const script = `${index}-${load.isUnique === true ? this.sent.length : 0}`;
    const [sha, lastCommand] =
      load.isTransaction === true ? ["transaction", "exec"] : [script, "eval"];
    this.sent.push(sent);
    const db = typeof load.flow === "number" ? FIRST_TENANT_DATABASE + load.flow : 0;
    const lifecycle = { isClosed: false, isEnding: false };
    const input = {
      chunkAtMs: nowMs,
      commandBytes: 0,
      isReadFirst: false,
      overdue: null,
      markOverdue: () => null,
    };
    const session = { db, user: String(load.flow), usesData: true, lastCommand };
    const connection = { session, input, lifecycle } as unknown as Connection;
    const next = (): void => this.#in(load.thinkMs ?? 0, () => this.#send(index, node));
    const start = (): void => {
      sent.startedMs = this.#events.nowMs;
      this.#execute(load, { db, sha }, () => {
        sent.answeredMs = this.#events.nowMs;
        connection.started?.finish(load.isRead === true ? BYTES_PER_MS * load.workMs : 0);
        next();
      });
    };
    const read = { kind: "operation", operation: { kind: "mget" } };
    const plan = load.isRead === true ? read : { kind: "script", sha, body: "" };
    const verdict = traffic.queue(new Request(plan as Plan, [], connection), () => false);
    if (verdict?.kind !== "hold") return start();
    verdict.until((outcome) => {
      if (outcome === undefined) start();
    });
    if (!this.#random.chance(1, 100)) return;
    this.#in(this.#random.below(50), () => {
      if (sent.startedMs !== Infinity) return;
      lifecycle.isClosed = true;
      sent.leftMs = this.#events.nowMs;
      next();
    });
  }

  /** Only the first node has a replica, so the others depend on its reports. */
  #execute(load: Load, { db, sha }: { db: number; sha: string }, answered: () => void): void {
    if (this.#events.nowMs >= (load.stuckFromMs ?? Infinity)) return this.#in(TIMEOUT_MS, answered);
    const { nowMs } = this.#events;
    const oneWayMs = this.shape.roundTripMs / 2;
    const tookMs = (this.shape.slowness ?? 1) * load.workMs;
    this.#logFreeAtMs = Math.max(this.#logFreeAtMs, nowMs + oneWayMs) + tookMs;
    this.#in(this.#logFreeAtMs - nowMs, () => {
      this.#logBusyMs += tookMs;
      if (load.isRead !== true) this.nodes[0]?.measured(db, sha, STEPS_PER_MS * load.workMs, 0);
      this.#in(oneWayMs, answered);
    });
  }
}
