/** `paxlock history`: shows recorded lock events, or the holders and waiters of a lock at a past time. */
import type { HistoryAnswer } from "../../base/history-query.ts";
import { HISTORY_COUNT } from "../../base/history-query.ts";
import { clockWarnings } from "../../history/answers.ts";
import { eventsCsv, stateCsv } from "../../history/csv.ts";
import { inOrder } from "../../history/event-order.ts";
import { QueryError, TimeZone } from "../../history/times.ts";
import { historyCommand, readAnswer } from "../../history/typed-query.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { failureOf, withNode } from "../connection/cluster-client.ts";
import { type NodeClient, NodeUnreachable } from "../connection/node-client.ts";
import { addressOf, databaseOf } from "../connection/target.ts";
import { CommandFailed, UsageError, warn } from "../output/complain.ts";
import { HISTORY_COMMAND } from "../commands/history.ts";
import { LOCKS_SHOWN } from "../commands/locks.ts";
import { ownNumber, splitOptions, type SplitOptions } from "../own-options.ts";
import { eventsText, notesOf, stateText } from "./history-text.ts";

/** Longer than a node waits for the database, so that the node's error arrives first. */
const REPLY_MS = 40_000;

const DEFAULT_LIMIT = {
  code: "limit",
  message: "There may be older events, because --limit was not given",
  fromMs: null,
  toMs: null,
};

export async function history(argv: readonly string[]): Promise<void> {
  if (argv[0] === "check") {
    // Without a URL, "check" is the key of a lock.
    if (/^(?:[^-]|--read-only$)/.test(argv[1] ?? "")) {
      return (await import("./history-check.ts")).checkHistory(argv.slice(1));
    }
    warn('showing the lock named "check"; to test a database, run paxlock history check URL');
  }
  const split = splitOptions(argv, HISTORY_COMMAND);
  const { own } = split;
  const { default: otherwise, max } = LOCKS_SHOWN;
  const limit = ownNumber(own, { name: "limit", min: 1, max, otherwise });
  const { zone, args } = parseQuery(split);
  try {
    if (own.has("digests")) {
      const list = async (node: NodeClient): Promise<unknown> => call(node, [...args, "DIGESTS"]);
      const digests = (await withNode(addressOf(split), list, REPLY_MS)) as readonly string[];
      process.stdout.write(`${digests.join("\n")}\n`);
      return;
    }
    const fetch = (node: NodeClient): Promise<HistoryAnswer> => fetchPages(node, args, limit);
    print(await withNode(addressOf(split), fetch, REPLY_MS), zone, split);
  } catch (thrown) {
    const isRejected = thrown instanceof NodeUnreachable && thrown.codes.includes("WRONGPASS");
    throw isRejected ? new CommandFailed(thrown.message) : thrown;
  }
}

function parseQuery(split: SplitOptions): { readonly zone: TimeZone; readonly args: string[] } {
  const { own, operands } = split;
  const [key] = operands;
  if (own.has("json") && own.has("csv")) {
    throw new UsageError("--json and --csv cannot be used together");
  }
  if (own.has("at") && (own.has("from") || own.has("to"))) {
    throw new UsageError("--at cannot be used together with --from or --to");
  }
  if (own.has("at") && key === undefined) throw new UsageError("--at needs a KEY");
  const filters = ["from", "to", "at", "tenant", "cluster", "json", "csv", "limit"];
  const hasFilter = key !== undefined || filters.some((name) => own.has(name));
  if (own.has("digests") && (!own.has("owner") || hasFilter)) {
    throw new UsageError("--digests needs --owner, and takes no KEY, period or format");
  }
  const names = ["owner", "from", "to", "at", "tenant", "cluster"];
  const query = {
    ...Object.fromEntries(names.map((name) => [name, own.get(name)])),
    key,
    escaped: own.has("escaped"),
    db: own.has("digests") ? undefined : (databaseOf(split) ?? undefined),
  };
  try {
    const zone = new TimeZone(own.get("time-zone"));
    return { zone, args: historyCommand(query, { zone, nowMs: Date.now() }) };
  } catch (thrown) {
    throw thrown instanceof QueryError ? new UsageError(thrown.message) : thrown;
  }
}

async function call(client: NodeClient, args: readonly string[]): Promise<unknown> {
  const reply = await client.call(...args);
  if (!isErrorReply(reply)) return reply;
  throw failureOf(reply, Buffer.from(reply.text, "latin1").toString("utf8"));
}

/** Returns the newest `limit` events as one answer. */
async function fetchPages(
  client: NodeClient,
  args: readonly string[],
  limit: number,
): Promise<HistoryAnswer> {
  const pages: HistoryAnswer[] = [];
  for (let missing = limit; ;) {
    const cursor = pages.at(-1)?.cursor ?? null;
    const count = ["COUNT", String(Math.min(missing, HISTORY_COUNT.max))];
    const next = cursor === null ? [] : ["CURSOR", cursor];
    const reply = await call(client, [...args, ...count, ...next]);
    const page = readAnswer(String(reply));
    pages.push(page);
    missing -= page.events.length;
    if (page.cursor !== null && missing > 0) continue;
    const [first = page] = pages;
    const events = inOrder(pages.flatMap((each) => each.events));
    // A clock step between two pages is visible only in the merged events.
    const isWarned = first.warnings.some(({ code }) => code === "clock");
    const warnings = [...first.warnings, ...(isWarned ? [] : clockWarnings(events))];
    return { ...first, events, warnings, cursor: page.cursor };
  }
}

function print(answer: HistoryAnswer, zone: TimeZone, { own, operands }: SplitOptions): void {
  const isState = own.has("at");
  const notes = notesOf(answer, zone);
  if (own.has("json")) process.stdout.write(`${JSON.stringify({ zone: zone.name, ...answer })}\n`);
  else if (own.has("csv")) {
    const isCut = answer.cursor !== null && !own.has("limit");
    const warnings = [...answer.warnings, ...(isCut ? [DEFAULT_LIMIT] : [])];
    process.stdout.write((isState ? stateCsv : eventsCsv)({ ...answer, warnings }, zone));
    for (const note of notes) warn(note);
  } else {
    const lines = isState ? stateText(answer, zone) : eventsText(answer, zone, operands.length > 0);
    process.stdout.write([...lines, ...notes.map((note) => `! ${note}`), ""].join("\n"));
  }
}
