/** The CONFIG command. `config/redis-parameters.ts` defines the parameters and their valid values. */
import { KEY_BYTES_MAX } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { errorReply, OK } from "../../base/reply.ts";
import { matchesGlob } from "../../machine/keyspace/glob.ts";
import { defaultUser } from "../access/acl-user.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { CONTAINER, helpSubcommand } from "../spec.ts";

/**
 * Returns each matching parameter once, in table order. As in Redis, the first matching argument determines the
 * spelling: an exact name is echoed as sent, and a pattern yields lower case.
 */
function planGet(args: readonly string[], server: ServerPort): Plan {
  let bytes = 0;
  for (let index = 2; index < args.length; index += 1) bytes += args[index]?.length ?? 0;
  // Every pattern is matched against every parameter on the main thread, so the total size is limited.
  if (bytes > KEY_BYTES_MAX) return answer(errors.overLimit("a request", bytes, KEY_BYTES_MAX));
  const wanted = args.slice(2).map((text) => ({
    text,
    lower: text.toLowerCase(),
    isPattern: IS_PATTERN.test(text),
  }));
  const entries: [Reply, Reply][] = [];
  for (const [name, value] of server.config()) {
    const by = wanted.find(({ lower, isPattern }) =>
      isPattern ? matchesGlob(lower, name) : lower === name,
    );
    if (by !== undefined) entries.push([by.isPattern ? name : by.text, value]);
  }
  return answer({ kind: "map", entries });
}

/** As in Redis, a name that contains one of these characters is a glob pattern. */
const IS_PATTERN = /[[*?]/;

function planSet(args: readonly string[], session: Session, server: ServerPort): Plan {
  if (args.length % 2 !== 0) return answer(errors.SYNTAX_ERROR);
  const pairs: [string, string][] = [];
  for (let index = 2; index < args.length; index += 2) {
    pairs.push([args[index] ?? "", args[index + 1] ?? ""]);
  }
  const setsPassword = pairs.some(([name]) => name.toLowerCase() === "requirepass");
  if (setsPassword && !defaultUser(server).hasNodePassword)
    return answer(errors.PASSWORD_SET_BY_ACL);
  const error = server.setConfig(pairs, session);
  return answer(error === null ? OK : errorReply(error));
}

/** CONFIG REWRITE always fails, because Paxlock never writes the configuration file. */
function planRewrite(server: ServerPort): Plan {
  return answer(server.configFile === "" ? errors.NO_CONFIG_FILE : errors.NO_CONFIG_REWRITE);
}

const HELP_LINES = [
  "GET <pattern> [<pattern> ...]",
  "    Return the parameters that match a glob-like <pattern>, and their values.",
  "SET <parameter> <value> [<parameter> <value> ...]",
  "    Change parameters atomically. The change lasts until the node stops.",
  "RESETSTAT",
  "    Set the counters of INFO to zero.",
  "REWRITE",
  "    Not supported. Edit the configuration file instead.",
];

const shape = {
  flags: ["admin", "noscript", "loading", "stale"],
  group: "server",
  since: "2.0.0",
} as const;

export const configSpec = {
  ...CONTAINER,
  name: "config",
  allowed: ["evacuation"],
  group: "server",
  summary: "Commands for the settings of the server",
  since: "2.0.0",
  subcommands: [
    {
      ...shape,
      name: "config|get",
      arity: -3,
      onSwitch: "plain",
      allowed: ["no-majority"],
      summary: "Returns the settings that match the patterns",
      complexity: "O(N) in the number of settings",
      history: [["7.0.0", "Takes several patterns."]],
      arguments: [
        {
          name: "parameter",
          type: "block",
          multiple: true,
          arguments: [{ name: "parameter", type: "string" }],
        },
      ],
      plan: (args, _, server) => planGet(args, server),
    },
    {
      ...shape,
      name: "config|set",
      arity: -4,
      onSwitch: "tied",
      tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
      summary: "Changes settings atomically, until the server stops",
      complexity: "O(N) in the number of settings",
      history: [["7.0.0", "Takes several settings."]],
      arguments: [
        {
          name: "parameter_value",
          type: "block",
          multiple: true,
          arguments: [
            { name: "parameter", type: "string" },
            { name: "value", type: "string" },
          ],
        },
      ],
      plan: planSet,
    },
    {
      ...shape,
      name: "config|resetstat",
      arity: 2,
      onSwitch: "tied",
      summary: "Sets the counters of INFO to zero",
      complexity: "O(1)",
      plan: (_args, _session, server) => {
        server.resetStatistics();
        return answer(OK);
      },
    },
    {
      ...shape,
      name: "config|rewrite",
      arity: 2,
      onSwitch: "tied",
      summary: "Writes the settings to the configuration file, which is not supported",
      since: "2.8.0",
      complexity: "O(1)",
      plan: (_args, _session, server) => planRewrite(server),
    },
    { ...shape, ...helpSubcommand("config", HELP_LINES), since: "5.0.0" },
  ],
} as const satisfies CommandSpec;
