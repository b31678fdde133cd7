/**
 * `paxlock split`: starts a split, shows its progress, and passes the point of no return when the cluster is ready.
 *
 * The command keeps no state. It asks for the stage and sends the step that follows, so it can be run again at any time.
 */
import { NODE_ID_MAX } from "../../base/limits.ts";
import { toBytes } from "../../config/values.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { complain, EXIT, UsageError } from "../output/complain.ts";
import type { SplitProgress } from "./layout.ts";
import { readSplit } from "./layout.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";
import { SPLIT_COMMAND } from "../own-commands.ts";
import { splitOptions } from "../own-options.ts";
import { follow, PatientClient, TRANSIENT_ERROR } from "../connection/patient-client.ts";
import { mayProceed, showPlan } from "../output/plan.ts";
import { progressLines, splitPlan } from "./split-text.ts";
import { addressOf } from "../connection/target.ts";

const POLL_MS = 200;

const HOW_TO_GO_ON = "run the same command again to continue, or paxlock split --cancel to stop";

type Order =
  | { readonly kind: "cancel" }
  | { readonly kind: "dry-run" | "split" | "force"; readonly words: readonly string[] };

export async function split(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, SPLIT_COMMAND);
  const order = orderOf(options.own);
  const driver = new SplitDriver(addressOf(options), options.own);
  try {
    await driver.run(order);
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
    complain(thrown.message, EXIT.unavailable);
  } finally {
    driver.client.close();
  }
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
  readonly client: PatientClient;
  readonly #json: boolean;
  readonly #isConfirmed: boolean;
  readonly #isForced: boolean;
  #hasShownPlan = false;
  /** True once the cluster has reported the split. If it then disappears, somebody has cancelled it. */
  #hasStarted = false;
  #shown = "";

  constructor(address: NodeAddress, options: ReadonlyMap<string, string>) {
    this.client = new PatientClient(address);
    this.#json = options.has("json");
    this.#isConfirmed = options.has("yes");
    this.#isForced = options.has("force");
  }

  async run(order: Order): Promise<void> {
    const connection = await this.client.connect();
    if (order.kind !== "cancel" && order.kind !== "dry-run") {
      const step = (): Promise<boolean | string> => this.#step(order.words, order.kind === "force");
      return follow(step, { pollMs: POLL_MS, hint: HOW_TO_GO_ON });
    }
    const words = order.kind === "cancel" ? ["CANCEL"] : ["CHECK", ...order.words];
    const reply = await connection.call("PAXOS.SPLIT", ...words);
    if (isErrorReply(reply)) {
      complain(reply.text, TRANSIENT_ERROR.test(reply.text) ? EXIT.unavailable : EXIT.failed);
    } else if (order.kind === "cancel") process.stdout.write("The split is cancelled.\n");
    else {
      const progress = readSplit(reply);
      if (isReversible(progress)) showPlan(splitPlan(progress, this.#isForced));
      this.#show(progress);
    }
  }

  /** Returns whether the command is over, or the description of a transient failure. */
  async #step(words: readonly string[], force: boolean): Promise<boolean | string> {
    const checked = await this.client.call("PAXOS.SPLIT", "CHECK", ...words);
    if (typeof checked === "string") return checked;
    if (hasFailed(checked.reply)) return true;
    const progress = readSplit(checked.reply);
    const { stage, wrongSide, silent } = progress;
    if (!this.#hasShownPlan && isReversible(progress)) {
      this.#hasShownPlan = true;
      showPlan(splitPlan(progress, force));
      // The operator may take long to answer, so the next step checks again.
      return !this.#isConfirmed && !(await mayProceed("Split the cluster for good?"));
    }
    if (stage === "planned") {
      if (this.#hasStarted) complain("the split was cancelled", EXIT.failed);
      const started =
        this.#hasStarted || (await this.client.call("PAXOS.SPLIT", "START", ...words));
      return typeof started === "object" ? hasFailed(started.reply) : started;
    }
    this.#hasStarted = true;
    if (stage !== "ready" || (!force && wrongSide + silent.length > 0)) {
      this.#show(progress);
      return stage === "done";
    }
    // Only the next check can tell the outcome: after the commit, this node may belong to the new cluster.
    const committed = await this.client.call("PAXOS.SPLIT", "COMMIT", ...(force ? ["FORCE"] : []));
    const isRejected = typeof committed === "object" && isErrorReply(committed.reply);
    if (typeof committed === "string")
      this.#show({ ...progress, stage: "preparing", detail: committed });
    else if (isRejected && (await this.#isStillReady(words))) return hasFailed(committed.reply);
    return false;
  }

  async #isStillReady(words: readonly string[]): Promise<boolean> {
    const checked = await this.client.call("PAXOS.SPLIT", "CHECK", ...words);
    return typeof checked === "object" && readSplit(checked.reply).stage === "ready";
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

/** Reports an error reply. */
function hasFailed(reply: ClientReply): boolean {
  if (isErrorReply(reply)) complain(reply.text, EXIT.failed);
  return isErrorReply(reply);
}
