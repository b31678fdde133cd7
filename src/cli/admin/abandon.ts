/** `paxlock abandon`: shows the cluster's plan for a lost group, has it carried out, and follows its progress. */
import { GROUPS_MAX } from "../../base/limits.ts";
import { FREEZE_MS_MAX } from "../../commands/paxos/paxos-abandon.ts";
import { showDuration } from "../../config/quantities.ts";
import { quote } from "../../config/values.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { type ClusterClient, withCluster } from "../connection/cluster-client.ts";
import { follow, PENDING, timeSinceProgress } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, EXIT, Unavailable, UsageError } from "../output/complain.ts";
import type { PlanRow } from "../output/plan.ts";
import { canAsk, mayProceed, showPlan } from "../output/plan.ts";
import { ABANDON_COMMAND } from "../commands/abandon.ts";
import { ownDuration, splitOptions } from "../own-options.ts";
import type { PlannedAbandonment } from "./layout.ts";
import { readAbandoned, readAbandonPlan } from "./layout.ts";

const POLLING = { pauseMs: 200, hint: "run the same command again to continue" };

/** The options that are passed on to PAXOS.ABANDON, where they are spelled without dashes. */
const OPTIONS = ["hold", "tokens-above", "empty", "force-hold", "force-tokens"];

export async function abandon(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, ABANDON_COMMAND);
  const { own, operands } = options;
  const words = requestOf(operands[0] ?? "", own);
  if (!own.has("yes") && !own.has("dry-run") && !canAsk()) {
    throw new UsageError(
      "cannot ask for confirmation without a terminal; check the plan with --dry-run, and add --yes to abandon the group",
    );
  }
  await withCluster(addressOf(options), async (cluster) => {
    const plan = readAbandonPlan(await request(cluster, [...words, "DRYRUN"]));
    showPlan(planRows(plan));
    if (own.has("dry-run")) return print("Dry run: nothing was changed.");
    if (plan.action !== "none") {
      const question =
        plan.action === "lengthen"
          ? "Lengthen the write freeze?"
          : `Abandon group ${plan.group} for good?`;
      if (!own.has("yes") && !(await mayProceed(question))) return;
      await request(cluster, words);
    }
    print(...resultLines(plan, await followAbandon(cluster, plan.group)));
  });
}

/** Converts the options into the arguments of PAXOS.ABANDON. Throws a `UsageError` if they are invalid. */
function requestOf(group: string, own: ReadonlyMap<string, string>): readonly string[] {
  if (!/^\d{1,5}$/.test(group) || Number(group) >= GROUPS_MAX) {
    throw new UsageError(`${quote(group)} is not a group number; paxlock status lists the groups`);
  }
  const above = own.get("tokens-above") ?? "0";
  if (!/^\d{1,20}$/.test(above)) {
    throw new UsageError(`--tokens-above: ${quote(above)} is not a fencing token`);
  }
  // --hold needs a unit. A plain number would mean milliseconds, and a freeze that is 1,000 times too short is unsafe.
  const hold = own.get("hold") ?? "";
  if (/^\d+$/.test(hold)) throw new UsageError(`--hold needs a unit, as in --hold ${hold}s`);
  const holdMs = ownDuration(own, { name: "hold", min: 1, max: FREEZE_MS_MAX, otherwise: 0 });
  const values = new Map([
    ["hold", [String(holdMs)]],
    ["tokens-above", [above]],
  ]);
  const given = OPTIONS.filter((name) => own.has(name));
  return [
    String(Number(group)),
    ...given.flatMap((name) => [wordOf(name), ...(values.get(name) ?? [])]),
  ];
}

function wordOf(option: string): string {
  return option.replace("-", "").toUpperCase();
}

/** Rewrites an error of PAXOS.ABANDON in terms of this command's options. */
function errorText(text: string): string {
  const reason = text
    .replace(/^ERR /, "")
    .replace(", in milliseconds", "")
    .replaceAll(/\bHOLD (\d+)/g, (_, ms: string) => `HOLD ${showDuration(Number(ms))}`);
  return OPTIONS.reduce(
    (result, name) => result.replaceAll(new RegExp(`\\b${wordOf(name)}\\b`, "g"), `--${name}`),
    reason,
  );
}

