/**
 * Recognises the scripts of lock libraries. To add a native program, list it in its library's file, and put the library's
 * own text in `test/machine/script/client-scripts.ts`, where the tests compare a program with Lua.
 */
import { present } from "../../../base/assert.ts";
import { SCRIPTS_KNOWN_MAX } from "../../../base/limits.ts";
import type { NativeScript } from "../native-programs.ts";
import { normalForm } from "../normal-form.ts";
import { readShebang } from "../shebang.ts";
import { LIBRARIES } from "./all.ts";
import { batchLayoutOf } from "./batch-loop.ts";
import type {
  Acquisition,
  BatchLayout,
  LibraryScript,
  NxScript,
  ScriptPurpose,
} from "./library.ts";
import { companionOf, libraryOfLock } from "./names.ts";

/** The longest known acquire script has about 3 KB. */
const PATTERN_BYTES_MAX = 8 * 1024;

/** The cache also keeps the bodies of rejected and flushed scripts, which no memory limit counts. */
const CACHED_BYTES_MAX = SCRIPTS_KNOWN_MAX * PATTERN_BYTES_MAX;

/** The catalogue's entry for a script. For an unknown script, every field but the first two is null or false. */
export interface ScriptFacts {
  readonly body: string;
  readonly shebang: ReturnType<typeof readShebang>;
  /** Also null for a script that many libraries share. */
  readonly library: string | null;
  readonly purpose: ScriptPurpose | null;
  readonly native: NativeScript | null;
  readonly isUnlock: boolean;
  readonly hashNative: NativeScript | null;
  readonly nx: NxScript | null;
  readonly acquisition: Acquisition | null;
  /** Set if the script matches one of `Library.upkeepPatterns`. The lock is its first key. */
  readonly upkeep: Pick<Acquisition, "ttl"> | null;
  /** The layout that the text shows. See {@link batchLayoutOfCall}. */
  readonly batch: BatchLayout | null;
}

export interface ListedScript extends LibraryScript {
  readonly library: string | null;
}

const LISTED = LIBRARIES.flatMap(({ name, scripts }) =>
  scripts.map((script): ListedScript => ({ ...script, library: name })),
);
const BY_SHA = new Map(
  LISTED.flatMap((script) => (script.shas ?? []).map((sha) => [sha, script] as const)),
);
const HIDES_OWNERS = new Set<string | null | undefined>(
  LIBRARIES.filter(({ hidesOwners }) => hidesOwners).map(({ name }) => name),
);
/** Building this map takes 30 ms, so it is deferred from startup to the first script. */
let byForm: ReadonlyMap<string, ListedScript> | undefined;
const cache = new Map<string, ScriptFacts>();
let cachedBytes = 0;

/** The result depends only on the arguments, so all nodes of a simulation can share the cache. */
export function recognise(sha: string, body: string): ScriptFacts {
  let facts = cache.get(sha);
  if (facts?.body !== body) {
    if (cache.size >= SCRIPTS_KNOWN_MAX || cachedBytes + body.length > CACHED_BYTES_MAX) {
      cache.clear();
      cachedBytes = 0;
    }
    cachedBytes += body.length;
    cache.set(sha, (facts = examine(sha, body)));
  }
  return facts;
}

/** For a caller without the body. Finds only the scripts that are listed by their SHA-1. */
export function listedScript(sha: string): ListedScript | null {
  return BY_SHA.get(sha) ?? null;
}

/** One call of a script. `body` is null if only the SHA-1 is known. */
export interface ScriptCall {
  readonly sha: string;
  readonly body: string | null;
  readonly keys: readonly string[];
  readonly args: readonly string[];
}

/** Identifies a call by its script, or else by the keys and owners that it names. Either result may be null alone. */
export function identifyCall(call: ScriptCall): Pick<ScriptFacts, "library" | "purpose"> {
  const { sha, body, keys, args } = call;
  // A long text is no lock script, and would displace others from the cache.
  const script =
    body === null || body.length > PATTERN_BYTES_MAX ? listedScript(sha) : recognise(sha, body);
  const companion = keys.map(companionOf).find((each) => each?.isAmbiguous === false);
  const library =
    (companion?.library ?? libraryOfLock(keys[0] ?? "", args))?.name ?? script?.library ?? null;
  return { library, purpose: script?.purpose ?? null };
}

