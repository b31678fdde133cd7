/** The PostgreSQL sink and reader, against a real server. */
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { HistoryAnswer, HistoryQuestion } from "../../src/base/history-query.ts";
import type { GroupMarks, StreamMark } from "../../src/base/history-sink.ts";
import { REDLOCK_LOCKS_DATABASE } from "../../src/base/limits.ts";
import { MIGRATIONS } from "../../src/history/postgres/migrations.ts";
import { DAY_MS } from "../../src/history/postgres/partitions.ts";
import { HistoryReader } from "../../src/history/postgres/reader.ts";
import { PostgresSink } from "../../src/history/postgres/sink.ts";
import type { QueryOptions } from "../../src/history/queries.ts";
import { HistoryQueries } from "../../src/history/queries.ts";
import { storedText } from "../../src/history/stored-text.ts";
import { readAnswer } from "../../src/history/typed-query.ts";
import type { Postgres } from "../support/postgres.ts";
import { withPostgres } from "../support/postgres.ts";
import { suite } from "../support/suite.ts";
import type { EventFields } from "./events.ts";
import { ALICE, append, AWKWARD_TEXTS, batchOf, BOB, cursorOf, START_MS } from "./events.ts";

const ALWAYS = { cluster: "c1", fromMs: 0, toMs: START_MS + 1_000 * DAY_MS, limit: 1_000 };

interface World {
  readonly postgres: Postgres;
  readonly url: string;
  readonly sink: PostgresSink;
  /** A second exporter. */
  readonly rival: PostgresSink;
  readonly reader: HistoryReader;
  /** The token and status of each hold of a key at a time. */
  readonly holdsAt: (atMs: number, key?: string) => Promise<string[]>;
}

type Settings = { readonly cluster: string; readonly keys: readonly string[] };

const OWN: Settings = { cluster: "c1", keys: [] };

const codesOf = ({ warnings }: Partial<HistoryAnswer>): unknown =>
  warnings?.map(({ code }) => code);

/** Asks as a node whose cluster has the given settings. */
async function ask(
  url: string,
  settings: Settings,
  question: Partial<HistoryQuestion>,
): Promise<Partial<HistoryAnswer>> {
  return run(queriesOf(url, settings), question);
}

function queriesOf(
  url: string,
  settings: Settings,
  groups: GroupMarks = new Map(),
  changes: Partial<QueryOptions> = {},
): HistoryQueries {
  return new HistoryQueries({
    target: { kind: "postgres", name: "test", location: url },
    isOn: true,
    clusterId: () => "paxlock",
    settings: () => settings,
    secrets: () => [],
    tenantId: () => "",
    progress: async () => Promise.resolve({ nowMs: ALWAYS.toMs, isRecording: true, groups }),
    ...changes,
  });
}

/** Returns the answer, or the raw result if there is no answer. */
async function run(
  queries: HistoryQueries,
  question: Partial<HistoryQuestion>,
): Promise<Partial<HistoryAnswer>> {
  const whole: HistoryQuestion = {
    ...{ cluster: undefined, tenant: "", db: 0, key: "job", owner: undefined, before: undefined },
    ...{ fromMs: null, toMs: null, wants: "events-and-holds", count: 100, askedBy: "" },
    ...{ mayReadAdmin: true, mayRead: () => true, ...question },
  };
  return new Promise((resolve) => {
    queries.query(whole, (result) => {
      resolve(result.kind === "answer" ? readAnswer(result.json) : (result as object));
    });
  });
}

