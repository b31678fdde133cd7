/**
 * The secrets with which the history digests values. They must never be logged, exported or returned to a client.
 *
 * The document `history-secrets` of group 0 is a JSON list. New digests use its first secret, and queries try all.
 *
 * A cluster below the feature `keyedDigests` cannot store that document. It uses an *interim secret* instead: the random
 * ID of its first data directory, which is replicated too, never changes, and is in no sink.
 */
import type { Roster } from "../../base/identity/roster.ts";
import { replacedDirectories } from "../../base/identity/roster.ts";
import { rosterOf } from "../cluster/cluster-identity.ts";
import type { DocumentName, Documents } from "../checkpoint/documents.ts";
import { FEATURES } from "../feature-level.ts";

/** The parts of group 0's state that determine the secrets. */
export interface SecretSource {
  /** The document `history-secrets`. */
  readonly historySecrets: string;
  readonly roster: Roster;
}

function decodeSecrets(text: string): string[] {
  return text === "" ? [] : (JSON.parse(text) as string[]);
}

function interimSecrets(
  directories: Roster["directories"] | ReadonlyMap<number, string>,
): string[] {
  const [first] = directories.values();
  return first === undefined ? [] : [`interim ${typeof first === "string" ? first : first.id}`];
}

/** Returns the secret for new digests, or null if the export must wait for it. `level` is that of group 0. */
export function currentSecret(source: SecretSource, level: number): string | null {
  const [secret = null] =
    level >= FEATURES.keyedDigests
      ? decodeSecrets(source.historySecrets)
      : interimSecrets(source.roster.directories);
  return secret;
}

/** Returns every secret that this cluster or a predecessor may have used, starting with the current one. */
export function allSecrets({ historySecrets, roster }: SecretSource): string[] {
  const replaced = roster.replaces.map((name) => replacedDirectories(roster, name) ?? new Map());
  const interim = [roster.directories, ...replaced].flatMap(interimSecrets);
  return [...new Set([...decodeSecrets(historySecrets), ...interim])];
}

/** Returns the secrets that a split or restore passes on. `documents` are those of the old group 0. */
export function inheritedSecrets(documents: {
  get(name: DocumentName): string | undefined;
}): string[] {
  const historySecrets = documents.get("history-secrets") ?? "";
  return historySecrets === "" ? [] : allSecrets({ historySecrets, roster: rosterOf(documents) });
}

/** Makes the first of `secrets` the current one. The cluster's own secrets stay, because it may have used them. */
export function adoptSecrets(documents: Documents, secrets: readonly string[]): void {
  if (secrets.length === 0) return;
  const own = decodeSecrets(documents.get("history-secrets"));
  documents.set("history-secrets", JSON.stringify([...new Set([...secrets, ...own])]));
}
