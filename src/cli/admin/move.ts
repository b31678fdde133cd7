/**
 * `paxlock move`: starts a slot move and shows its progress.
 *
 * Exits with 0 when all slots have moved, and with 1 if the move is rejected, fails or is cancelled. If no
 * node responds (exit code 69) or the user presses Ctrl-C (130), the cluster continues the move.
 */
import { GROUPS_MAX } from "../../base/limits.ts";
import { toBytes } from "../../config/values.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { complain, EXIT, UsageError } from "../output/complain.ts";
import type { MoveProgress } from "./layout.ts";
import { readMoves } from "./layout.ts";
import { moveText } from "./move-text.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { NodeUnreachable } from "../connection/node-client.ts";
import { MOVE_COMMAND } from "../own-commands.ts";
import { ownNumber, splitOptions } from "../own-options.ts";
import { follow, PatientClient, TRANSIENT_ERROR } from "../connection/patient-client.ts";
import { Screen } from "../output/screen.ts";
import { addressOf } from "../connection/target.ts";

const POLL_MS = 100;
/** The interval between progress lines when the output is not updated in place. */
const LINE_MS = 1_000;

type Order =
  | { readonly kind: "begin"; readonly words: readonly string[] }
  | { readonly kind: "follow" | "cancel"; readonly id: number };

export async function move(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, MOVE_COMMAND);
  const order = orderOf(split.own);
  const address = addressOf(split);
  const follower = new MoveFollower(address, split.own.has("json"));
  try {
    await follower.run(order);
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
    complain(thrown.message, EXIT.unavailable);
  } finally {
    follower.close();
  }
}

/** Converts the options into a request. Throws a `UsageError` if they are invalid. */
export function orderOf(own: ReadonlyMap<string, string>): Order {
  const given = ["follow", "cancel", "key", "slots", "tenant", "to"].filter((name) =>
    own.has(name),
  );
  const [kind, other] = given;
  if (kind === "follow" || kind === "cancel") {
    if (other !== undefined) throw new UsageError(`--${kind} cannot be used with --${other}`);
    const id = ownNumber(own, { name: kind, min: 1, max: 1e15 - 1, otherwise: 0 });
    return { kind, id };
  }
  if (kind === undefined || kind === "to") {
    throw new UsageError(
      'specify what to move with --key, --slots or --tenant; see "paxlock help move"',
    );
  }
  const to = ownNumber(own, { name: "to", min: 0, max: GROUPS_MAX - 1, otherwise: 0 });
  const words = given.flatMap((name) => {
    const text = toBytes(own.get(name) ?? "");
    const values = name === "slots" ? text.split(",") : [name === "to" ? String(to) : text];
    return values.flatMap((value) => [name.toUpperCase(), value]);
  });
  return { kind: "begin", words };
}

class MoveFollower {
  readonly #client: PatientClient;
  readonly #json: boolean;
  readonly #screen = new Screen(process.stdout);
  #shownMs = -Infinity;

  constructor(address: NodeAddress, json: boolean) {
    this.#client = new PatientClient(address);
    this.#json = json;
  }

  async run(order: Order): Promise<void> {
    const connection = await this.#client.connect();
    if (order.kind === "follow") return this.#follow(order.id, "done");
    const words =
      order.kind === "begin" ? ["PAXOS.MOVE", ...order.words] : ["PAXOS.CANCEL", String(order.id)];
    const reply = await connection.call(...words);
    if (isErrorReply(reply)) {
      complain(reply.text, TRANSIENT_ERROR.test(reply.text) ? EXIT.unavailable : EXIT.failed);
    } else if (order.kind === "begin") {
      await this.#follow(Number(reply), "done");
    } else {
      await this.#follow(order.id, "cancelled");
    }
  }

  close(): void {
    this.#client.close();
  }

  async #follow(id: number, wanted: "done" | "cancelled"): Promise<void> {
    const hint = `move ${id} continues: use paxlock move --follow ${id} to watch it, or --cancel ${id} to stop it`;
    const step = async (): Promise<boolean | string> => {
      const answer = await this.#client.call("PAXOS.MOVES");
      return typeof answer === "string" ? answer : this.#report(answer.reply, { id, wanted });
    };
    await follow(step, { pollMs: POLL_MS, hint, interrupted: hint });
  }

  /** Prints a PAXOS.MOVES reply. Returns true if there is nothing more to wait for. */
  #report(
    reply: ClientReply,
    { id, wanted }: { readonly id: number; readonly wanted: string },
  ): boolean {
    const found = readMoves(reply).find((one) => one.id === id);
    if (found === undefined) {
      const why = isErrorReply(reply) ? reply.text : "it does not exist, or it ended long ago";
      complain(`move ${id} cannot be shown: ${why}`, EXIT.failed);
      return true;
    }
    this.#show(found);
    if (found.state === "moving") return false;
    if (found.state !== wanted) process.exitCode = EXIT.failed;
    return true;
  }

  #show(progress: MoveProgress): void {
    const isDrawnOver = this.#screen.inPlace && !this.#json;
    const isDue = isDrawnOver || performance.now() - this.#shownMs >= LINE_MS;
    if (progress.state === "moving" && !isDue) return;
    this.#shownMs = performance.now();
    if (this.#json) process.stdout.write(`${JSON.stringify(progress)}\n`);
    else this.#screen.show(`${moveText(progress)}\n`);
  }
}