const CASES: Record<string, (world: World) => Promise<void>> = {
  async "two exporters store a batch once"({ sink, rival, reader }) {
    assert.equal(await Promise.all([cursorOf(sink, "s"), cursorOf(rival, "s")]), [0, 0]);
    const batch = batchOf("s", 0, [
      { token: "1", leaseMs: 500, waitedMs: 3 },
      { kind: "broken", token: "1", atMs: 7, actor: BOB, detail: "stuck" },
    ]);
    assert.equal(await Promise.all([sink.store(batch), rival.store(batch)]), [2, 2]);
    const events = await reader.events({ ...ALWAYS, key: "job" });
    assert.equal(
      events.map((e) => [
        e.kind,
        e.timeMs - START_MS,
        e.token,
        e.leaseMs,
        e.client,
        e.actor,
        e.detail,
      ]),
      [
        ["broken", 7, "1", null, ALICE, BOB, "stuck"],
        ["granted", 0, "1", 500, ALICE, null, ""],
      ],
    );
    assert.equal(await reader.events(ALWAYS), events.slice(0, 1));
    assert.equal(
      await reader.events({ ...ALWAYS, owner: "a", before: events[0] }),
      events.slice(1),
    );
  },

  async "a batch that fails leaves the cursor and the tables unchanged"({ sink, reader }) {
    const failure = await append(sink, "s", [{ token: "1" }, { token: "no number" }]).catch(String);
    assert.match(String(failure), "invalid input");
    assert.is(await cursorOf(sink, "s"), 0);
    assert.equal(await reader.events({ ...ALWAYS, key: "job" }), []);
  },

  async "holds that are no longer tracked get the status unknown"({ postgres, url, sink }) {
    const statuses = async (): Promise<unknown[]> => {
      const rows = await postgres.query("SELECT status FROM paxlock.locks ORDER BY token", url);
      return rows.map(({ status }) => status);
    };
    const notice = { kind: "admin", key: "", atMs: 10 } as const;
    await append(sink, "s", [{ token: "1" }, { token: "2", tenant: "shop" }]);
    await append(sink, "other", [{ token: "3", atMs: 20 }]);
    await append(sink, "s", [{ ...notice, tenant: "shop", untracked: "tenant" }]);
    assert.equal(await statuses(), ["held", "unknown", "held"]);
    await append(sink, "s", [{ ...notice, untracked: "cluster" }]);
    assert.equal(await statuses(), ["unknown", "unknown", "held"]);
  },

  async "the locks table has the current holds"({ postgres, url, sink }) {
    const current = async (): Promise<unknown[]> =>
      postgres.query("SELECT token, status, expires_at FROM paxlock.locks ORDER BY token", url);
    const forever = { token: "2", key: "other", leaseMs: Number.MAX_SAFE_INTEGER };
    await append(sink, "s", [{ token: "1", leaseMs: 100 }, forever]);
    await append(sink, "s", [{ kind: "revoked", token: "1", atMs: 10, leaseMs: 90 }]);
    await append(sink, "s", [{ kind: "renewed", token: "1", atMs: 50, leaseMs: 100 }]);
    const second = { token: "2", status: "held", expires_at: null };
    const first = { token: "1", status: "revoked", expires_at: new Date(START_MS + 150) };
    assert.equal(await current(), [first, second]);
    await append(sink, "s", [{ kind: "expired", token: "1", atMs: 150 }]);
    assert.equal(await current(), [second]);
  },

  async "the holders at any time are right, in whatever order streams arrive"(world) {
    const length = fc.tuple(fc.nat(7), fc.nat(15)).map(([power, n]) => 16 ** power + n - 1);
    const hold = fc.tuple(fc.nat(100_000), length, fc.nat(2), fc.nat(2));
    const holds = fc.sample(hold, { numRuns: 300, seed: 1 });
    const streams: EventFields[][] = [[], [], []];
    for (const [index, [atMs, lengthMs, grantStream, endStream]] of holds.entries()) {
      const fields = { token: String(index + 1), mode: "shared" };
      streams[grantStream]?.push({ ...fields, atMs });
      streams[endStream]?.push({ ...fields, kind: "released", atMs: atMs + lengthMs });
    }
    await Promise.all(
      streams.map(async (events, index) => {
        const sink = index === 0 ? world.sink : world.rival;
        // Like an exporter, this retries a batch that conflicted with another stream's.
        for (let cursor = 0, failures = 0; cursor < events.length;) {
          cursor = await append(sink, `s${index}`, events.slice(cursor, cursor + 40)).catch(
            async (error: unknown) => {
              if ((failures += 1) > 10) throw error;
              return cursorOf(sink, `s${index}`);
            },
          );
        }
      }),
    );
    const times = holds.slice(0, 25).flatMap(([at, ms]) => [at - 1, at, at + ms, at + ms + 1]);
    for (const time of times) {
      const expected = holds.flatMap(([at, ms], index) =>
        at <= time && time <= at + ms ? [`${index + 1} released`] : [],
      );
      assert.equal(await world.holdsAt(time), expected, `at ${time}`);
    }
  },

  async "the warnings cover every gap of a period that has too many to list"({ url, sink }) {
    for (let at = 0; at <= 120; at += 1)
      await append(sink, "s", [{ sequence: 2 * at + 1, kind: "queued", atMs: 10 * at }]);
    const { warnings = [] } = await ask(url, OWN, {});
    const starts = warnings.flatMap(({ code, fromMs }) => (code === "gap" ? [fromMs ?? 0] : []));

    assert.equal([starts.length, Math.min(...starts)], [100, START_MS]);
  },

  async "a gap is recorded, and holds that it affects are uncertain"({ sink, reader, holdsAt }) {
    await append(sink, "s", [{ token: "1" }, { token: "2", key: "other", atMs: 10 }]);
    await append(sink, "s", [
      { sequence: 10, kind: "released", token: "7", atMs: 1_000 },
      { token: "8", atMs: 2_000 },
    ]);
    const gap = { fromMs: START_MS + 10, toMs: START_MS + 1_000, missing: 7 };
    assert.equal(await reader.gaps(ALWAYS), [gap]);
    assert.equal(await holdsAt(-1), []);
    assert.equal(await holdsAt(500), ["1 unknown", "7 released"]);
    assert.equal(await holdsAt(3_000), ["8 held"]);
    assert.equal(await holdsAt(3_000, "other"), ["2 unknown"]);
  },

  async "a hold that lasts through a split is found in the new cluster until it ends"({
    url,
    sink,
  }) {
    const holdsAt = async (atMs: number): Promise<unknown> => {
      const period = { fromMs: START_MS + atMs, toMs: START_MS + atMs };
      const { holds } = await ask(
        url,
        { cluster: "new@x", keys: [] },
        { ...period, wants: "state" },
      );
      return holds?.map(({ owner, acquiredMs, endedMs }) => [owner, acquiredMs, endedMs]);
    };
    await append(sink, "y-0", [{ token: "2", owner: "unrelated" }], "other@y");
    await append(sink, "x-1", [{ token: "1" }], "old@x");
    await append(sink, "x-1", [{ kind: "admin", untracked: "tenant", atMs: 10 }], "old@x");
    await append(sink, "x-1", [{ key: "other", token: "2", atMs: 20 }], "new@x");
    assert.equal(await holdsAt(30), [["a", START_MS, null]]);
    await append(sink, "x-1", [{ kind: "released", token: "1", atMs: 40 }], "new@x");
    assert.equal(await holdsAt(30), [["a", START_MS, START_MS + 40]]);
    assert.equal(await holdsAt(50), []);
    assert.equal(
      codesOf(await ask(url, { cluster: "old@x", keys: [] }, { key: "other", isForeign: true })),
      ["other-cluster"],
    );
  },

  async "an abandoned group leaves a gap from its last stored event"({ url, sink, reader }) {
    const notice = (group: number, atMs: number): EventFields => ({
      ...{ kind: "admin", key: "", atMs, untracked: "cluster", loss: { group } },
      detail: `earlier holds are no longer tracked: group ${group} was abandoned, and its last events are missing`,
    });
    const periods = async (): Promise<unknown> =>
      (await reader.gaps(ALWAYS)).map(({ fromMs, toMs }) => [fromMs, toMs]);
    const warningsAt = async (atMs: number, key: string): Promise<unknown> => {
      const period = { fromMs: START_MS + atMs, toMs: START_MS + atMs };
      return codesOf(await ask(url, OWN, { ...period, key, wants: "state" }));
    };
    await append(sink, "id-1-a", [{ kind: "queued", request: "r", atMs: DAY_MS }]);
    await append(sink, "id-10-a", [
      { key: "other", atMs: 0 },
      { key: "kept", token: "1", atMs: 0.1 * DAY_MS },
      { key: "kept", kind: "released", token: "1", atMs: 0.2 * DAY_MS },
    ]);
    await append(sink, "id-0-a", [notice(1, 2 * DAY_MS)]);
    await sink.store(batchOf("id-0-a", 0, [notice(1, 2 * DAY_MS)]));
    const first = [START_MS + DAY_MS, START_MS + 2 * DAY_MS];
    assert.equal(await periods(), [first]);
    // The gap begins later, but may hide the end of a hold that is older than the history.
    assert.equal(await warningsAt(0.5 * DAY_MS, "unexported"), ["grant-missing"]);
    assert.equal(await warningsAt(0.5 * DAY_MS, "kept"), []);
    assert.equal(await warningsAt(1.5 * DAY_MS, "unexported"), ["gap"]);
    // The request was dropped with its group, but still seems to be waiting.
    assert.equal(await warningsAt(3 * DAY_MS, "job"), ["gap"]);

    // Group 2 has never reached the database.
    await append(sink, "id-0-a", [notice(2, 4 * DAY_MS)]);
    assert.equal(await periods(), [[null, START_MS + 4 * DAY_MS], first]);
  },

  async "awkward keys stay distinct, and clusters and tenants stay apart"({ sink, reader }) {
    const grants = AWKWARD_TEXTS.map((key) => ({ key, owner: key, token: "1" }));
    await append(sink, "s", [...grants, ...grants.map((grant) => ({ ...grant, tenant: "t" }))]);
    await append(sink, "other", grants, "c2");
    for (const key of AWKWARD_TEXTS) {
      const query = { ...ALWAYS, key, tenant: "" };
      const found = [...(await reader.holds(query)), ...(await reader.events(query))];
      assert.equal(
        found.map(({ owner }) => owner),
        [storedText(key), storedText(key)],
      );
    }
  },

  async "clusters with the same cluster ID read only their own history"({ url, sink }) {
    await append(sink, "s1", [{ token: "1", owner: "a" }], "paxlock@1");
    await append(sink, "s2", [{ token: "1", owner: "b" }], "paxlock@2");
    await append(sink, "s3", [{ token: "1", owner: "c" }], "gr\xc3\xbcn@3");
    const owners = async (own: string, cluster?: string): Promise<unknown> => {
      const answer = await ask(url, { cluster: own, keys: [] }, { cluster });
      return answer.holds?.map(({ owner }) => owner) ?? answer;
    };
    assert.equal(await owners("paxlock@2"), ["b"]);
    assert.equal(await owners("paxlock@2", "paxlock@1"), ["a"]);
    assert.equal(await owners("paxlock@2", "gr\xc3\xbcn"), ["c"]);
    assert.equal(await owners(""), { kind: "unknown-cluster" });
    assert.equal(await owners("paxlock@2", "paxlock"), {
      kind: "ambiguous-cluster",
      ids: ["paxlock@1", "paxlock@2"],
    });
  },

  async "an answer about another cluster warns, even before that cluster's newest event"({
    url,
    sink,
  }) {
    // Group 1 has stopped exporting, and group 2 goes on.
    await append(sink, "x-1-a", [{ token: "1" }], "old@x");
    await append(sink, "x-2-a", [{ key: "other", token: "1", atMs: DAY_MS }], "old@x");
    const early = { cluster: "old", fromMs: START_MS + 5, toMs: START_MS + 10 };
    assert.equal(codesOf(await ask(url, { cluster: "new@y", keys: [] }, early)), [
      "before-start",
      "unverified",
    ]);
    assert.equal(codesOf(await ask(url, { cluster: "old@x", keys: [] }, early)), ["before-start"]);
  },

  async "an answer warns about times at which its key was not recorded"({ url, sink }) {
    const change = (
      day: number,
      keys: string[],
      offSinceMs: number | null = null,
    ): EventFields => ({
      ...{ kind: "admin", key: "", atMs: day * DAY_MS, recording: { keys, offSinceMs } },
    });
    const offSinceMs = START_MS + 6 * DAY_MS;
    await append(sink, "s", [
      change(0, []),
      change(2, ["\xff*", "x"]),
      change(4, []),
      change(8, [], offSinceMs),
    ]);
    for (const [day, key, keys, codes] of [
      [1, "job", ["x"], []],
      [3, "job", [], ["keys-excluded"]],
      [3, undefined, [], ["keys-excluded"]],
      [3, "\xff1", [], []],
      [5, "job", [], []],
      [7, "job", [], ["history-off"]],
      [9, "job", [], []],
      [9, "job", ["x"], ["keys-excluded"]],
    ] as const) {
      const timeMs = START_MS + day * DAY_MS;
      const question = { key, wants: "events", fromMs: timeMs, toMs: timeMs } as const;
      const { warnings } = await ask(url, { cluster: "c1", keys }, question);
      assert.equal(
        warnings?.map(({ code }) => code),
        codes,
        `${key} on day ${day}`,
      );
    }
  },

  async "an answer warns if a hold may have begun and ended unrecorded"({ url, sink }) {
    const off = (fromDay: number, toDay: number): EventFields => ({
      ...{ kind: "admin", key: "", atMs: toDay * DAY_MS },
      recording: { keys: [], offSinceMs: START_MS + fromDay * DAY_MS },
    });
    await append(sink, "s", [
      { key: "early", token: "1", atMs: DAY_MS },
      { key: "early", kind: "released", token: "1", atMs: DAY_MS },
      off(2, 3),
      { key: "used", token: "2", atMs: 5 * DAY_MS },
      { key: "shared", token: "3", mode: "shared", atMs: 5 * DAY_MS },
      off(6, 7),
      { key: "late", token: "4", atMs: 9 * DAY_MS },
    ]);
    const codes = async (key: string, day: number, settings = OWN): Promise<unknown> => {
      const timeMs = START_MS + day * DAY_MS;
      const question = { cluster: "c1", wants: "state", fromMs: timeMs, toMs: timeMs } as const;
      return codesOf(await ask(url, settings, { ...question, key }));
    };
    for (const key of ["job", "early", "shared", "late"])
      assert.equal(await codes(key, 4), ["grant-missing"], key);
    assert.equal([await codes("used", 4), await codes("job", 8)], [[], []]);

    // Another cluster's current holds cannot be read.
    const other = { cluster: "c2", keys: [] };
    assert.equal(await codes("job", 8, other), ["unverified", "grant-missing"]);
    assert.equal(await codes("late", 8, other), ["unverified"]);

    await append(sink, "s", [{ sequence: 20, kind: "rejected", atMs: 11 * DAY_MS }]);
    assert.equal(await codes("late", 8), []);
    assert.equal(await codes("job", 8), ["grant-missing"]);
  },

  async "an answer warns about an unrecorded hold whose age leaves out an outage"({ url, sink }) {
    await append(sink, "s", [{ key: "other" }, { token: "2", mode: "shared", atMs: 3 * DAY_MS }]);
    const codes = async (token: string): Promise<unknown> => {
      const holds = [{ owner: "a", token, grantedByMs: START_MS + 3 * DAY_MS }];
      const queries = queriesOf(url, OWN, new Map(), {
        currentHolds: async () => Promise.resolve(holds),
      });
      const timeMs = START_MS + DAY_MS;
      return codesOf(await run(queries, { wants: "state", fromMs: timeMs, toMs: timeMs }));
    };
    assert.equal([await codes("1"), await codes("2")], [["grant-missing"], []]);
  },

  async "a lock that seems free after a gap gets a warning until it is used again"({ url, sink }) {
    const codes = async (): Promise<unknown> => {
      const timeMs = START_MS + DAY_MS;
      const question = { wants: "state", fromMs: timeMs, toMs: timeMs } as const;
      const { warnings } = await ask(url, { cluster: "c1", keys: [] }, question);
      return warnings?.map(({ code }) => code);
    };
    await append(sink, "s", [{ sequence: 10, kind: "rejected" }]);
    assert.equal(await codes(), ["gap"]);
    await append(sink, "s", [{ token: "9", atMs: 2 * DAY_MS }]);
    assert.equal(await codes(), []);
  },

  async "a hold is shared from its downgrade on, with or without other shared holds"({
    url,
    sink,
  }) {
    const state = async (atMs: number): Promise<unknown> => {
      const period = { fromMs: START_MS + DAY_MS + atMs, toMs: START_MS + DAY_MS + atMs };
      const found = await ask(url, OWN, { wants: "state", ...period });
      return [found.holds?.map(({ mode }) => mode), codesOf(found)];
    };
    await append(sink, "s", [
      { token: "1", atMs: DAY_MS },
      { token: "1", atMs: DAY_MS + 10, kind: "renewed", mode: "shared", detail: "downgraded" },
      { token: "2", atMs: DAY_MS + 20, owner: "b", mode: "shared" },
    ]);
    assert.equal(await state(25), [["shared", "shared"], []]);
    await append(sink, "s", [{ token: "1", atMs: DAY_MS + 30, kind: "released", mode: "shared" }]);
    assert.equal(await state(25), [["shared", "shared"], []]);
    assert.equal(await state(15), [["shared"], []]);
    const { holds } = await ask(url, OWN, { owner: "a" });
    assert.is(holds?.[0]?.downgradedMs, START_MS + DAY_MS + 10);
    assert.equal(await state(5), [["exclusive"], []]);
  },

  async "a waiter whose outcome may be in a gap gets a warning"({ url, sink }) {
    await append(sink, "s", [{ kind: "queued", request: "r", atMs: DAY_MS }]);
    await append(sink, "s", [{ sequence: 10, kind: "rejected", atMs: 2 * DAY_MS }]);
    await append(sink, "s", [{ token: "5", request: "other", atMs: 2 * DAY_MS + 1 }]);
    const timeMs = START_MS + 3 * DAY_MS;
    const found = await ask(url, OWN, { wants: "state", fromMs: timeMs, toMs: timeMs });
    assert.equal([found.waiters?.length, codesOf(found)], [1, ["gap"]]);
  },

  async "newer events of another cluster do not vouch for a cluster that has stopped"(world) {
    await append(world.sink, "aa-0", [{ token: "1", atMs: DAY_MS }], "paxlock@aa");
    await append(world.sink, "bb-0", [{ token: "2", atMs: 3 * DAY_MS }], "paxlock@bb");
    const codes = async (days: number): Promise<unknown> => {
      const period = { fromMs: START_MS + days * DAY_MS, toMs: START_MS + days * DAY_MS };
      const question = { cluster: "paxlock@aa", wants: "state", ...period } as const;
      return codesOf(await ask(world.url, { cluster: "paxlock@bb", keys: [] }, question));
    };
    assert.equal(
      [await codes(1), await codes(2)],
      [["unverified"], ["unverified", "not-exported"]],
    );
  },

  async "newer events of another group do not vouch for a group that is down or behind"(world) {
    await append(world.sink, "id-1-a", [{ token: "1", atMs: DAY_MS }]);
    await append(world.sink, "id-10-a", [{ key: "other", token: "2", atMs: 9 * DAY_MS }]);
    /** Returns the days for which a query returns a warning. Group 10 is fully exported. */
    const doubted = async (marks: readonly StreamMark[], group = 1): Promise<number[]> => {
      const groups = new Map([
        [10, [{ stream: "id-10-a", sequence: 1 }]],
        [group, marks],
      ]);
      const queries = queriesOf(world.url, OWN, groups);
      const days = [];
      for (const day of [0.5, 2, 4, 10]) {
        const atMs = START_MS + day * DAY_MS;
        const { warnings } = await run(queries, { wants: "state", fromMs: atMs, toMs: atMs });
        if (warnings?.some(({ code }) => code === "not-exported") === true) days.push(day);
      }
      return days;
    };
    const stream = "id-1-a";
    const untilMs = START_MS + 3 * DAY_MS;
    assert.equal(await doubted([]), [2, 4, 10], "down");
    assert.equal(await doubted([{ stream, sequence: 1 }]), [], "idle");
    assert.equal(
      await doubted([
        { stream, sequence: 5 },
        { stream, sequence: 1, untilMs },
      ]),
      [4, 10],
      "cannot export",
    );
    assert.equal(
      await doubted([
        { stream, sequence: 5 },
        { stream, sequence: 4, untilMs },
      ]),
      [2, 4, 10],
      "lagging replica",
    );
    assert.equal(await doubted([{ stream: "id-2-a", sequence: 0 }], 2), [], "never used");
    assert.equal(await doubted([], 2), [0.5, 2, 4, 10], "down, and never exported");
  },

  async "pages are filled with the events that the user may read, and point to no others"(world) {
    const keys = ["secret", "job", "secret", "job", "secret", "secret", "job", "secret"];
    const events = keys.map((key, atMs): EventFields => ({ key, atMs, kind: "expired" }));
    await append(world.sink, "s", events);
    const page = async (before?: HistoryQuestion["before"]): Promise<Partial<HistoryAnswer>> =>
      ask(world.url, OWN, {
        ...{ key: undefined, wants: "events", count: 2, before },
        mayRead: (_, key) => key === "job",
      });
    const first = await page();
    const second = await page(first.events?.[0]);
    assert.equal(
      [first, second].map((one) => [one.events?.map(({ sequence }) => sequence), one.cursor]),
      [
        [[4, 7], `${START_MS + 3}-1-4`],
        [[2], null],
      ],
    );
  },

  async "long holds and queues are cut with a warning, and long searches with a cursor"(world) {
    const many = (length: number, fields: (id: string) => EventFields): EventFields[] =>
      Array.from({ length }, (_, index) => ({ atMs: DAY_MS, ...fields(String(index + 1)) }));
    await append(world.sink, "s", [
      ...many(1_001, (token) => ({ token, mode: "shared" })),
      ...many(1_001, (request) => ({ request, kind: "queued" })),
      ...many(3_001, () => ({ key: "secret", kind: "rejected" })),
    ]);
    const timeMs = START_MS + DAY_MS;
    const state = await ask(world.url, OWN, { wants: "state", fromMs: timeMs, toMs: timeMs });
    assert.equal(codesOf(state), ["holds-truncated", "waiters-truncated"]);
    const search = { key: undefined, owner: "a", wants: "events", mayRead: () => false } as const;
    const { events, cursor } = await ask(world.url, OWN, search);
    assert.equal([events, typeof cursor], [[], "string"]);
  },

  async "the locks of the Redlock ports are found in database 0"({ url, sink }) {
    await append(sink, "s", [{ token: "1", db: REDLOCK_LOCKS_DATABASE }]);
    const counts = async (db: number): Promise<unknown> => {
      const { events, holds } = await ask(url, OWN, { db });
      return [events?.length, holds?.length];
    };
    assert.equal([await counts(0), await counts(1)].join(" "), "1,1 0,0");
  },

  async "a node runs 32 queries at a time, and four for one tenant"({ url }) {
    const queries = queriesOf(url, OWN);
    const rejected = async (askers: readonly string[]): Promise<number[]> => {
      const results = await Promise.all(askers.map(async (askedBy) => run(queries, { askedBy })));
      return results.flatMap((result, index) =>
        JSON.stringify(result).includes("busy") ? [index] : [],
      );
    };
    const askers = [...Array<string>(5).fill("shop"), "bank", ...Array<string>(28).fill("")];
    assert.equal(await rejected(askers), [4, 33]);
    assert.equal(await rejected(["shop"]), []);
  },

  async "a day is dropped when no cluster keeps it"({ sink, reader, holdsAt }) {
    const days = [-10, -4, 0].flatMap((day, index): EventFields[] => [
      { token: String(index), atMs: day * DAY_MS },
      { token: String(index), atMs: day * DAY_MS, kind: "released" },
    ]);
    await append(sink, "s", days);
    const kept = async (): Promise<number> =>
      (await reader.events({ ...ALWAYS, key: "job" })).length;
    await sink.expire("c2", null);
    await sink.expire("c1", DAY_MS);
    assert.is(await kept(), 6);
    await sink.expire("c2", 7 * DAY_MS);
    assert.is(await kept(), 4);
    assert.equal([await holdsAt(-10 * DAY_MS), await holdsAt(-4 * DAY_MS)], [[], ["1 released"]]);
  },

  async "a newer schema is neither written nor read"({ postgres, url, sink, reader }) {
    await append(sink, "s", [{}]);
    await postgres.query("INSERT INTO paxlock.migrations (version) VALUES (99)", url);
    assert.match(
      String(await sink.store(batchOf("s", 1, [{}])).catch(String)),
      "schema version 99",
    );
    assert.match(String(await reader.gaps(ALWAYS).catch(String)), "schema version 99");
    assert.equal(await postgres.query("SELECT sequence FROM paxlock.streams", url), [
      { sequence: "1" },
    ]);
  },

  async "a wrong password is reported but not shown"({ postgres, url }) {
    const rules = join(postgres.directory, "data", "pg_hba.conf");
    writeFileSync(rules, `local all guest scram-sha-256\n${readFileSync(rules, "utf8")}`);
    await postgres.query("CREATE ROLE guest LOGIN PASSWORD 'right'");
    await postgres.crash();
    await postgres.start();
    const sink = new PostgresSink(url.replace("reader@", "guest:s3cret@"));
    const message = String(await cursorOf(sink, "s").catch(String));
    await sink.close();
    assert.match(message, "password authentication failed");
    assert.not.match(message, "s3cret");
  },

  async "exports resume after the database crashes"({ postgres, sink }) {
    await append(sink, "s", [{}]);
    await postgres.crash();
    assert.type(await append(sink, "s", [{}]).catch(String), "string");
    await postgres.start();
    assert.is(await append(sink, "s", [{}]), 2);
  },
};

