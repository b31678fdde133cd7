/**
 * Restores the type of a result from its text. Reply windows and peer messages carry only the text of a status or an
 * error, and this is the only file that interprets it. Other releases match the same texts, so never reword them.
 */
import type { ErrorCause, ErrorReply, Reply, StatusReply } from "../../base/reply.ts";
import { errorReply, isError, status } from "../../base/reply.ts";
import type { ForeignPart } from "../cluster/cluster-map.ts";
import { CALLED, MOVED } from "../error-replies.ts";
import { QUEUED, scriptNeeds } from "./results.ts";

/** Each row has the text of an error, and builds its cause from the first capture group. */
const CAUSES: readonly (readonly [RegExp, (captured: string) => ErrorCause])[] = [
  [/^ERR unknown command '/, () => ({ type: "unknown-command" })],
  [/^CLUSTERDOWN another node leads that group by now;/, () => ({ type: "leader-changed" })],
  [/^TRYAGAIN a later command of this connection has /, () => ({ type: "overtaken" })],
  [/^UNKNOWN internal error while /, () => ({ type: "unknown-outcome", isBug: true })],
  [/^ERR node \d+ is no member;/, () => ({ type: "not-a-member" })],
  [
    /^ERR Error in ACL SETUSER modifier '(.*)': Syntax error$/,
    (rule) => ({ type: "acl-syntax", rule }),
  ],
  [
    /^ERR Error in ACL SETUSER modifier '(.*)': The password you are trying to remove /,
    (rule) => ({ type: "acl-no-such-password", rule }),
  ],
];

export function decodeStatus(text: string): StatusReply {
  return text === QUEUED.text ? QUEUED : status(text);
}

export function decodeError(text: string): ErrorReply {
  if (text === CALLED.text) return CALLED;
  if (text.startsWith(MOVED.text)) {
    const suffix = text.slice(MOVED.text.length);
    if (suffix === "") return MOVED;
    if (/^ #(?:0|[1-9]\d{0,9})$/.test(suffix)) return scriptNeeds(Number(suffix.slice(2)));
  }
  for (const [pattern, cause] of CAUSES) {
    const match = pattern.exec(text);
    if (match !== null) return { kind: "error", text, cause: cause(match[1] ?? "") };
  }
  // `errorReply` replaces line breaks, but decoding must return the exact text.
  return { ...errorReply(text), text };
}

/** Changes a script's own error if it could be decoded as "moved", because its node would run the script again [M3]. */
export function escapeScriptReply(reply: Reply): Reply {
  return isError(reply) && reply.text.startsWith(MOVED.text)
    ? errorReply(`ERR ${MOVED.text}`)
    : reply;
}

/** Returns the error as a TLS client should get it: WRONGCLUSTER then lists the TLS addresses. */
export function withTlsAddresses(
  error: ErrorReply,
  parts: readonly Pick<ForeignPart, "cluster" | "tlsAddresses">[],
): ErrorReply {
  const [, start, cluster] =
    /^(WRONGCLUSTER after a split, cluster (\S+) has .*; connect to )\S+$/s.exec(error.text) ?? [];
  const addresses = parts.find((part) => part.cluster === cluster)?.tlsAddresses;
  return addresses === undefined ? error : errorReply(`${start}${addresses.join(",")}`);
}
