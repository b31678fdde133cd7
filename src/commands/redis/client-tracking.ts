/** CLIENT TRACKING and the related subcommands for client-side caching, as in Redis 7.2. */
import { SUBSCRIPTION_OVERHEAD_BYTES, TRACKED_PREFIXES_BYTES_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import { isWord, parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session, TrackingOptions } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { oneOf, token } from "../spec.ts";

type Options = { -readonly [Field in keyof TrackingOptions]: TrackingOptions[Field] } & {
  readonly prefixes: string[];
};

/** Parses the options that follow ON or OFF. */
function parseOptions(args: readonly string[], server: ServerPort): Options | ErrorReply {
  const options: Options = {
    redirect: 0,
    broadcast: false,
    prefixes: [],
    optIn: false,
    optOut: false,
    noLoop: false,
  };
  for (let index = 3; index < args.length; index += 1) {
    const word = args[index] ?? "";
    const value = args[index + 1];
    if (isWord(word, "redirect") && value !== undefined) {
      if (options.redirect !== 0) return errors.TWO_REDIRECTS;
      const id = parseInteger(value);
      if (id === null) return errors.NOT_AN_INTEGER;
      if (!hasSession(server, id)) return errors.NO_REDIRECT_CLIENT;
      options.redirect = Number(id);
      index += 1;
    } else if (isWord(word, "prefix") && value !== undefined) {
      options.prefixes.push(value);
      index += 1;
    } else if (isWord(word, "bcast")) options.broadcast = true;
    else if (isWord(word, "optin")) options.optIn = true;
    else if (isWord(word, "optout")) options.optOut = true;
    else if (isWord(word, "noloop")) options.noLoop = true;
    else return errors.SYNTAX_ERROR;
  }
  return options;
}

function hasSession(server: ServerPort, id: number | bigint): boolean {
  for (const session of server.sessions()) if (session.id === id) return true;
  return false;
}

/** Returns an error if the options conflict with each other or with the current tracking mode. */
function conflict(options: TrackingOptions, { tracking }: Session): ErrorReply | null {
  const { broadcast, prefixes, optIn, optOut } = options;
  if (!broadcast && prefixes.length > 0) return errors.PREFIX_WITHOUT_BCAST;
  if (tracking !== null && tracking.broadcast !== broadcast) return errors.BCAST_CHANGED;
  if (broadcast && (optIn || optOut)) return errors.OPTIN_WITH_BCAST;
  if (optIn && optOut) return errors.OPTIN_WITH_OPTOUT;
  if (tracking !== null && ((optIn && tracking.optOut) || (optOut && tracking.optIn))) {
    return errors.OPTIN_CHANGED;
  }
  return broadcast ? prefixError(prefixes, tracking?.prefixes ?? []) : null;
}

/** Returns an error if two prefixes of one client overlap. */
function prefixError(prefixes: readonly string[], present: readonly string[]): ErrorReply | null {
  const bytes = [...present, ...prefixes].reduce(
    (sum, { length }) => sum + length + SUBSCRIPTION_OVERHEAD_BYTES,
    0,
  );
  if (bytes > TRACKED_PREFIXES_BYTES_MAX) {
    return errors.overLimit("a list of prefixes", bytes, TRACKED_PREFIXES_BYTES_MAX);
  }
  for (const [index, prefix] of prefixes.entries()) {
    const old = present.find((other) => overlap(prefix, other));
    if (old !== undefined) return errors.prefixesOverlap(prefix, "an existing", old);
    const other = prefixes.slice(index + 1).find((later) => overlap(prefix, later));
    if (other !== undefined) return errors.prefixesOverlap(prefix, "another provided", other);
  }
  return null;
}

function overlap(left: string, right: string): boolean {
  return left.startsWith(right) || right.startsWith(left);
}

function planTracking(args: readonly string[], session: Session, server: ServerPort): Plan {
  const mode = args[2] ?? "";
  const options = parseOptions(args, server);
  if ("kind" in options) return answer(options);
  if (isWord(mode, "off")) {
    server.tracking.turnOff(session);
    return answer(OK);
  }
  if (!isWord(mode, "on")) return answer(errors.SYNTAX_ERROR);
  const error = conflict(options, session);
  if (error !== null) return answer(error);
  // The empty prefix matches every key.
  if (options.broadcast && options.prefixes.length === 0) options.prefixes.push("");
  server.tracking.turnOn(session, options);
  return answer(OK);
}

function planCaching(args: readonly string[], { tracking }: Session): Plan {
  if (tracking === null) return answer(errors.CACHING_WITHOUT_TRACKING);
  const word = args[2] ?? "";
  const isYes = isWord(word, "yes");
  if (!isYes && !isWord(word, "no")) return answer(errors.SYNTAX_ERROR);
  if (isYes && !tracking.optIn) return answer(errors.CACHING_YES_WITHOUT_OPTIN);
  if (!isYes && !tracking.optOut) return answer(errors.CACHING_NO_WITHOUT_OPTOUT);
  tracking.caching = true;
  return answer(OK);
}

function planInfo({ tracking }: Session): Plan {
  const flags = tracking === null ? ["off"] : ["on"];
  if (tracking?.broadcast === true) flags.push("bcast");
  if (tracking?.optIn === true) flags.push("optin", ...(tracking.caching ? ["caching-yes"] : []));
  if (tracking?.optOut === true) flags.push("optout", ...(tracking.caching ? ["caching-no"] : []));
  if (tracking?.noLoop === true) flags.push("noloop");
  if (tracking?.isRedirectBroken === true) flags.push("broken_redirect");
  return answer({
    kind: "map",
    entries: [
      ["flags", { kind: "set", items: flags }],
      ["redirect", tracking?.redirect ?? -1],
      ["prefixes", tracking?.prefixes ?? []],
    ],
  });
}

const shape = {
  flags: ["noscript", "loading", "stale"],
  group: "connection",
  complexity: "O(1)",
} as const;

export const cachingSpec = {
  ...shape,
  name: "client|caching",
  arity: 3,
  onSwitch: "plain",
  allowed: ["tenant"],
  summary: "Enables or disables key tracking for the next command",
  since: "6.0.0",
  arguments: [oneOf("mode", [token("YES"), token("NO")])],
  plan: planCaching,
} as const satisfies CommandSpec;

export const getredirSpec = {
  ...shape,
  name: "client|getredir",
  arity: 2,
  onSwitch: "plain",
  allowed: ["tenant"],
  summary: "Returns the ID of the connection that receives this connection's invalidations",
  since: "6.0.0",
  plan: (_, { tracking }) => answer(tracking?.redirect ?? -1),
} as const satisfies CommandSpec;

export const trackingSpec = {
  ...shape,
  name: "client|tracking",
  arity: -3,
  onSwitch: "setting",
  allowed: ["tenant"],
  summary: "Enables or disables key tracking",
  since: "6.0.0",
  complexity: "O(1). Some options may introduce additional complexity.",
  arguments: [
    oneOf("status", [token("ON"), token("OFF")]),
    { name: "client-id", type: "integer", token: "REDIRECT", optional: true },
    {
      name: "prefix",
      type: "string",
      token: "PREFIX",
      optional: true,
      multiple: true,
      multipleToken: true,
    },
    token("BCAST", { optional: true }),
    token("OPTIN", { optional: true }),
    token("OPTOUT", { optional: true }),
    token("NOLOOP", { optional: true }),
  ],
  plan: planTracking,
} as const satisfies CommandSpec;

export const trackinginfoSpec = {
  ...shape,
  name: "client|trackinginfo",
  arity: 2,
  onSwitch: "plain",
  allowed: ["tenant"],
  summary: "Returns the tracking settings of this connection",
  since: "6.2.0",
  plan: (_, session) => planInfo(session),
} as const satisfies CommandSpec;