async function runCase(postgres: Postgres, body: (world: World) => Promise<void>): Promise<void> {
  const url = await postgres.createDatabase();
  const [sink, rival, reader] = [
    new PostgresSink(url),
    new PostgresSink(url),
    new HistoryReader(url),
  ];
  const holdsAt = async (atMs: number, key = "job"): Promise<string[]> => {
    const period = { fromMs: START_MS + atMs, toMs: START_MS + atMs };
    const holds = await reader.holds({ ...ALWAYS, ...period, tenant: "", key });
    return holds.map(({ token, status }) => `${token} ${status}`);
  };
  try {
    await body({ postgres, url, sink, rival, reader, holdsAt });
  } finally {
    await Promise.all([sink.close(), rival.close(), reader.close()]);
  }
}

suite(
  "history/postgres",
  (test) => {
    test("released migrations never change", () => {
      const digests = MIGRATIONS.map((sql) => createHash("sha1").update(sql).digest("hex"));
      assert.equal(digests, ["8fe81d0c4ec8fdff0eae3d33a5c016109a3a5383"]);
    });

    // The cases share a server, because creating one takes a second.
    test("the sink stores each event once, and the reader finds it", async () => {
      await withPostgres(async (postgres) => {
        const failures: string[] = [];
        for (const [title, body] of Object.entries(CASES)) {
          await runCase(postgres, body).catch((error: unknown) => {
            failures.push(
              `${title}: ${String(error)} ${(error as { details?: string }).details ?? ""}`,
            );
          });
        }
        assert.is(failures.join("\n"), "");
      });
    });
  },
  { needs: "initdb", timeoutMs: 180_000 },
);
