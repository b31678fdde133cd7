/** Defines `paxlock kubernetes`. */
import type { Command } from "./definition.ts";

export const KUBERNETES_COMMAND = {
  name: "kubernetes",
  summary: "Runs in the pods of the Helm chart.",
  needsPosix: true,
  isAdvanced: true,
  does: "runs in the pods of the Helm chart.",
  usage: "paxlock kubernetes serve | before-stop | sync SETTINGS | watch SETTINGS",
  paragraphs: [
    "serve starts a node, and lets each of the first three pods bootstrap only once. before-stop is the preStop hook, which waits until the cluster can do without the pod. sync is the Job that applies the chart's values. watch keeps the Secrets and certificates up to date between upgrades.",
    "Exit codes: as for paxlock serve. sync exits with 2 if the values cannot be applied.",
  ],
  operands: ["ACTION", "SETTINGS"],
  hasOptionalOperands: true,
  options: [],
} as const satisfies Command;
