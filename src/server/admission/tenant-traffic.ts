/** Passes the commands of this node's clients through their tenant's RATE and the fair queue, and runs their deliveries. */
import type { Millis } from "../../base/ids.ts";
import { RATE_BURST_MS } from "../../base/limits.ts";
import { tenantAboveRate } from "../../commands/error-replies.ts";
import type { Plan } from "../../commands/plan.ts";
import type { ServerPort } from "../../commands/server-port.ts";
import type { FlowLoad } from "../../commands/statistics.ts";
import type { Delivery, TenantMeter } from "../../group/tenant-meter.ts";
import { workKind } from "../../group/tenant-meter.ts";
import { tenantOf } from "../../machine/namespace.ts";
import { isHeavy as isHeavyOperation } from "../../machine/operations/heavy.ts";
import { classOf } from "./classify.ts";
import type { Request, Verdict } from "./request.ts";
import { isResent } from "./request.ts";
import type { Connection } from "../connections/connection.ts";
import type { QueuePorts } from "./command-queue.ts";
import { CommandQueue } from "./command-queue.ts";
import { DeliveryQueue } from "../tenants/delivery-queue.ts";
import { Estimates } from "./estimates.ts";
import type { Flow } from "./flows.ts";
import { ACTIVE_MS, Flows } from "./flows.ts";
import { MeasuredWork } from "./measured-work.ts";
import type { Peers } from "../tenants/tenant-rates.ts";
import { TenantRates } from "../tenants/tenant-rates.ts";
import { LongCommandRota } from "./long-command-rota.ts";

/** How often the reports of the peers are read while commands arrive. */
const READ_MS: Millis = 20;

/** Administration and service discovery never wait. */
const UNQUEUED: ReadonlySet<Plan["kind"]> = new Set([
  ...(["paxos", "nodes", "shutdown", "close", "silent"] as const),
]);

const EXCESS = { upkeep: "admit", ambiguous: "delay", work: "refuse" } as const;

interface Ports extends QueuePorts {
  /** Delays the input of all connections if the process has just been paused; see `StaleInput`. */
  readonly detectPause: () => void;
}

