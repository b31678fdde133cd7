/** Passes the commands of this node's clients through their tenant's RATE and the fair queue, and runs their deliveries. */
import type { Millis } from "../../base/ids.ts";
import { RATE_BURST_MS } from "../../base/limits.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { tenantAboveRate } from "../../commands/error-replies.ts";
import type { Plan } from "../../commands/plan.ts";
import type { ServerPort } from "../../commands/server-port.ts";
import type { FlowLoad } from "../../commands/statistics.ts";
import type { Delivery, TenantMeter } from "../../group/tenant-meter.ts";
import { workKind } from "../../group/tenant-meter.ts";
import { tenantOf } from "../../machine/namespace.ts";
import { isHeavy as isHeavyOperation } from "../../machine/operations/heavy.ts";
import type { Connection } from "../connections/connection.ts";
import { CommandQueue } from "./command-queue.ts";
import { DeliveryQueue } from "./delivery-queue.ts";
import type { Command } from "./estimates.ts";
import { Estimates } from "./estimates.ts";
import type { Flow } from "./flows.ts";
import { Flows } from "./flows.ts";
import { MeasuredWork } from "./measured-work.ts";
import { excessOf } from "./rate-excess.ts";
import type { Peers } from "./tenant-rates.ts";
import { TenantRates } from "./tenant-rates.ts";
import { LongCommandRota } from "./long-command-rota.ts";

/** How often the reports of the peers are read while commands arrive. */
const READ_MS: Millis = 20;

/** An older report is ignored, because its node has probably failed. */
const REPORT_AGE_MS_MAX: Millis = 5_000;

/** Administration and service discovery never wait. */
const UNQUEUED: ReadonlySet<Plan["kind"]> = new Set([
  ...(["paxos", "nodes", "shutdown", "close", "silent"] as const),
]);

interface Ports {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Pick<Scheduler, "after" | "defer">;
  /** Delays the input of all connections if the process has just been paused; see `StaleInput`. */
  readonly detectPause: () => void;
  readonly busyMs?: () => Millis;
}

/** A series of delayed commands of one connection, each of which arrived before the previous one started. */
interface Backlog {
  readonly sinceMs: Millis;
  /** The bytes that the connection had received when the latest command started. Null while that command is delayed. */
  receivedBytes: number | null;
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
  readonly #backlogs = new WeakMap<Connection, Backlog>();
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

  /**
   * Returns null if the connection's current command may start now, or the error with which RATE refuses it. Otherwise
   * the caller must pass a function that starts the command to the returned function.
   */
  admit(plan: Plan, connection: Connection): ErrorReply | ((start: () => void) => void) | null {
    const { session, commandAtMs: nowMs } = connection;
    const db = tenantOf(session.db);
    if ((db === 0 && !session.usesData) || UNQUEUED.has(plan.kind)) return null;
    if (nowMs - this.#readAtMs >= READ_MS) this.#readReports(nowMs, false);
    const flow = this.flows.get(db === 0 || session.isVisitor ? session.user : db);
    if (plan.kind !== "reply" && this.flows.activate(flow, nowMs)) this.#tellSoon();
    // Logins, PING and other commands that this node answers by itself are free, unless MULTI has queued them.
    const isFree =
      session.rated === "none" || (plan.kind === "reply" && session.transaction === null);
    const limit = db === 0 || isFree ? null : this.port?.tenants.rate(db);
    let delayMs = 0;
    let refusal: ErrorReply | null = null;
    if (limit) {
      if (session.rated === "next") session.rated = "none";
      const usual = excessOf(plan, session);
      // A resent command may have run, so its client needs the result.
      const isResent = connection.stream?.current.name?.isResent === true;
      const excess = usual === "refuse" && isResent ? "delay" : usual;
      const waitMs = this.rates.request(db, limit.rate, excess, nowMs, isResent);
      if (excess !== "refuse") delayMs = waitMs;
      else if (waitMs > 0) refusal = tenantAboveRate(limit.name, limit.rate, waitMs);
    }
    const isExec = plan.kind !== "reply" && session.lastCommand === "exec";
    const kind = refusal !== null ? "reply" : isExec ? "transaction" : this.#kindOf(plan, flow);
    const isScript = refusal === null && (isExec || plan.kind === "script");
    const isHeavy = isScript || (refusal === null && isHeavyPlan(plan));
    const command = { flow, db, kind, isHeavy, isScript, bytes: connection.input.commandBytes };
    if (delayMs === 0 && this.#tryStart(command, connection, nowMs)) return refusal;
    return this.#delayer(command, connection, { delayMs, refusal });
  }

  /** Returns how long the connection's pipeline has been delayed, or null if its current command is not delayed. */
  waitedMs(connection: Connection): Millis | null {
    const backlog = this.#backlogs.get(connection);
    return backlog?.receivedBytes === null
      ? this.#ports.clock.monotonicMs() - backlog.sinceMs
      : null;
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

  #tryStart(command: Command, connection: Connection, nowMs: Millis): boolean {
    const started = this.#commands.tryStart(command, nowMs);
    if (typeof started !== "string") connection.started = started;
    return started !== "wait";
  }

  /** EVALSHA of an unknown script fails at once, which says nothing about the script's work. */
  #kindOf(plan: Plan, { estimates }: Flow): string {
    if (plan.kind !== "script") return "operation" in plan ? workKind(plan.operation) : plan.kind;
    const { sha, body } = plan;
    return body !== null || estimates.has(sha) || this.port?.script(sha) !== null
      ? sha
      : "noscript";
  }

  #delayer(
    command: Command,
    connection: Connection,
    { delayMs, refusal }: { readonly delayMs: Millis; readonly refusal: ErrorReply | null },
  ): (start: () => void) => void {
    return (start) => {
      connection.input.holdBack(
        refusal === null ? start : () => connection.reply(refusal, []),
        false,
      );
      this.#delay(command, connection, delayMs);
    };
  }

  #delay(command: Command, connection: Connection, delayMs: Millis): void {
    const { clock, scheduler, detectPause } = this.#ports;
    const { input, lifecycle, session } = connection;
    const last = this.#backlogs.get(connection);
    const isBehind = session.inputBytes - input.unparsedBytes <= (last?.receivedBytes ?? 0);
    const sinceMs = isBehind && last !== undefined ? last.sinceMs : clock.monotonicMs();
    const backlog: Backlog = { sinceMs, receivedBytes: null };
    this.#backlogs.set(connection, backlog);
    const enqueue = (): void =>
      this.#commands.wait(command, {
        isGone: () => lifecycle.isClosed || lifecycle.isEnding,
        isReady: () => {
          detectPause();
          return !input.isReadFirst;
        },
        start: (started) => {
          backlog.receivedBytes = session.inputBytes;
          connection.started = started;
          const waitedMs = clock.monotonicMs() - sinceMs;
          if (delayMs === 0 && waitedMs > RATE_BURST_MS)
            this.rates.paused(waitedMs, sinceMs + waitedMs);
          input.release();
        },
      });
    if (delayMs === 0) {
      input.queuesFairly();
      enqueue();
      return;
    }
    command.flow.queued += 1;
    scheduler.after(Math.ceil(delayMs), () => {
      command.flow.queued -= 1;
      command.flow.waitedMs += delayMs;
      enqueue();
    });
  }

  #readReports(nowMs: Millis, isForced: boolean): void {
    this.#readAtMs = nowMs;
    const reports = this.peers.reports().filter(({ ageMs }) => ageMs < REPORT_AGE_MS_MAX);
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
