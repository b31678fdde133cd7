/** The syntax of `paxlock member`. */
import { formatEndpoint, parseEndpoint } from "../../base/address.ts";
import type { Millis, NodeId } from "../../base/ids.ts";
import { withoutLogin } from "../../base/hide-login.ts";
import { NODE_ID_MAX } from "../../base/limits.ts";
import { closest } from "../../config/closest.ts";
import { quote } from "../../config/values.ts";
import { UsageError } from "../output/complain.ts";
import { MEMBER_COMMAND, MEMBER_TIMEOUT_MS } from "../commands/member.ts";
import type { SplitOptions } from "../own-options.ts";
import { ownDuration, splitOptions } from "../own-options.ts";

export type MemberOrder =
  | { readonly kind: "list"; readonly json: boolean }
  | { readonly kind: "add" | "update"; readonly node: NodeId; readonly address: string }
  | {
      readonly kind: "remove";
      /** Members, each named by its ID, or by a string with its peer address or host. */
      readonly nodes: readonly (NodeId | string)[];
      readonly isDryRun: boolean;
    }
  | {
      readonly kind: "replace";
      readonly old: NodeId;
      readonly node: NodeId;
      readonly address: string;
    };

interface MemberArguments {
  readonly order: MemberOrder;
  readonly options: SplitOptions;
  /** 0 if there is no limit. */
  readonly timeoutMs: Millis;
}

const OPERANDS: ReadonlyMap<string, readonly string[]> = new Map([
  ["list", []],
  ["add", ["ID", "HOST:PORT"]],
  ["remove", ["ID..."]],
  ["replace", ["OLD-ID", "NEW-ID", "HOST:PORT"]],
  ["update", ["ID", "HOST:PORT"]],
]);

/** Throws a `UsageError` if the arguments are invalid. */
export function parseMemberArguments(argv: readonly string[]): MemberArguments {
  const options = splitOptions(argv, MEMBER_COMMAND);
  const [action = "", ...words] = options.operands;
  const names = OPERANDS.get(action);
  if (names === undefined) throw new UsageError(unknownAction(action));
  if (action === "remove" ? words.length === 0 : words.length !== names.length)
    throw new UsageError(`usage: paxlock member ${[action, ...names].join(" ")}`);
  const json = options.own.has("json");
  if (json && action !== "list") throw new UsageError("--json applies only to paxlock member list");
  if (options.own.has("dry-run") && action !== "remove")
    throw new UsageError("--dry-run applies only to paxlock member remove");
  const timeoutMs = ownDuration(options.own, {
    name: "timeout",
    min: 0,
    max: MEMBER_TIMEOUT_MS.max,
    otherwise: MEMBER_TIMEOUT_MS.default,
  });
  return { order: orderOf(action, words, options.own), options, timeoutMs };
}

function orderOf(action: string, words: readonly string[], own: SplitOptions["own"]): MemberOrder {
  const [first = "", second = "", third = ""] = words;
  switch (action) {
    case "add":
    case "update":
      return { kind: action, node: nodeId(first), address: peerAddress(second) };
    case "remove": {
      const nodes = words.map((word) =>
        /^[0-9]*$/.test(word) ? nodeId(word) : word.toLowerCase(),
      );
      return { kind: "remove", nodes, isDryRun: own.has("dry-run") };
    }
    case "replace": {
      const [old, node] = [nodeId(first), nodeId(second)];
      if (old === node) {
        throw new UsageError(
          "a replacement needs an unused id; to move a node that has its data, use paxlock member update",
        );
      }
      return { kind: "replace", old, node, address: peerAddress(third) };
    }
    default:
      return { kind: "list", json: own.has("json") };
  }
}

function nodeId(text: string): NodeId {
  const id = /^[0-9]{1,3}$/.test(text) ? Number(text) : 0;
  if (id >= 1 && id <= NODE_ID_MAX) return id;
  throw new UsageError(`a node id is a whole number from 1 to ${NODE_ID_MAX}, not ${quote(text)}`);
}

function peerAddress(text: string): string {
  const parsed = parseEndpoint(text);
  if (parsed.ok) return formatEndpoint(parsed.endpoint);
  throw new UsageError(`the peer address ${quote(withoutLogin(text))} ${parsed.problem}`);
}

function unknownAction(action: string): string {
  const guess = closest(action, OPERANDS.keys());
  const hint = guess === null ? "" : ` (did you mean ${guess}?)`;
  const problem =
    action === "" ? "the action is missing" : `unknown action ${quote(action)}${hint}`;
  return `${problem}: use list, add, remove, replace or update; see "paxlock help member"`;
}