/** Sends PAXOS.ABANDON. The command is idempotent, so it is retried after transient failures. */
function request(cluster: ClusterClient, words: readonly string[]): Promise<ClientReply> {
  return follow(async () => {
    const reply = await cluster.attempt("PAXOS.ABANDON", ...words);
    if (reply instanceof Unavailable) throw reply;
    if (isErrorReply(reply)) throw new CommandFailed(errorText(reply.text));
    return reply;
  }, POLLING);
}

/** Waits until the hash slots of the group are loaded. Returns how long they stay closed. */
function followAbandon(cluster: ClusterClient, group: number): Promise<number> {
  let shown = "";
  const stall = timeSinceProgress();
  return follow<number>(async () => {
    const reply = await cluster.attempt("PAXOS.ABANDON");
    if (reply instanceof Unavailable) throw reply;
    const progress = readAbandoned(reply).find((each) => each.group === group);
    if (progress === undefined)
      throw new Unavailable(`the cluster does not report on group ${group}`);
    const { state, detail, holdMs } = progress;
    if (state !== "recovering") return holdMs;
    // Print each detail only once, because a stuck abandon alternates between reporting its first step and its error.
    if (detail !== "" && !shown.includes(`${detail}\n`)) {
      print(`Recovering: ${detail}`);
      shown = `${shown.slice(-1_000)}${detail}\n`;
      stall.reset();
    }
    if (stall.allowsRetry()) return PENDING;
    throw new CommandFailed(
      "the loading of the hash slots is waiting, and continues by itself; paxlock status shows why",
      EXIT.timedOut,
    );
  }, POLLING);
}

function planRows(plan: PlannedAbandonment): readonly PlanRow[] {
  const { group, action, cluster, hosts, unreachable, survivor, target, holdMs } = plan;
  const subject = `group ${group} of cluster ${cluster}`;
  const freeze = `the hash slots of the group are closed for ${showDuration(holdMs)}`;
  const warnings = plan.warnings.map((text): PlanRow => ["Warning", text]);
  if (action === "none")
    return [
      [
        "Action",
        `none, because ${subject} is already abandoned, with a write freeze of ${showDuration(holdMs)}`,
      ],
    ];
  if (action === "lengthen" && target === null) {
    return [
      ["Action", `lengthen the write freeze of abandoned ${subject}`],
      ["Freeze", `${freeze} from now`],
      ...warnings,
    ];
  }
  const states = hosts.map((id) => (unreachable.includes(id) ? `${id} (lost)` : String(id)));
  const source = survivor === null ? "without keys" : `from the replica on node ${survivor}`;
  return [
    ["Action", `${action === "abandon" ? "abandon" : "continue to recover"} ${subject}`],
    ...(hosts.length > 0 ? [["Hosts", states.join(", ")] as const] : []),
    ["Loading", `${source}, into ${target === null ? "another group" : `group ${target}`}`],
    ["Freeze", freeze],
    [
      "Tokens",
      `continue above ${plan.tokensAbove}, with ${plan.headroomYears} years of headroom below 2^53`,
    ],
    ["Lost", plan.lost],
    ["Sessions", "all lock sessions end, also those in other groups"],
    ...warnings,
  ];
}

function resultLines({ group, hosts, unreachable }: PlannedAbandonment, holdMs: number): string[] {
  const left = showDuration(Math.ceil(holdMs / 1000) * 1000);
  const state = holdMs === 0 ? "are served again" : `are loaded, and stay closed for up to ${left}`;
  const result = `Group ${group} is abandoned. Its hash slots ${state}.`;
  const lost = unreachable.filter((id) => hosts.length === 0 || hosts.includes(id));
  if (lost.length === 0) return [result];
  return [
    result,
    `Next, remove the nodes that are lost for good: paxlock member remove ${lost.join(" ")}`,
  ];
}

function print(...lines: readonly string[]): void {
  process.stdout.write(`${lines.join("\n")}\n`);
}
