/**
 * Holders that pipeline one command in front of their release, each with a rival that waits for the lock and then writes.
 * All kinds of commands and releases run at once, on connections of their own.
 */
import { assert } from "../../../src/base/assert.ts";
import type { AppConnection, Command, Result } from "../agents/connection.ts";
import { isFailure } from "../agents/ledger.ts";
import { Violation } from "../checkers/checker.ts";
import { RELEASE_ORDER } from "../checkers/release-order.ts";
import { CALL } from "../script-engine.ts";
import type { Program, Stage } from "./stage.ts";

const UNLOCK =
  'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';

/** The test lets a node refuse the first copy of a command with this argument. */
export const REFUSED = "refused";

/** The simulator ignores the comment, and the router ranks the script by it. */
const CHECKED_DELETION = `${CALL} -- redis.call("get") redis.call("del")`;

/** In the order of "Pipelines" in guarantees.md. */
const TYPES = ["plain", "own script", "deletion", "checked deletion", "release"] as const;

interface Kind {
  readonly name: string;
  readonly type: (typeof TYPES)[number];
  readonly commands: (key: string, value: string) => readonly Command[];
}

interface Earlier extends Kind {
  readonly effect: "read" | "write";
  /** True if the rival deletes the key instead of writing it. */
  readonly isDeleted?: true;
}

const inTransaction = (command: Command): Command[] => [["MULTI"], command, ["EXEC"]];

function read(name: string, commands: Kind["commands"], type: Kind["type"] = "plain"): Earlier {
  return { name, commands, type, effect: "read" };
}

const EARLIER: readonly Earlier[] = [
  read("GET", (key) => [["GET", key]]),
  { ...read("GET of a key that the rival deletes", (key) => [["GET", key]]), isDeleted: true },
  read("MGET", (key) => [["MGET", key, `${key}:other`]]),
  read("a reading script", (key) => [["EVAL_RO", CALL, "1", key, "get", key]]),
  read("an undeclared read", (key) => [["EVAL_RO", CALL, "1", `${key}:other`, "get", key]]),
  read("a reading transaction", (key) => inTransaction(["GET", key])),
  { name: "SET", type: "plain", effect: "write", commands: (key, value) => [["SET", key, value]] },
  {
    ...{ name: "a writing script", type: "own script", effect: "write" },
    commands: (key, value) => [["EVAL", CALL, "1", key, "set", key, value]],
  },
  { name: "a DEL of data", type: "deletion", effect: "write", commands: (key) => [["DEL", key]] },
];

const RELEASES: readonly Kind[] = [
  { name: "LOCK.RELEASE", type: "release", commands: (key, me) => [["LOCK.RELEASE", key, me]] },
  { name: "DELEX", type: "release", commands: (key, me) => [["DELEX", key, "IFEQ", me]] },
  { name: "a library", type: "release", commands: (key, me) => [["EVAL", UNLOCK, "1", key, me]] },
  { name: "a transaction", type: "release", commands: (key) => inTransaction(["DEL", key]) },
  { name: "DEL", type: "deletion", commands: (key) => [["DEL", key]] },
  {
    ...{ name: "an own script", type: "own script" },
    commands: (key) => [["EVAL", CALL, "1", key, "del", key]],
  },
  {
    ...{ name: "an unlisted library", type: "checked deletion" },
    commands: (key) => [["EVAL", CHECKED_DELETION, "1", key, "del", key]],
  },
];

export interface Setting {
  /** Connects a holder. */
  readonly connect: () => AppConnection;
  /** Connects a rival, which must survive the fault. */
  readonly connectRival: () => AppConnection;
  /** The hash tags of the locks and of their data. */
  readonly tags: { readonly lock: string; readonly data: string };
  readonly hasSeveralGroups: boolean;
  readonly refusesWrites: boolean;
}

interface Pair {
  readonly earlier: Earlier;
  readonly release: Kind;
  readonly lock: string;
  readonly data: string;
  /** Without a rival, the holder stands for unrelated callers on a shared connection. */
  readonly hasRival: boolean;
  replies: readonly Result[] | null;
  hasRivalWritten: boolean;
}

export class PipelinedReleases {
  readonly #stage: Stage;
  readonly #setting: Setting;
  readonly #pairs: Pair[] = [];
  readonly #ready: (() => void)[] = [];

