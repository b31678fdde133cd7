/** ACL LOG: the failed logins and permission denials on this node since it started. */
import type { Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import { clientLine } from "../redis/client-list.ts";
import { DENIED_IN_SCRIPT } from "../error-replies.ts";
import type { AclLogPort, Refusal, ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";

/** The default of Redis's `acllog-max-len`. */
const ENTRIES_MAX = 128;

/** Matching denials within this interval are merged into one entry. */
const ALIKE_MS = 60_000;

interface Entry extends Refusal {
  readonly id: number;
  readonly createdMs: number;
  updatedMs: number;
  count: number;
  client: string;
}

/** Client-supplied keys and names are truncated to this length. */
const SHOWN_BYTES = 128;

/**
 * Returns a truncated copy. A slice would keep the whole argument, possibly megabytes, in memory.
 */
function startOf(text: string): string {
  return text.length <= SHOWN_BYTES ? text : [...text.slice(0, SHOWN_BYTES)].join("");
}

/** Returns the ACL LOG context of a command that the client sent directly, not from a script. */
export function contextOf({ transaction }: Session): Refusal["context"] {
  return transaction === null ? "toplevel" : "multi";
}

/** Adds an ACL LOG entry if `reply` is a permission error from the script that `command` ran. */
export function noteScriptDenial(
  reply: Reply,
  command: string,
  session: Session,
  server: ServerPort,
): void {
  if (!isError(reply)) return;
  for (const reason of ["command", "key", "channel"] as const) {
    if (!reply.text.startsWith(DENIED_IN_SCRIPT[reason].text)) continue;
    const refusal = { reason, context: "lua", object: command, user: session.user } as const;
    server.aclLog.note(refusal, session, server);
  }
}

export class AclLog implements AclLogPort {
  /** Newest first. */
  #entries: Entry[] = [];
  #nextId = 0;

  note(refused: Refusal, from: Session | string, server: ServerPort): void {
    const refusal = { ...refused, object: startOf(refused.object), user: startOf(refused.user) };
    const nowMs = wallMsOf(server);
    const client = typeof from === "string" ? from : clientLine(from, server).trimEnd();
    const known = this.#entries.find(
      (entry) =>
        entry.reason === refusal.reason &&
        entry.context === refusal.context &&
        entry.object === refusal.object &&
        entry.user === refusal.user &&
        nowMs - entry.updatedMs <= ALIKE_MS,
    );
    const entry = known ?? { ...refusal, id: this.#nextId++, createdMs: nowMs, count: 0 };
    const newest = Object.assign(entry, { updatedMs: nowMs, count: entry.count + 1, client });
    const others = this.#entries.filter((other) => other !== known);
    this.#entries = [newest, ...others.slice(0, ENTRIES_MAX - 1)];
  }

  clear(): void {
    this.#entries = [];
  }

  show(count: number, server: ServerPort): Reply {
    const nowMs = wallMsOf(server);
    return this.#entries.slice(0, count).map((entry) => ({
      kind: "map",
      entries: [
        ["count", entry.count],
        ["reason", entry.reason],
        ["context", entry.context],
        ["object", entry.object],
        ["username", entry.user],
        ["age-seconds", { kind: "double", value: Math.max(0, nowMs - entry.updatedMs) / 1000 }],
        ["client-info", entry.client],
        ["entry-id", entry.id],
        ["timestamp-created", entry.createdMs],
        ["timestamp-last-updated", entry.updatedMs],
      ],
    }));
  }
}

function wallMsOf(server: ServerPort): number {
  return Number(server.wallMicroseconds() / 1000n);
}