export class TenantTraffic implements TenantMeter {
  peers: Peers = { reports: () => [], tell: () => undefined };
  /** Null until the node serves. */
  port: Pick<ServerPort, "tenants" | "script"> | null = null;
  readonly flows = new Flows();
  readonly #peers: Peers = { reports: () => this.peers.reports(), tell: () => this.#tellSoon() };
  readonly rates = new TenantRates(this.#peers);
  readonly #rota = new LongCommandRota(this.#peers);
  readonly #ports: Ports;
  readonly #measured = new MeasuredWork();
  readonly #commands: CommandQueue;
  readonly #deliveries: DeliveryQueue;
  #readAtMs = -Infinity;
  #readText = "";
  #isTelling = false;

  constructor(ports: Ports) {
    this.#ports = ports;
    const readReports = (): void => this.#readReports(ports.clock.monotonicMs(), false);
    this.#commands = new CommandQueue(
      { ...ports, readReports },
      this.flows,
      new Estimates(this.#measured),
      this.#rota,
    );
    this.#deliveries = new DeliveryQueue(ports, this.flows);
  }

  /** The gate of a tenant's RATE. */
  rate(request: Request): Verdict {
    const { plan, connection } = request;
    const { session, input } = connection;
    const db = tenantOf(session.db);
    if (db === 0 || request.isRated || request.isRefused || UNQUEUED.has(plan.kind)) return null;
    request.isRated = true;
    // Logins, PING and other commands that this node answers by itself are free, unless MULTI has queued them.
    const isFree =
      session.rated === "none" || (plan.kind === "reply" && session.transaction === null);
    const limit = isFree ? null : this.port?.tenants.rate(db);
    if (!limit) return null;
    if (session.rated === "next") session.rated = "none";
    const usual = EXCESS[classOf(plan, session)];
    const excess = usual === "refuse" && isResent(request) ? "delay" : usual;
    const waitMs = this.rates.request(db, limit.rate, excess, input.chunkAtMs, isResent(request));
    if (waitMs === 0) return null;
    if (excess === "refuse")
      return { kind: "reply", reply: tenantAboveRate(limit.name, limit.rate, waitMs) };
    const flow = this.#flowOf(request, db);
    flow.queued += 1;
    const until = (resume: () => void): void =>
      void this.#ports.scheduler.after(Math.ceil(waitMs), () => {
        flow.queued -= 1;
        flow.waitedMs += waitMs;
        resume();
      });
    return { kind: "hold", until };
  }

  /** The gate of the fair queue. `isUrgent` is called only for a command that must wait. */
  queue(request: Request, isUrgent: (request: Request) => boolean): Verdict {
    const { plan, connection, wasHeld } = request;
    const { session, input, lifecycle } = connection;
    const nowMs = input.chunkAtMs;
    const db = tenantOf(session.db);
    if ((db === 0 && !session.usesData) || UNQUEUED.has(plan.kind)) return null;
    if (nowMs - this.#readAtMs >= READ_MS) this.#readReports(nowMs, false);
    const flow = this.#flowOf(request, db);
    const isExec = plan.kind !== "reply" && session.lastCommand === "exec";
    const kind = isExec ? "transaction" : this.#kindOf(plan, flow);
    const isScript = isExec || plan.kind === "script";
    const isHeavy = isScript || isHeavyPlan(plan);
    const command = { flow, db, kind, isHeavy, isScript, bytes: input.commandBytes };
    const { clock, detectPause } = this.#ports;
    // After a delay, the client may have left, which only the queue checks.
    const started = wasHeld ? "wait" : this.#commands.tryStart(command, nowMs);
    if (typeof started !== "string") connection.started = started;
    if (started !== "wait") return null;
    const goesFirst = isUrgent(request);
    const until = (resume: (outcome?: "restart") => void): void =>
      this.#commands.wait(command, {
        isUrgent: goesFirst || (!request.isExempt && input.overdue !== null),
        isGone: () => lifecycle.isClosed || lifecycle.isEnding,
        isOverdue: (atMs) => {
          if (goesFirst || request.isExempt || input.isReadFirst) return false;
          if (input.overdue === null) input.markOverdue(atMs);
          return input.overdue !== null;
        },
        isReady: () => {
          detectPause();
          return !input.isReadFirst;
        },
        dequeued: (running) => {
          connection.started = running;
          const waitedMs = input.delayedMs ?? 0;
          if (!wasHeld && waitedMs > RATE_BURST_MS)
            this.rates.paused(waitedMs, clock.monotonicMs());
          resume(running === null ? "restart" : undefined);
        },
      });
    return { kind: "hold", until, isQueued: !this.#commands.takesTurns(command) };
  }

  /** In an overload, returns how long the queue of the request's flow has stood if it is full. Otherwise returns null. */
  fullQueueMs(request: Request): Millis | null {
    const { session, input } = request.connection;
    if (this.#ports.overload?.isOn(input.chunkAtMs) !== true) return null;
    const flow = this.#flowOf(request, tenantOf(session.db));
    return flow.isFull(input.chunkAtMs) ? input.chunkAtMs - flow.queuedSinceMs : null;
  }

  /** Call this when connections may run commands again after a pause of the process. */
  resume(): void {
    this.#commands.serve();
  }

  /** Writes a connection's output. One message can cause thousands of writes, so those of subscribers take turns. */
  flush(connection: Connection): void {
    if (!connection.hasPushes || !this.flows.isShared) {
      connection.flush();
      return;
    }
    const step = (): boolean => {
      connection.flush();
      return true;
    };
    const db = tenantOf(connection.session.db);
    this.#deliveries.add(db, "writes", { step, abandon: step, bytes: 0 });
  }

  deliver(db: number, delivery: Delivery): void {
    this.#deliveries.add(db, "messages", delivery);
  }

  measured(db: number, kind: string, steps: number, ms: Millis): void {
    if (this.#measured.record(db, kind, steps, ms)) this.#tellSoon();
  }

  /** Returns a tenant's requests per second and its load, summed over all nodes. */
  load(db: number): FlowLoad & { readonly rate: number } {
    const nowMs = this.#ports.clock.monotonicMs();
    this.#readReports(nowMs, false);
    return { rate: this.rates.demand(db, nowMs), ...this.flows.load(db) };
  }

  /** Call this once per second. */
  sweep(nowMs: Millis): void {
    this.flows.sample(nowMs);
    this.#measured.forgetOld();
    this.#readReports(nowMs, true);
  }

  /** The text of this node's report to its peers. */
  report(): string {
    const nowMs = this.#ports.clock.monotonicMs();
    const words = [this.rates.report(nowMs), this.flows.report(nowMs), this.#measured.report()];
    return [...words.flat(), ...this.#rota.report()].join(" ");
  }

  #flowOf({ plan, connection: { session, input } }: Request, db: number): Flow {
    const flow = this.flows.get(db === 0 || session.isVisitor ? session.user : db);
    if (plan.kind !== "reply" && this.flows.activate(flow, input.chunkAtMs)) this.#tellSoon();
    return flow;
  }

  /** EVALSHA of an unknown script fails at once, which says nothing about the script's work. */
  #kindOf(plan: Plan, { estimates }: Flow): string {
    if (plan.kind !== "script") return "operation" in plan ? workKind(plan.operation) : plan.kind;
    const { sha, body } = plan;
    return body !== null || estimates.has(sha) || this.port?.script(sha) !== null
      ? sha
      : "noscript";
  }

  #readReports(nowMs: Millis, isForced: boolean): void {
    this.#readAtMs = nowMs;
    const reports = this.peers.reports().filter(({ ageMs }) => ageMs < ACTIVE_MS);
    const text = reports.map((report) => report.text).join(" ");
    if (text === this.#readText && !isForced) return;
    this.#readText = text;
    this.flows.read(text, nowMs);
    this.#measured.read(text);
  }

  #tellSoon(): void {
    if (this.#isTelling) return;
    this.#isTelling = true;
    this.#ports.scheduler.defer(() => {
      this.#isTelling = false;
      this.peers.tell();
    });
  }
}

function isHeavyPlan(plan: Plan): boolean {
  if (!("operation" in plan)) return plan.kind === "local-read";
  return plan.operation.kind !== "element" && isHeavyOperation(plan.operation);
}
