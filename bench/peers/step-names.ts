/** Names the steps of a comparison in its report. */
import type { Step } from "./order.ts";

export function idOf(step: Step): string {
  switch (step.kind) {
    case "pairs":
      return `pairs-${step.workers}`;
    case "contended":
      return `contended-${step.holdMs}`;
    case "held":
      return "held";
  }
}

export function titleOf(step: Step): string {
  switch (step.kind) {
    case "pairs":
      return `${thousands(step.workers)} ${step.workers === 1 ? "worker" : "workers"}`;
    case "contended":
      return `${thousands(step.workers)} workers on ${step.locks} locks, each kept ${step.holdMs} ms`;
    case "held":
      return (
        `${thousands(step.connections)} connections, each takes a lock every ` +
        `${thousands(step.everyMs)} ms and keeps it ${thousands(step.holdMs)} ms`
      );
  }
}

function thousands(value: number): string {
  return value.toString().replace(/\B(?=(\d{3})+$)/g, ",");
}
