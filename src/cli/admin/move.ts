/**
 * `paxlock move`: starts a slot move and shows its progress.
 *
 * Exits with 0 when all slots have moved, and with 1 if the move is rejected, fails or is cancelled. If no
 * node responds (exit code 69) or the user presses Ctrl-C (130), the cluster continues the move.
 */
import { GROUPS_MAX } from "../../base/limits.ts";
import { toBytes } from "../../config/values.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { type ClusterClient, withCluster } from "../connection/cluster-client.ts";
import { follow, PENDING, type Pending } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import { CommandFailed, EXIT, Unavailable, UsageError } from "../output/complain.ts";
import { Progress } from "../output/progress.ts";
import { MOVE_COMMAND } from "../commands/move.ts";
import { ownNumber, splitOptions } from "../own-options.ts";
import type { MoveProgress } from "./layout.ts";
import { readMoves } from "./layout.ts";
import { moveText } from "./move-text.ts";

const POLL_MS = 100;

type Order =
  | { readonly kind: "begin"; readonly words: readonly string[] }
  | { readonly kind: "follow" | "cancel"; readonly id: number };

export async function move(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, MOVE_COMMAND);
  const order = orderOf(split.own);
  await withCluster(addressOf(split), async (cluster) => {
    const id = await submit(cluster, order);
    const { state } = await followMove(cluster, id, split.own.has("json"));
    if (state !== (order.kind === "cancel" ? "cancelled" : "done")) process.exitCode = EXIT.failed;
  });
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

/** Returns the ID of the move. There are no retries, because a repeated PAXOS.MOVE could start a second move. */
async function submit(cluster: ClusterClient, order: Order): Promise<number> {
  if (order.kind === "begin") return Number(await cluster.request("PAXOS.MOVE", ...order.words));
  if (order.kind === "cancel") await cluster.request("PAXOS.CANCEL", String(order.id));
  return order.id;
}

/** Prints the progress of a move until it ends, and returns its final state. */
function followMove(cluster: ClusterClient, id: number, json: boolean): Promise<MoveProgress> {
  const hint = `move ${id} continues: use paxlock move --follow ${id} to watch it, or --cancel ${id} to stop it`;
  const progress = new Progress({ json });
  const step = async (): Promise<MoveProgress | Pending> => {
    const found = await findMove(cluster, id);
    const text = json ? JSON.stringify(found) : moveText(found);
    if (found.state === "moving") {
      progress.update(text);
      return PENDING;
    }
    progress.finish(text);
    return found;
  };
  return follow(step, { pauseMs: POLL_MS, hint, interrupted: hint });
}

async function findMove(cluster: ClusterClient, id: number): Promise<MoveProgress> {
  const reply = await cluster.attempt("PAXOS.MOVES");
  if (reply instanceof Unavailable) throw reply;
  const found = readMoves(reply).find((one) => one.id === id);
  if (found !== undefined) return found;
  const why = isErrorReply(reply) ? reply.text : "it does not exist, or it ended long ago";
  throw new CommandFailed(`move ${id} cannot be shown: ${why}`);
}
