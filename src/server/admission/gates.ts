/** The ordered table of gates that each planned command passes before it runs. `README.md` describes them. */
import type { GroupId } from "../../base/ids.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { Plan } from "../../commands/plan.ts";
import type { NodeCore } from "../../core/node-core.ts";
import { NO_HISTORY_IN_TIME, TOO_MANY_IN_FLIGHT } from "../../group/error-replies.ts";
import { NO_GROUP } from "../../router/routes.ts";
import { CatchUp } from "../catch-up.ts";
import { DEGRADED, OVERLOADED } from "../error-replies.ts";
import type { TenantTraffic } from "./tenant-traffic.ts";
import { claimsOf, classOf, mayReleaseUnowned, mayUseLock, NAMES_MAX } from "./classify.ts";
import type { Hold, Request, Verdict } from "./request.ts";
import { isResent } from "./request.ts";

/** The commands that an overloaded or degraded node refuses. Others, such as AUTH, SELECT and MULTI, set up later commands. */
const SHED_PLANS: ReadonlySet<Plan["kind"]> = new Set(["operation", "script", "lock-wait"]);

/** The commands that may cause history events. */
const RECORDED_PLANS: ReadonlySet<Plan["kind"]> = new Set([
  ...SHED_PLANS,
  ...(["group", "alone", "every-group", "steps"] as const),
]);

const IN_ORDER: Hold = { kind: "hold", isInOrder: true, until: (resume) => resume("restart") };

export type GatedTraffic = Pick<TenantTraffic, "rate" | "queue" | "fullQueueMs">;

interface Listener {
  /** Called for a request that was held, once it has passed all gates. */
  start(request: Request): void;
  shed(request: Request): void;
}

export class Gates {
  readonly #node: NodeCore;
  readonly #listener: Listener;
  readonly #table: readonly ((request: Request) => Verdict)[];
  /** The connections that wait for the next check of the local replicas. */
  readonly #checks: ((currentGroups: readonly GroupId[]) => void)[] = [];
  #isChecking = false;

  constructor(node: NodeCore, traffic: GatedTraffic, listener: Listener) {
    this.#node = node;
    this.#listener = listener;
    const isUrgent = (request: Request): boolean =>
      !request.isRefused && this.#lookUp(request) === "holder";
    // In the fair queue, a shed command would wait as long as any other, and the backlog would never shrink.
    const queue = (request: Request): Verdict =>
      request.isRefused && request.connection.input.overdue !== null
        ? null
        : traffic.queue(request, isUrgent);
    this.#table = [
      ({ plan }) => (node.health.refusesRequests ? refusal(plan, DEGRADED, SHED_PLANS) : null),
      (request) => this.#ageLimit(request, traffic),
      (request) => traffic.rate(request),
      queue,
      (request) => (node.history.gate.isClosed ? this.#history(request) : null),
      (request) => (node.mayBeFull ? this.#inFlight(request) : null),
    ];
  }

  /** Returns true if `request.plan` is to run now. Otherwise the listener gets the request later, unless its client leaves. */
  pass(request: Request, from = 0): boolean {
    for (let index = from; index < this.#table.length; index += 1) {
      const verdict = this.#table[index]?.(request) ?? null;
      if (verdict === null) continue;
      if (verdict.kind === "hold") {
        this.#hold(request, verdict, index);
        return false;
      }
      request.plan = verdict;
      request.isRefused = true;
    }
    return true;
  }

  #hold(request: Request, hold: Hold, gate: number): void {
    const { input, lifecycle } = request.connection;
    let from = gate + 1;
    const goOn = (): void => {
      if (lifecycle.isClosed || lifecycle.isEnding) return;
      if (this.pass(request, from)) this.#listener.start(request);
    };
    const release = input.delay(request.args, goOn, hold);
    request.wasHeld = true;
    hold.until((outcome) => {
      if (outcome === "restart") from = 0;
      else if (outcome === "retry") from = gate;
      else if (outcome !== undefined) request.plan = outcome;
      release();
    });
  }

