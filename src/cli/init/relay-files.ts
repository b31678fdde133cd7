/** The part of an agent's files that makes it relay to Redis. */
import type { Files } from "./directory.ts";

/** Maps each directive to the name of its file in the agent's directory. */
export const RELAY_FILE_NAMES = {
  "relay-ca-cert-file": "relay-ca.pem",
  "relay-cert-file": "relay.pem",
  "relay-key-file": "relay.key",
} as const;

/** The key of each file in the Secret that the Helm chart reads. */
export const RELAY_SECRET_KEYS = {
  "relay-ca.pem": "ca.crt",
  "relay.pem": "tls.crt",
  "relay.key": "tls.key",
} as const;

export interface Relay {
  readonly url: string;
  /** Those of {@link RELAY_FILE_NAMES} that Redis needs. */
  readonly files: Files;
}

/** Returns the directives that name the relay's files, each with its file. */
export function relayFileDirectives({ files }: Relay): [directive: string, file: string][] {
  return Object.entries(RELAY_FILE_NAMES).filter(([, file]) => file in files);
}

export function relayLines(relay: Relay): string {
  const lines = [["relay", relay.url], ...relayFileDirectives(relay)];
  return `
# The locks stay in this Redis server until "paxlock migrate move". After "paxlock migrate finish", remove the relay.
${lines.map((words) => words.join(" ")).join("\n")}
`;
}
