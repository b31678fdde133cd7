/** `paxlock call`: sends any command, once, and prints its reply. */
import { buffer } from "node:stream/consumers";
import { notUtf8, splitWords, utf8Bytes } from "../../config/config-file.ts";
import { fromBytes, toBytes } from "../../config/values.ts";
import { isErrorReply, type ClientReply } from "../../resp/reply-parser.ts";
import { failureOf, withNode } from "../connection/cluster-client.ts";
import { NodeUnreachable, type NodeClient } from "../connection/node-client.ts";
import { addressOf, databaseOf } from "../connection/target.ts";
import { Unavailable, UsageError } from "../output/complain.ts";
import { CALL_COMMAND, CALL_TIMEOUT_MS } from "../commands/call.ts";
import { ownDuration, splitOptions } from "../own-options.ts";

const QUOTED = /"[^"\\\n]*(?:\\[^\n][^"\\\n]*)*"|'[^'\\\n]*(?:\\[^\n][^'\\\n]*)*'/g;

/** A carriage return ends a line, unless it is in a quoted argument. */
const LINE = new RegExp(
  String.raw`([ \t]*#[^\r\n]*|(?:[^"'\r\n]+|${QUOTED.source}|["'])*)(?:\r\n?|\n|$)`,
  "g",
);

/** A command that deletes a list of names, up to its first name. */
const DELETION = /^(?:del|unlink|acl deluser|(?:hdel|srem|zrem) [^ ]+) [^ ]+/i;

export async function call(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, CALL_COMMAND);
  const { own, operands } = options;
  const address = addressOf(options);
  const db = databaseOf(options) ?? 0;
  const timeoutMs = ownDuration(own, {
    name: "timeout",
    min: 1,
    max: CALL_TIMEOUT_MS.max,
    otherwise: CALL_TIMEOUT_MS.default,
  });
  const commands = operands.length > 0 ? [operands.map(toBytes)] : await readCommands();
  const sendAll = async (node: NodeClient): Promise<void> => {
    if (db !== 0) await send(node, ["SELECT", String(db)]);
    for (const words of commands) process.stdout.write(`${replyText(await send(node, words))}\n`);
  };
  await withNode(address, sendAll, timeoutMs);
}

async function readCommands(): Promise<string[][]> {
  const input = process.stdin.isTTY ? new Uint8Array() : await buffer(process.stdin);
  const text = utf8Bytes(input);
  if (text === null)
    throw new UsageError(
      `the input ${notUtf8(input)}. In double quotes, \\xHH stands for any byte`,
    );
  return parseCommands(text);
}

/** Throws a `UsageError` if any line is invalid, so that no command of such an input runs. */
export function parseCommands(text: string): string[][] {
  const commands = [...text.matchAll(LINE)].flatMap(([, line = ""], index) => {
    if (/^[ \t]*(#|$)/.test(line)) return [];
    const words = splitWords(line);
    if (words === null) throw new UsageError(`line ${index + 1} has unbalanced quotes`);
    if (hasComment(line)) {
      throw new UsageError(
        `line ${index + 1} seems to end with a comment; put it on its own line, or quote the argument that starts with #`,
      );
    }
    return [words];
  });
  if (commands.length > 0) return commands;
  throw new UsageError('the COMMAND is missing; see "paxlock help call"');
}

/**
 * A lone `#` before further words starts a comment, except as the value of SET. A word such as `#red` is data, except
 * in a line like `DEL a #keep b`, where a wrong guess would delete `b`.
 */
function hasComment(line: string): boolean {
  const words = splitWords(line.replaceAll(QUOTED, "quoted"))?.join(" ") ?? "";
  if (/ #+ /.test(words.replace(/^set [^ ]+ [^ ]+/i, ""))) return true;
  return DELETION.test(words) && / #+$| #[^ ]* [^#]/.test(words.replace(DELETION, ""));
}

async function send(node: NodeClient, words: readonly string[]): Promise<ClientReply> {
  const reply = await node.call(...words).catch((thrown: unknown) => {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
    throw new Unavailable(`${thrown.message}; the command may have run`);
  });
  if (isErrorReply(reply)) throw failureOf(reply, printable(reply.text));
  return reply;
}

/** Formats a reply with one value per line. The items of an array are numbered. */
export function replyText(reply: ClientReply): string {
  if (reply === null) return "(nil)";
  if (typeof reply !== "object") return printable(String(reply)).replace(/\n$/, "");
  if (isErrorReply(reply)) return `(error) ${printable(reply.text)}`;
  const items = (
    "entries" in reply && "kind" in reply ? reply.entries.flat() : reply
  ) as ClientReply[];
  if (items.length === 0) return "(empty array)";
  const width = `${items.length}) `.length;
  const lines = items.map(
    (item, index) =>
      `${index + 1}) `.padStart(width) + replyText(item).replaceAll("\n", `\n${" ".repeat(width)}`),
  );
  return lines.join("\n");
}

/** Decodes UTF-8, and escapes other bytes and the control characters that a terminal would obey. */
function printable(bytes: string): string {
  const decoded = fromBytes(bytes);
  const unsafe = decoded === null ? /[^\t\n -~]/g : /(?![\t\n])\p{Cc}/gu;
  return (decoded ?? bytes)
    .replaceAll("\r\n", "\n")
    .replaceAll(unsafe, (each) => `\\x${each.charCodeAt(0).toString(16).padStart(2, "0")}`);
}
