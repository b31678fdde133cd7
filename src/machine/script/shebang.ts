/** Parses a script's `#!lua` line, as in Redis 7. */
import type { ErrorReply } from "../../base/reply.ts";
import {
  INVALID_SHEBANG,
  unknownShebangEngine,
  unknownShebangFlag,
  unknownShebangOption,
} from "../error-replies.ts";

export interface Shebang {
  /** The script without its `#!` line. The newline is kept to preserve line numbers. */
  readonly source: string;
  readonly noWrites: boolean;
}

/** Only `no-writes` has an effect. The other flags concern Redis's memory limit, replicas and cluster mode. */
const FLAGS = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

/** Splits off the `#!` line of a script, if it has one. */
export function readShebang(body: string): Shebang | ErrorReply {
  if (!body.startsWith("#!")) return { source: body, noWrites: false };
  const end = body.indexOf("\n");
  if (end < 0) return INVALID_SHEBANG;
  const [engine = "", ...options] = body
    .slice(0, end)
    .trim()
    .split(/[ \t\r]+/);
  if (engine !== "#!lua") return unknownShebangEngine(engine);
  let noWrites = false;
  for (const option of options) {
    if (!option.startsWith("flags=")) return unknownShebangOption(option);
    for (const flag of option.slice("flags=".length).split(",")) {
      if (flag === "") continue;
      if (!FLAGS.includes(flag)) return unknownShebangFlag(flag);
      if (flag === "no-writes") noWrites = true;
    }
  }
  return { source: body.slice(end), noWrites };
}
