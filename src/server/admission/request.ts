/** A planned command on its way through the gates, and what a gate can answer. */
import type { Plan } from "../../commands/plan.ts";
import type { Connection } from "../connections/connection.ts";

/** Null runs the command, a plan refuses it by taking its place, and a hold delays it. */
export type Verdict = null | Plan | Hold;

/** Delays a command and the rest of its connection's pipeline. */
export interface Hold {
  readonly kind: "hold";
  /** True if the command also waits for the connection's earlier replies. */
  readonly isInOrder?: true;
  /** True for a wait for room in the fair queue. No other hold counts toward the age limit. */
  readonly isQueued?: boolean;
  /** Must call `resume` once: without an argument for the next gate, with a refusal, to retry this gate, or to restart at the first. */
  until(resume: (outcome?: Plan | "retry" | "restart") => void): void;
}

export class Request {
  plan: Plan;
  /** The plan before any gate has refused it. */
  readonly asked: Plan;
  readonly args: readonly string[];
  readonly connection: Connection;
  /** The permissions with which the command was planned. */
  readonly access: Connection["session"]["access"];
  readonly tracked: Connection["tracked"];
  isRefused = false;
  wasHeld = false;
  /** True once RATE has counted the command. */
  isRated = false;
  /** True once the command is known to be exempt from the age limit. */
  isExempt = false;

  constructor(plan: Plan, args: readonly string[], connection: Connection) {
    this.plan = plan;
    this.asked = plan;
    this.args = args;
    this.connection = connection;
    this.access = connection.session.access;
    this.tracked = connection.tracked;
  }
}

/** True if an agent has resent the command. It may have run and its client needs the result, so load never refuses it. */
export function isResent({ connection }: Request): boolean {
  return connection.stream?.current.name?.isResent === true;
}