/** True if a call may be a renewal or a release although it names no holder of its keys. */
export function mayBeUnownedUpkeep({ sha, keys, args }: Omit<ScriptCall, "body">): boolean {
  const { purpose, library } = listedScript(sha) ?? {};
  if (purpose === "acquire") return false;
  if ((purpose === "renew" || purpose === "release") && HIDES_OWNERS.has(library)) return true;
  if (args.length === 2 && LIBRARIES.some(({ releaseCheck }) => releaseCheck?.test(args.join(" "))))
    return true;
  // A script that wakes waiters gets their channel, and one that keeps a waiter's place gets only companion keys.
  const companions = keys.map(companionOf);
  return (
    companions.some((each) => each?.kind === "channel") ||
    (keys.length > 0 && companions.every((each) => each?.isAmbiguous === false))
  );
}

/**
 * Returns the layout of a call that may run in parts. For an unlisted script, the text must show that its locks are
 * independent, and the last argument must be an owner of a library that expects no atomicity.
 */
export function batchLayoutOfCall({ sha, body, args }: ScriptCall): BatchLayout | null {
  const listed = listedScript(sha)?.batch;
  if (listed !== undefined) return listed;
  if (body === null || libraryOfLock("", args.slice(-1))?.dividesBatches !== true) return null;
  return recognise(sha, body).batch;
}

function examine(sha: string, body: string): ScriptFacts {
  byForm ??= new Map(
    LISTED.flatMap((script) =>
      (script.sources ?? []).map(
        (source) =>
          [present(normalForm(source), "a listed script has a normal form").text, script] as const,
      ),
    ),
  );
  const shebang = readShebang(body);
  const form = "text" in shebang || shebang.noWrites ? null : normalForm(shebang.source);
  const script = byForm.get(form?.text ?? "") ?? BY_SHA.get(sha);
  const { program, level, hashProgram } = script ?? {};
  const text = patternText(body);
  const matched = matchAcquirePattern(text);
  const upkeep = matchUpkeepPattern(text);
  return {
    body,
    shebang,
    library: (BY_SHA.get(sha) ?? script ?? matched ?? upkeep)?.library ?? null,
    purpose: script?.purpose ?? (matched === null ? (upkeep?.purpose ?? null) : "acquire"),
    native:
      program === undefined || form === null ? null : { program, level, callLines: form.callLines },
    isUnlock: script?.isUnlock === true,
    hashNative: hashProgram === undefined ? null : { program: hashProgram, callLines: [1] },
    nx: script?.nx ?? null,
    acquisition: matched?.acquisition ?? null,
    upkeep,
    batch: text.includes("#keys") ? batchLayoutOf(body) : null,
  };
}

/** See `AcquirePattern`. */
function patternText(body: string): string {
  if (body.length > PATTERN_BYTES_MAX) return "";
  return body
    .toLowerCase()
    .replaceAll('"', "'")
    .replaceAll(/\s+/g, " ")
    .replaceAll(/ ?([,=(]) ?/g, "$1");
}

function matchUpkeepPattern(
  text: string,
): (Pick<ScriptFacts, "library" | "purpose"> & Pick<Acquisition, "ttl">) | null {
  for (const { name, upkeepPatterns = [] } of LIBRARIES) {
    for (const { purpose, needs, ttl } of upkeepPatterns) {
      const position = ttl.exec(text)?.[1];
      if (position !== undefined && needs.every((need) => need.test(text)))
        return { library: name, purpose, ttl: Number(position) - 1 };
    }
  }
  return null;
}

function matchAcquirePattern(
  text: string,
): { readonly library: string | null; readonly acquisition: Acquisition } | null {
  for (const { name, acquirePatterns = [] } of LIBRARIES) {
    for (const { type, mode, needs, ...patterns } of acquirePatterns) {
      const owner = patterns.owner.exec(text)?.[1];
      const ttl = patterns.ttl.exec(text)?.[1];
      if (owner === undefined || ttl === undefined) continue;
      if (!needs.every((need) => need.test(text))) continue;
      const acquisition = { type, mode, owner: Number(owner) - 1, ttl: Number(ttl) - 1 };
      return { library: name, acquisition };
    }
  }
  return null;
}