  constructor(stage: Stage, setting: Setting) {
    this.#stage = stage;
    this.#setting = setting;
    for (const earlier of EARLIER) {
      for (const release of RELEASES) {
        // Allowed by guarantees.md: "a release waits only for the commands in the rows above its own"
        const isOrdered = TYPES.indexOf(earlier.type) < TYPES.indexOf(release.type);
        if (setting.hasSeveralGroups && !isOrdered) continue;
        this.#add(earlier, release, true);
        if (earlier.name === "GET" || earlier.name === "SET") this.#add(earlier, release, false);
      }
    }
    this.#passUntil(() => this.#ready.length === this.#pairs.length, "all holders are ready");
    // The rivals queue up, and the data gets older than the releases.
    stage.fleet.pass(50);
  }

  send(): void {
    for (const resume of this.#ready) resume();
  }

  /** Waits for the replies, and checks them. Returns the number of earlier commands that have failed. */
  judge(): number {
    const [pairs, { fleet }] = [this.#pairs, this.#stage];
    this.#passUntil(() => pairs.every(({ replies }) => replies !== null), "all holders finish");
    fleet.pass(500);
    const reads = pairs.map(({ data }) => `GET ${data}`);
    const values = fleet.call(this.#setting.connectRival(), ...reads);
    assert(values.length === pairs.length && !values.some(isFailure), "the data can be read");
    return pairs.filter((pair, at) => this.#hasFailed(pair, values[at])).length;
  }

  #hasFailed(pair: Pair, value: Result): boolean {
    const { earlier, release, replies, data } = pair;
    const reply = replies?.[earlier.commands(data, "").length - 1];
    const what = `${earlier.name} in front of ${release.name} got ${JSON.stringify(replies)}`;
    if (isFailure(reply)) {
      const isOrderKept = JSON.stringify(reply ?? "").includes("may have released");
      const wasRefused = this.#setting.refusesWrites && earlier.effect === "write";
      if (isOrderKept && !pair.hasRival && !wasRefused)
        throw new Violation("a failover spares unrelated callers", what);
      return true;
    }
    const hasEscaped =
      earlier.effect === "read"
        ? [reply].flat()[0] !== "first"
        : pair.hasRivalWritten && value !== "second";
    if (hasEscaped)
      throw new Violation(RELEASE_ORDER, `${what}, and the key is ${JSON.stringify(value)}`);
    return false;
  }

  #add(earlier: Earlier, release: Kind, hasRival: boolean): void {
    const [{ tags }, { length }] = [this.#setting, this.#pairs];
    const [lock, data] = [`${tags.lock}lock${length}`, `${tags.data}data${length}`];
    const pair = { earlier, release, lock, data, hasRival, replies: null, hasRivalWritten: false };
    this.#pairs.push(pair);
    this.#stage.start(this.#holder(pair));
  }

  *#holder(pair: Pair): Program {
    const { earlier, release, lock, data } = pair;
    const { connect, refusesWrites } = this.#setting;
    const connection = connect();
    yield* this.#stage.call(connection, `LOCK.ACQUIRE ${lock} first 600000`);
    yield* this.#stage.call(connection, `SET ${data} first`);
    if (pair.hasRival) this.#stage.start(this.#rival(pair));
    yield (resume) => void this.#ready.push(resume);
    const value = refusesWrites ? REFUSED : "late";
    const commands = [...earlier.commands(data, value), ...release.commands(lock, "first")];
    connection.send(commands, (replies) => (pair.replies = replies));
  }

  *#rival(pair: Pair): Program {
    const [{ lock, data, earlier }, stage] = [pair, this.#stage];
    const connection = this.#setting.connectRival();
    const grant = yield* stage.call(connection, `LOCK.ACQUIRE ${lock} second 600000 WAIT 60000`);
    if (!Array.isArray(grant)) return;
    const write = earlier.isDeleted === true ? `DEL ${data}` : `SET ${data} second`;
    pair.hasRivalWritten = !isFailure(yield* stage.call(connection, write));
  }

  #passUntil(isDone: () => boolean, what: string): void {
    for (let ms = 0; !isDone(); ms += 20) {
      assert(ms < 30_000, what);
      this.#stage.fleet.pass(20);
    }
  }
}