  /** Refuses an overdue command that has found no room, and those behind it, unless they may renew or release a lock. */
  #ageLimit(request: Request, traffic: GatedTraffic): Verdict {
    const { plan, connection } = request;
    const { input } = connection;
    input.usesLocks ||= mayUseLock(plan, connection.session);
    // A refusal after a wait in the fair queue costs twice as much.
    const queueMs = input.usesLocks && !request.wasHeld ? traffic.fullQueueMs(request) : null;
    if (queueMs !== null) input.shedCurrent(queueMs);
    const { overdue } = input;
    if (overdue === null || request.isExempt) return null;
    overdue.isShedding ||= request.wasHeld;
    if (!overdue.isShedding) return null;
    const answer = isResent(request) || !usesGroup(request) ? "unknown" : this.#lookUp(request);
    const { currentGroups } = overdue;
    if (typeof answer !== "string" && answer.length > 0 && currentGroups === null) {
      // The lock may have been granted to an earlier command of the pipeline, or in an entry that is not applied here.
      if (connection.pendingReplies > 0) return IN_ORDER;
      const until: Hold["until"] = (resume) => {
        this.#checks.push((groups) => {
          overdue.currentGroups = groups;
          resume("restart");
        });
        this.#checkReplicas();
      };
      return { kind: "hold", until };
    }
    request.isExempt =
      typeof answer === "string" || answer.some((id) => !currentGroups?.includes(id));
    if (request.isExempt) return null;
    this.#listener.shed(request);
    return refusal(plan, OVERLOADED, SHED_PLANS);
  }

  /** Asks the local replicas whether a command serves a holder. If none says so, returns the groups that were asked. */
  #lookUp({ plan, connection: { session } }: Request): "holder" | "unknown" | GroupId[] {
    if (classOf(plan, session) === "upkeep") return "holder";
    const { routes } = this.#node;
    const asked: GroupId[] = [];
    let isUnknown = false;
    for (const claim of claimsOf(plan, session)) {
      const owners = claim.owners.slice(0, NAMES_MAX);
      for (const key of claim.keys.slice(0, NAMES_MAX)) {
        const group = routes.groupOfKeys(session.db, [key]);
        const hosted = routes.knows(group) ? this.#node.group(group).hosted : null;
        if (hosted?.holds(session.db, key, owners) === true) return "holder";
        isUnknown ||= hosted === null;
        asked.push(group);
      }
    }
    return isUnknown || mayReleaseUnowned(plan, session) ? "unknown" : asked;
  }

  /** Tells the waiting connections which local replicas have applied everything that was acknowledged until now. */
  #checkReplicas(): void {
    if (this.#isChecking || this.#checks.length === 0) return;
    this.#isChecking = true;
    const checks = this.#checks.splice(0);
    const groups = this.#node.hosted.flatMap(({ id, summary }) => (summary.leader === 0 ? [] : id));
    new CatchUp(this.#node).wait(groups, (failure) => {
      for (const check of checks) check(failure === null ? groups : []);
      this.#isChecking = false;
      this.#checkReplicas();
    });
  }

  /** Delays a command until history can record it, and refuses it after the request timeout. */
  #history({ plan }: Request): Verdict {
    if (!RECORDED_PLANS.has(plan.kind)) return null;
    const { gate } = this.#node.history;
    const refused = refusal(plan, NO_HISTORY_IN_TIME, RECORDED_PLANS) ?? plan;
    const until: Hold["until"] = (resume) =>
      gate.wait(() => resume(gate.isClosed ? refused : plan));
    return { kind: "hold", isInOrder: true, until };
  }

  /** Delays what may renew or release while the router would refuse it. Requests time out, so there is room again soon. */
  #inFlight(request: Request): Verdict {
    const { plan, connection } = request;
    if (!usesGroup(request) || !this.#isFull(request)) return null;
    const isWork = classOf(plan, connection.session) === "work";
    if (isWork && typeof this.#lookUp(request) !== "string") return null;
    const { scheduler, timings } = this.#node;
    const until: Hold["until"] = (resume) =>
      void scheduler.after(timings.tickMs, () => resume("retry"));
    return { kind: "hold", until };
  }

  #isFull({ plan, connection }: Request): boolean {
    const { routes, router, groups } = this.#node;
    const { session, lane } = connection;
    const keys =
      plan.kind === "script" ? plan.keys : claimsOf(plan, session).flatMap((claim) => claim.keys);
    const group =
      plan.kind === "operation"
        ? routes.groupOfOperation(plan.operation)
        : routes.groupOfKeys(session.db, keys);
    // The router's own limit concerns only the requests that it cannot send at once.
    const mayBeParked = !routes.knows(group) || lane.inFlight > 0 || lane.parked.length > 0;
    if (router.isFull && mayBeParked) return true;
    const targets = groups.filter(({ id }) => group === NO_GROUP || id === group);
    return targets.some(({ writeError }) => writeError === TOO_MANY_IN_FLIGHT);
  }
}

function usesGroup({ plan, isRefused, connection }: Request): boolean {
  const isExec = plan.kind === "alone" && connection.session.lastCommand === "exec";
  return !isRefused && (isExec || SHED_PLANS.has(plan.kind));
}

/** Returns the plan that refuses a plan of these `kinds`. EXEC must still be planned, because that ends the transaction. */
function refusal(plan: Plan, reply: ErrorReply, kinds: ReadonlySet<Plan["kind"]>): Plan | null {
  if (plan.kind !== "alone") return kinds.has(plan.kind) ? { kind: "reply", reply } : null;
  const refused = (): Plan => {
    const rest = plan.plan();
    return refusal(rest, reply, kinds) ?? rest;
  };
  return { ...plan, plan: refused };
}
