/** The CLIENT command, which inspects and manages client connections. */
import { OK } from "../../base/reply.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";
import { isWord, parseInteger } from "../arguments.ts";
import { planKill } from "./client-kill.ts";
import { planInfo, planList } from "./client-list.ts";
import { isPrintable, nameError, nameLengthError } from "./client-names.ts";
import { pauseSpec, unpauseSpec } from "./client-pause.ts";
import { cachingSpec, getredirSpec, trackinginfoSpec, trackingSpec } from "./client-tracking.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { CONTAINER, helpSubcommand, oneOf, token } from "../spec.ts";

function planSetName(args: readonly string[], session: Session): Plan {
  const name = args[2] ?? "";
  const error = nameError(name);
  if (error !== null) return answer(error);
  session.name = name;
  return answer(OK);
}

function planSetInfo(args: readonly string[], session: Session): Plan {
  const attribute = args[2] ?? "";
  const value = args[3] ?? "";
  const isName = isWord(attribute, "lib-name");
  if (!isName && !isWord(attribute, "lib-ver")) return answer(errors.unknownClientInfo(attribute));
  if (!isPrintable(value)) return answer(errors.notPrintable(attribute));
  const error = nameLengthError(value);
  if (error !== null) return answer(error);
  if (isName) session.libraryName = value;
  else session.libraryVersion = value;
  return answer(OK);
}

/** Only CLIENT REPLY ON gets a reply. SKIP has no effect while replies are off. */
function planReply(args: readonly string[], session: Session): Plan {
  const mode = args[2] ?? "";
  if (isWord(mode, "on")) {
    session.replyMode = "on";
    return answer(OK);
  }
  if (isWord(mode, "off")) session.replyMode = "off";
  else if (!isWord(mode, "skip")) return answer(errors.SYNTAX_ERROR);
  else if (session.replyMode !== "off") session.replyMode = "skip";
  return { kind: "silent" };
}

function planUnblock(args: readonly string[], session: Session, server: ServerPort): Plan {
  if (args.length > 4) return answer(errors.wrongSubcommandArity("client", args[1] ?? ""));
  const reason = args[3] ?? "timeout";
  const isTimeout = isWord(reason, "timeout");
  if (!isTimeout && !isWord(reason, "error")) return answer(errors.UNKNOWN_UNBLOCK_REASON);
  const id = parseInteger(args[2] ?? "");
  if (id === null) return answer(errors.NOT_AN_INTEGER);
  if (isTenantDatabase(session.db)) {
    const isOwn = [...server.sessions()].some((one) => one.id === id && one.db === session.db);
    if (!isOwn) return answer(0);
  }
  const unblocked = server.locks.unblock(Number(id), isTimeout ? "timeout" : "error");
  return answer(unblocked ? 1 : 0);
}

function planSwitch(word: string, set: (on: boolean) => void): Plan {
  const on = isWord(word, "on");
  if (!on && !isWord(word, "off")) return answer(errors.SYNTAX_ERROR);
  set(on);
  return answer(OK);
}

const HELP_LINES = [
  "CACHING (YES|NO)",
  "    Choose whether the keys of the next command are tracked, with TRACKING OPTIN or OPTOUT.",
  "GETNAME",
  "    Return the name of this connection.",
  "GETREDIR",
  "    Return the id of the connection that receives invalidations: 0 for none, -1 without TRACKING.",
  "ID",
  "    Return the id of this connection.",
  "INFO",
  "    Describe this connection.",
  "KILL <ip:port>",
  "    Close the connection made from <ip:port>.",
  "KILL <option> <value> [<option> <value> [...]]",
  "    Close connections. Options are:",
  "    * ID <client-id>, ADDR <ip:port>, LADDR <ip:port>, USER <username>, MAXAGE <seconds>",
  "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
  "    * SKIPME (YES|NO): leave this connection out (default: yes)",
  "LIST [TYPE (NORMAL|MASTER|REPLICA|PUBSUB)] [ID <client-id> [...]]",
  "    Describe connections.",
  "NO-EVICT (ON|OFF)",
  "    Set the flag. It has no effect, because connections are never evicted.",
  "NO-TOUCH (ON|OFF)",
  "    Set the flag. It has no effect, because reads never change access times.",
  "PAUSE <timeout> [WRITE|ALL]",
  "    Delay the writes, or all commands (default), of this node's clients for <timeout> milliseconds.",
  "REPLY (ON|OFF|SKIP)",
  "    Turn replies to this connection on or off, or leave out the next one.",
  "SETINFO (LIB-NAME|LIB-VER) <value>",
  "    Record the name or version of the client library.",
  "SETNAME <name>",
  "    Name this connection.",
  "TRACKING (ON|OFF) [REDIRECT <client-id>] [BCAST] [PREFIX <prefix> [...]]",
  "         [OPTIN] [OPTOUT] [NOLOOP]",
  "    Send invalidations for keys that this connection has read, or for all keys with these prefixes.",
  "TRACKINGINFO",
  "    Return the tracking settings of this connection.",
  "UNBLOCK <client-id> [TIMEOUT|ERROR]",
  "    Unblock a waiting connection, as if it had timed out or with an error.",
  "UNPAUSE",
  "    End a pause and run the delayed commands.",
];

const shape = {
  flags: ["noscript", "loading", "stale"],
  group: "connection",
  complexity: "O(1)",
} as const;

const admin = { ...shape, flags: ["admin", "noscript", "loading", "stale"] } as const;

const ON_OFF = oneOf("enabled", [token("ON"), token("OFF")]);

const TYPES = [token("NORMAL"), token("MASTER"), token("REPLICA"), token("PUBSUB")];

