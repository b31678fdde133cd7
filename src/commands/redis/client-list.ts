/** CLIENT LIST and CLIENT INFO, which describe each connection as a line of `field=value` pairs. */
import { DATABASES } from "../../base/limits.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { isWord, parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import { isSubscriber } from "./pubsub.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";

/** Redis's client types. Paxlock has only normal and Pub/Sub clients. */
export type ClientType = "normal" | "master" | "replica" | "pubsub";

/** Parses a client type, or returns an error. */
export function parseClientType(text: string): ClientType | ErrorReply {
  if (isWord(text, "normal")) return "normal";
  if (isWord(text, "slave") || isWord(text, "replica")) return "replica";
  if (isWord(text, "pubsub")) return "pubsub";
  if (isWord(text, "master")) return "master";
  return errors.unknownClientType(text);
}

export function clientType(session: Session): ClientType {
  return isSubscriber(session) ? "pubsub" : "normal";
}

/** CLIENT INFO: describes the current connection. */
export function planInfo(session: Session, server: ServerPort): Plan {
  return answer(verbatim(clientLine(session, server)));
}

/** CLIENT LIST: describes all connections, optionally filtered by type or id. */
export function planList(args: readonly string[], server: ServerPort): Plan {
  const filter = args[2];
  if (filter === undefined) return answer(listed(server, () => true));
  if (args.length === 4 && isWord(filter, "type")) {
    const type = parseClientType(args[3] ?? "");
    if (typeof type !== "string") return answer(type);
    return answer(listed(server, (session) => clientType(session) === type));
  }
  if (args.length > 3 && isWord(filter, "id")) {
    const ids = new Set<number | bigint>();
    for (let index = 3; index < args.length; index += 1) {
      const id = parseInteger(args[index] ?? "");
      if (id === null) return answer(errors.INVALID_CLIENT_ID);
      ids.add(id);
    }
    return answer(listed(server, (session) => ids.has(session.id)));
  }
  return answer(errors.SYNTAX_ERROR);
}

function listed(server: ServerPort, isShown: (session: Session) => boolean): Reply {
  let text = "";
  for (const session of server.sessions())
    if (isShown(session)) text += clientLine(session, server);
  return verbatim(text);
}

function verbatim(text: string): Reply {
  return { kind: "verbatim", format: "txt", text };
}

/**
 * Formats the Redis fields that apply to Paxlock. File descriptors and buffer sizes are not
 * reported.
 */
export function clientLine(session: Session, server: ServerPort): string {
  const nowMs = server.monotonicMs();
  const fields: readonly (readonly [string, string | number])[] = [
    ["id", session.id],
    ["addr", session.address],
    ["laddr", session.localAddress],
    ["name", session.name],
    ["age", wholeSeconds(nowMs - session.connectedAtMs)],
    ["idle", wholeSeconds(nowMs - session.lastCommandAtMs)],
    ["flags", flagsOf(session)],
    ["db", session.db < DATABASES ? session.db : 0],
    ["sub", session.channels],
    ["psub", session.patterns],
    ["ssub", session.shardChannels],
    ["multi", session.transaction?.commands.length ?? -1],
    ["watch", session.watched?.keys.size ?? 0],
    ["events", "r"],
    ["cmd", session.lastCommand === "" ? "NULL" : session.lastCommand],
    ["user", session.user],
    ["redir", session.tracking?.redirect ?? -1],
    ["resp", session.protocol],
    ["lib-name", session.libraryName],
    ["lib-ver", session.libraryVersion],
    ["tot-net-in", session.inputBytes],
    ["tot-net-out", session.outputBytes],
    ["tot-cmds", session.commandsProcessed],
  ];
  return `${fields.map(([name, value]) => `${name}=${value}`).join(" ")}\n`;
}

function flagsOf(session: Session): string {
  const subscriber = clientType(session) === "pubsub";
  const { tracking } = session;
  return (
    `${session.isMonitor ? "O" : ""}${subscriber ? "P" : ""}${session.transaction === null ? "" : "x"}${session.blocked ? "b" : ""}` +
      `${tracking === null ? "" : "t"}${tracking?.isRedirectBroken === true ? "R" : ""}` +
      `${tracking?.broadcast === true ? "B" : ""}` +
      `${session.noEvict ? "e" : ""}${session.noTouch ? "T" : ""}` || "N"
  );
}

function wholeSeconds(milliseconds: number): number {
  return Math.max(0, Math.floor(milliseconds / 1000));
}
