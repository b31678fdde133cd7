/**
 * Watches the contended locks of the groups that this node leads. The holder may be a client of any node, and any node
 * may have counted the earlier holds of its pattern. So this node asks them all about a hold that keeps others waiting.
 */
import { describeClient, IMPORT_CLIENT_NAME } from "../../base/identity/client-identity.ts";
import type { Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { LockCollector } from "../../statistics/collector.ts";
import type { ConnectionState, LockReport } from "../../statistics/contended-lock.ts";
import { ContendedLock } from "../../statistics/contended-lock.ts";
import type { LockName, LockSource } from "../../statistics/contended-locks.ts";
import { isRare } from "../../statistics/lock-warning.ts";
import type { TallyData } from "../../statistics/tally.ts";
import { Tally } from "../../statistics/tally.ts";
import type { AskNode } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { all, run } from "../task.ts";

/** Its arguments are a node and a list of {@link Question}s as JSON. */
export const NODE_HOLD_FACTS = "paxos.node-hold-facts";

/** Its arguments are the leader, a database and a key. */
export const NODE_LOCK_REPORT = "paxos.node-lock-report";

/** The time for which a hold blocks others before the first question, and the time between questions. */
const ASK_MS: Millis = 5_000;
const QUESTIONS_MAX = 100;
const REPLY_MS: Millis = 1_000;

interface Question extends LockName {
  readonly address: string;
}

interface Facts {
  readonly hour: TallyData | null;
  /** Left out unless the pattern is rarely used, and by release 0.15. */
  readonly total?: TallyData | undefined;
  readonly connection: ConnectionState;
}

export class LockWatch {
  /** Set once the node serves clients. */
  connectionOf: (address: string) => ConnectionState = () => null;
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  readonly #collector: LockCollector | null;
  readonly #source: LockSource;
  #nextQuestionsMs = 0;

  constructor(context: NodeContext, ask: AskNode, collector: LockCollector | null) {
    this.#context = context;
    this.#ask = ask;
    this.#collector = collector;
    const led = () => context.hosted.filter(({ leads }) => leads);
    this.#source = {
      summary: (name) => {
        const group = context.routes.groupOf(name.db, name.key);
        return (
          context.hosted.find(({ id, leads }) => leads && id === group)?.lockSummary(name) ?? null
        );
      },
      queued: () => led().flatMap((group) => group.someQueuedLocks()),
    };
  }

  /** Call this about once per second. */
  tick(): void {
    const nowMs = this.#context.clock.monotonicMs();
    const collector = this.#collector;
    collector?.advanceTo(nowMs);
    collector?.review(this.#source);
    if (collector === null || nowMs < this.#nextQuestionsMs) return;
    const blocking = collector.contended
      .all()
      .filter(({ holder, blockedMs }) => holder !== null && blockedMs >= ASK_MS)
      .sort((one, other) => one.askedAtMs - other.askedAtMs);
    if (blocking.length === 0) return;
    this.#nextQuestionsMs = nowMs + ASK_MS;
    run(this.#askAbout(blocking.slice(0, QUESTIONS_MAX)));
  }

  /** Returns this node's answers to a list of questions. */
  facts(questions: string): Reply {
    const answer = ({ db, key, address }: Question): Facts => {
      const row = this.#collector?.rowOf(db, key);
      const hour = row?.hour() ?? null;
      const total = hour !== null && isRare(hour) ? row?.total() : undefined;
      return { hour, total, connection: this.connectionOf(address) };
    };
    return JSON.stringify((JSON.parse(questions) as Question[]).map(answer));
  }

  /** Returns the report of a lock as JSON, contended or not, or nil unless this node leads its group. */
  *report({ db, key }: LockName): Task<Reply> {
    const summary = this.#source.summary({ db, key });
    if (summary === null || this.#collector === null) return null;
    const nowMs = this.#context.clock.monotonicMs();
    const lock = this.#collector.contended.find(db, key) ?? new ContendedLock(db, key, null, nowMs);
    lock.observe(summary, nowMs);
    if (lock.holder !== null) yield* this.#askAbout([lock]);
    return JSON.stringify(lock.report());
  }

  /** Gets a lock's report from its leader. */
  *fetch({ db, key }: LockName): Task<LockReport | null> {
    const { routes, scheduler } = this.#context;
    const group = routes.groupOf(db, key);
    const leader = routes.knows(group) ? this.#context.group(group).summary.leader : 0;
    if (leader === 0) return null;
    const [reply] = yield* all([this.#ask([NODE_LOCK_REPORT, String(leader), String(db), key])], {
      scheduler,
      ms: 2 * REPLY_MS,
    });
    return typeof reply === "string" ? (JSON.parse(reply) as LockReport) : null;
  }

  *#askAbout(locks: readonly ContendedLock[]): Task {
    const { self, members, scheduler, clock } = this.#context;
    const holders = locks.map(({ holder }) => holder);
    const asked = locks.map(({ db, key, holder }): Question => {
      const { address, name } = describeClient(holder?.client ?? "");
      return { db, key, address: name === IMPORT_CLIENT_NAME ? "" : address };
    });
    const questions = JSON.stringify(asked);
    const peers = members.filter(({ id }) => id !== self);
    const askedAtMs = clock.monotonicMs();
    const own = this.facts(questions);
    const replies = yield* all(
      peers.map(({ id }) => this.#ask([NODE_HOLD_FACTS, String(id), questions])),
      { scheduler, ms: REPLY_MS },
    );
    const answers = [own, ...replies].flatMap((reply) =>
      typeof reply === "string" ? [JSON.parse(reply) as Facts[]] : [],
    );
    for (const [index, lock] of locks.entries()) {
      const facts = answers.flatMap((answer) => answer[index] ?? []);
      const history = { hour: new Tally(), total: new Tally() };
      for (const { hour, total } of facts) {
        if (hour === null) continue;
        history.hour.add(hour);
        history.total.add(total ?? hour);
      }
      const isComplete = facts.length > peers.length && asked[index]?.address !== "";
      const connection = combined(facts) ?? (isComplete ? "forgotten" : null);
      lock.askedAtMs = askedAtMs;
      lock.learn(holders[index]?.token ?? "", history, connection, askedAtMs);
    }
  }
}

/** An agent may have switched the connection to another node, so it is closed only if no node has it open. */
function combined(facts: readonly Facts[]): ConnectionState {
  const states = facts.map(({ connection }) => connection);
  if (states.includes("open")) return "open";
  const closedAgoMs = states.filter((state) => typeof state === "number");
  return closedAgoMs.length === 0 ? null : Math.min(...closedAgoMs);
}