export const clientSpec = {
  ...CONTAINER,
  name: "client",
  allowed: ["sentinel", "evacuation"],
  group: "connection",
  summary: "Commands for connections",
  since: "2.4.0",
  subcommands: [
    cachingSpec,
    {
      ...shape,
      name: "client|getname",
      arity: 2,
      onSwitch: "plain",
      allowed: ["tenant", "discovery"],
      summary: "Returns the name of this connection",
      since: "2.6.9",
      plan: (_, session) => answer(session.name === "" ? null : session.name),
    },
    getredirSpec,
    { ...shape, ...helpSubcommand("client", HELP_LINES), allowed: ["tenant"], since: "5.0.0" },
    {
      ...shape,
      name: "client|id",
      arity: 2,
      onSwitch: "plain",
      allowed: ["tenant", "discovery", "no-majority"],
      summary: "Returns the id of this connection",
      since: "5.0.0",
      plan: (_, session) => answer(session.id),
    },
    {
      ...shape,
      name: "client|info",
      arity: 2,
      onSwitch: "plain",
      allowed: ["tenant", "no-majority"],
      tips: ["nondeterministic_output"],
      summary: "Describes this connection",
      since: "6.2.0",
      plan: (_, session, server) => planInfo(session, server),
    },
    {
      ...admin,
      name: "client|kill",
      arity: -3,
      onSwitch: "unrepeatable",
      summary: "Closes connections",
      since: "2.4.0",
      complexity: "O(N) in the number of connections",
      history: [
        ["2.8.12", "Filters, among them ID."],
        ["6.2.0", "Filter LADDR."],
        ["7.4.0", "Filter MAXAGE."],
      ],
      arguments: [
        oneOf("filter", [
          { name: "ip:port", type: "string", deprecatedSince: "2.8.12" },
          oneOf(
            "new-format",
            [
              { name: "client-id", type: "integer", token: "ID", optional: true },
              oneOf("type", TYPES, { token: "TYPE", optional: true }),
              { name: "username", type: "string", token: "USER", optional: true },
              { name: "addr", type: "string", token: "ADDR", optional: true },
              { name: "laddr", type: "string", token: "LADDR", optional: true },
              oneOf("skipme", [token("YES"), token("NO")], { token: "SKIPME", optional: true }),
              { name: "maxage", type: "integer", token: "MAXAGE", optional: true },
            ],
            { multiple: true },
          ),
        ]),
      ],
      plan: planKill,
    },
    {
      ...admin,
      name: "client|list",
      arity: -2,
      onSwitch: "plain",
      allowed: ["no-majority"],
      tips: ["nondeterministic_output"],
      summary: "Describes connections",
      since: "2.4.0",
      complexity: "O(N) in the number of connections",
      history: [
        ["5.0.0", "Filter TYPE."],
        ["6.2.0", "Filter ID."],
      ],
      arguments: [
        oneOf("type", TYPES, { token: "TYPE", optional: true, since: "5.0.0" }),
        {
          name: "client-id",
          type: "integer",
          token: "ID",
          optional: true,
          multiple: true,
          since: "6.2.0",
        },
      ],
      plan: (args, _, server) => planList(args, server),
    },
    {
      ...admin,
      name: "client|no-evict",
      arity: 3,
      onSwitch: "setting",
      allowed: ["tenant"],
      summary: "Has no effect, because Paxlock never evicts connections",
      since: "7.0.0",
      arguments: [ON_OFF],
      plan: (args, session) => planSwitch(args[2] ?? "", (on) => (session.noEvict = on)),
    },
    {
      ...shape,
      name: "client|no-touch",
      arity: 3,
      onSwitch: "setting",
      allowed: ["tenant"],
      summary: "Has no effect, because Paxlock records no access times",
      since: "7.2.0",
      arguments: [ON_OFF],
      plan: (args, session) => planSwitch(args[2] ?? "", (on) => (session.noTouch = on)),
    },
    pauseSpec,
    {
      ...shape,
      name: "client|reply",
      arity: 3,
      onSwitch: "pinning",
      allowed: ["tenant"],
      summary: "Enables or disables replies, or skips the next reply",
      since: "3.2.0",
      arguments: [oneOf("mode", [token("ON"), token("OFF"), token("SKIP")])],
      plan: planReply,
    },
    {
      ...shape,
      name: "client|setinfo",
      arity: 4,
      onSwitch: "setting",
      allowed: ["tenant", "discovery", "no-majority"],
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Sets the name or version of the client library",
      since: "7.2.0",
      arguments: [
        oneOf("attr", [
          { name: "libname", type: "string", token: "LIB-NAME" },
          { name: "libver", type: "string", token: "LIB-VER" },
        ]),
      ],
      plan: planSetInfo,
    },
    {
      ...shape,
      name: "client|setname",
      arity: 3,
      onSwitch: "setting",
      allowed: ["tenant", "discovery", "no-majority"],
      summary: "Names this connection",
      since: "2.6.9",
      arguments: [{ name: "connection-name", type: "string" }],
      plan: planSetName,
    },
    trackingSpec,
    trackinginfoSpec,
    {
      ...admin,
      name: "client|unblock",
      arity: -3,
      onSwitch: "unrepeatable",
      allowed: ["tenant"],
      summary: "Unblocks a waiting connection",
      since: "5.0.0",
      complexity: "O(log N) in the number of waiters of the lock",
      arguments: [
        { name: "client-id", type: "integer" },
        oneOf("unblock-type", [token("TIMEOUT"), token("ERROR")], { optional: true }),
      ],
      plan: (args, session, server) => planUnblock(args, session, server),
    },
    unpauseSpec,
  ],
} as const satisfies CommandSpec;
