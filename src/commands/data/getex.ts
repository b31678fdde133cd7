/** GETEX, which reads a string and changes its expiry. */
import type { ExpireMode } from "../../machine/operation.ts";
import { isWord, parseExpireTime } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { ExpiryOption } from "./set.ts";
import { EXPIRY_ARGUMENTS, expiryOptionOf, modeOf, unitOf } from "./set.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { KEY, keyAt, oneOf, token } from "../spec.ts";

/** As in Redis, a missing key returns nil even if the expiry argument is invalid. */
function parseGetex(args: readonly string[], db: number): Parsed {
  const key = args[1] ?? "";
  let persist = false;
  let lease = "";
  let expiryOption: ExpiryOption = "";
  for (let index = 2; index < args.length; index += 1) {
    const option = args[index] ?? "";
    if (isWord(option, "persist")) {
      if (expiryOption !== "") return errors.SYNTAX_ERROR;
      persist = true;
      continue;
    }
    const word = expiryOptionOf(option);
    const next = args[index + 1];
    if (word === "" || next === undefined || persist) return errors.SYNTAX_ERROR;
    if (expiryOption !== "" && expiryOption !== word) return errors.SYNTAX_ERROR;
    expiryOption = word;
    lease = next;
    index += 1;
  }
  let expireMode: ExpireMode = persist ? "none" : "keep";
  let expireMs = 0;
  if (expiryOption !== "") {
    const milliseconds = parseExpireTime(lease, unitOf(expiryOption), "getex");
    if (typeof milliseconds !== "number") {
      const operation = { kind: "get", db, key } as const;
      return { kind: "refused-if-present", operation, refusal: milliseconds };
    }
    expireMs = milliseconds;
    expireMode = modeOf(expiryOption);
  }
  return { kind: "getex", db, key, expireMode, expireMs };
}

export const getexSpec = {
  name: "getex",
  arity: -2,
  flags: ["write", "fast"],
  keySpecs: [keyAt(1, ["RW", "access", "update"], "RW and update because it changes the lease")],
  group: "string",
  summary: "Returns the value of a key and changes its lease",
  since: "6.2.0",
  complexity: "O(1)",
  arguments: [
    KEY,
    oneOf(
      "expiration",
      [...EXPIRY_ARGUMENTS.map(({ since: _, ...lease }) => lease), token("PERSIST")],
      { optional: true },
    ),
  ],
  parse: parseGetex,
} as const satisfies CommandSpec;
