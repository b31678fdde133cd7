/**
 * `paxlock split`: starts a split, shows its progress, and passes the point of no return when the cluster is ready.
 *
 * The command keeps no state. It asks for the stage and sends the step that follows, so it can be run again at any time.
 */
import { NODE_ID_MAX } from "../../base/limits.ts";
import { toBytes } from "../../config/values.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { type ClusterClient, failureOf, withCluster } from "../connection/cluster-client.ts";
import { follow, PENDING, type Pending } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, Unavailable, UsageError } from "../output/complain.ts";
import { mayProceed, showPlan } from "../output/plan.ts";
import { SPLIT_COMMAND } from "../commands/split.ts";
import { splitOptions } from "../own-options.ts";
import type { SplitProgress } from "./layout.ts";
import { readSplit } from "./layout.ts";
import { progressLines, splitPlan } from "./split-text.ts";

const POLL_MS = 200;

const HOW_TO_GO_ON = "run the same command again to continue, or paxlock split --cancel to stop";

type Order =
  | { readonly kind: "cancel" }
  | { readonly kind: "dry-run" | "split" | "force"; readonly words: readonly string[] };

export async function split(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, SPLIT_COMMAND);
  const order = orderOf(options.own);
  await withCluster(addressOf(options), (cluster) =>
    new SplitDriver(cluster, options.own).run(order),
  );
}

/** Converts the options into a request. Throws a `UsageError` if they are invalid. */
export function orderOf(own: ReadonlyMap<string, string>): Order {
  if (own.has("cancel")) {
    const other = ["nodes", "tenants", "force", "dry-run", "json"].find((name) => own.has(name));
    if (other !== undefined) throw new UsageError(`--cancel cannot be used with --${other}`);
    return { kind: "cancel" };
  }
  const [nodes = [], tenants = []] = ["nodes", "tenants"].map((name) =>
    toBytes(own.get(name) ?? "").split(","),
  );
  if (nodes.includes("") || tenants.includes("")) {
    throw new UsageError(
      'specify what leaves with --nodes and --tenants; see "paxlock help split"',
    );
  }
  const invalid = nodes.find((text) => !/^[1-9]\d*$/.test(text) || Number(text) > NODE_ID_MAX);
  if (invalid !== undefined) {
    throw new UsageError(`--nodes takes node ids from 1 to ${NODE_ID_MAX}, not "${invalid}"`);
  }
  const kind = own.has("dry-run") ? "dry-run" : own.has("force") ? "force" : "split";
  return { kind, words: ["NODES", ...nodes, "TENANTS", ...tenants] };
}

class SplitDriver {
  readonly #cluster: ClusterClient;
  readonly #json: boolean;
  readonly #isConfirmed: boolean;
  readonly #isForced: boolean;
  #hasShownPlan = false;
  /** True once the cluster has reported the split. If it then disappears, somebody has cancelled it. */
  #hasStarted = false;
  #shown = "";

  constructor(cluster: ClusterClient, options: ReadonlyMap<string, string>) {
    this.#cluster = cluster;
    this.#json = options.has("json");
    this.#isConfirmed = options.has("yes");
    this.#isForced = options.has("force");
  }

  async run(order: Order): Promise<void> {
    if (order.kind === "cancel") {
      // The split's own steps change the placement, which can make a cancellation fail with TRYAGAIN.
      await follow(() => this.#cluster.request("PAXOS.SPLIT", "CANCEL"), {
        pauseMs: POLL_MS,
        hint: "run the same command again to cancel the split",
      });
      process.stdout.write("The split is cancelled.\n");
    } else if (order.kind === "dry-run") {
      const progress = await this.#check(order.words);
      if (isReversible(progress)) showPlan(splitPlan(progress, this.#isForced));
      this.#show(progress);
    } else await follow(() => this.#step(order.words), { pauseMs: POLL_MS, hint: HOW_TO_GO_ON });
  }

  async #step(words: readonly string[]): Promise<"done" | "declined" | Pending> {
    const progress = await this.#check(words);
    const { stage, wrongSide, silent } = progress;
    if (!this.#hasShownPlan && isReversible(progress)) {
      this.#hasShownPlan = true;
      showPlan(splitPlan(progress, this.#isForced));
      const proceeds = this.#isConfirmed || (await mayProceed("Split the cluster for good?"));
      // The operator may take long to answer, so the next step checks again.
      return proceeds ? PENDING : "declined";
    }
    if (stage === "planned") {
      if (this.#hasStarted) throw new CommandFailed("the split was cancelled");
      await this.#cluster.request("PAXOS.SPLIT", "START", ...words);
      return PENDING;
    }
    this.#hasStarted = true;
    const mayCommit = stage === "ready" && (this.#isForced || wrongSide + silent.length === 0);
    if (mayCommit) await this.#commit(words, progress);
    else this.#show(progress);
    return stage === "done" ? "done" : PENDING;
  }

  async #check(words: readonly string[]): Promise<SplitProgress> {
    return readSplit(await this.#cluster.request("PAXOS.SPLIT", "CHECK", ...words));
  }

  /** Sends PAXOS.SPLIT COMMIT. Only the next poll shows the outcome, because the node may then belong to the new cluster. */
  async #commit(words: readonly string[], progress: SplitProgress): Promise<void> {
    const force = this.#isForced ? ["FORCE"] : [];
    const reply = await this.#cluster.attempt("PAXOS.SPLIT", "COMMIT", ...force);
    if (reply instanceof Unavailable) {
      this.#show({ ...progress, stage: "preparing", detail: reply.message });
    } else if (isErrorReply(reply) && (await this.#isStillReady(words))) throw failureOf(reply);
  }

  async #isStillReady(words: readonly string[]): Promise<boolean> {
    const reply = await this.#cluster.attempt("PAXOS.SPLIT", "CHECK", ...words);
    return !(reply instanceof Unavailable) && readSplit(reply).stage === "ready";
  }

  /** Prints the progress if its stage or detail has changed. */
  #show(progress: SplitProgress): void {
    const summary = `${progress.stage} ${progress.detail}`;
    if (summary === this.#shown) return;
    this.#shown = summary;
    const lines = this.#json ? [JSON.stringify(progress)] : progressLines(progress);
    process.stdout.write(`${lines.join("\n")}\n`);
  }
}

function isReversible({ stage }: SplitProgress): boolean {
  return stage !== "committed" && stage !== "done";
}
