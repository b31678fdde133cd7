/**
 * Sends every kind of lock request at once, each for its own keys, and ends their waits in one way.
 *
 * [L20] After nil or a temporary error, the owner's holds, modes and bindings must be what they were before.
 */
import type { ClientReply } from "../../../src/resp/reply-parser.ts";
import { isErrorReply } from "../../../src/resp/reply-parser.ts";
import type { Result } from "../agents/connection.ts";
import { Violation } from "../checkers/checker.ts";
import { NotAlive } from "../simulation.ts";
import type { Fault } from "./faults.ts";
import { Stage, TAG } from "./stage.ts";

export const INTERRUPTIONS = ["nothing", "CLIENT UNBLOCK", "a graceful stop"] as const;

export interface Ending {
  readonly path: "directly" | "through an agent";
  readonly fault: Fault;
  readonly faultMs: number;
  /** Reaches the follower shortly after the fault has begun. */
  readonly interruption: (typeof INTERRUPTIONS)[number];
  readonly groups: number;
}

const LONG_MS = 600_000;
const WAIT_MS = 3_000;

/** The short lease ends during all but the shortest faults. */
const LEASES = [LONG_MS, 1_000];

const REQUESTS = [
  "ACQUIRE $a",
  "ACQUIRE $a|SHARED",
  "ACQUIRE $a|REENTRANT",
  "ACQUIRE $a|BIND",
  "ACQUIREALL 2 $a $b",
  "ACQUIREALL 2 $a $b|REENTRANT",
];

/** How the owner has acquired the first key before, on another connection. */
const EARLIER = [null, `${LONG_MS}`, `${LONG_MS} SHARED`, "0 BIND"];

/** In milliseconds from the start of the fault. At -1, a command reaches the leader, but its reply is not sent yet. */
const MOMENTS: readonly { readonly sentAt: number; readonly rival?: { releasesAt?: number } }[] = [
  { sentAt: -1 },
  { sentAt: 20 },
  { sentAt: -1, rival: { releasesAt: 100 } },
  { sentAt: -200, rival: { releasesAt: 20 } },
  { sentAt: -200, rival: {} },
];

const INTERRUPTED_AT = 50;

interface Case {
  readonly title: string;
  readonly keys: readonly string[];
  readonly command: string;
  readonly earlier: string | null;
  /** The key that a rival holds, if any, and its mode. */
  readonly rival: { readonly key: string; readonly mode: string; releasesAt?: number } | null;
  readonly sentAt: number;
}

const CASES: readonly Case[] = REQUESTS.flatMap((request) =>
  EARLIER.flatMap((earlier) =>
    LEASES.flatMap((ttlMs) => MOMENTS.map((moment) => ({ request, earlier, ttlMs, ...moment }))),
  ),
).flatMap(({ request, earlier, ttlMs, sentAt, rival }, index) => {
  const [a, b] = [`${TAG}${index}a`, `${TAG}${index}b`];
  const [start = "", option = ""] = request.replace("$a", a).replace("$b", b).split("|");
  const isAll = request.includes("$b");
  const isShared = earlier?.endsWith("SHARED") === true;
  // No rival can hold the only key of an exclusive holder.
  if (rival !== undefined && !isAll && earlier !== null && !isShared) return [];
  const command = `LOCK.${start} owner${index} ${ttlMs} WAIT ${WAIT_MS} ${option}`.trim();
  const blocked = { key: isAll ? b : a, mode: isShared && !isAll ? "SHARED" : "EXCLUSIVE" };
  const title = `${command} at ${sentAt} ms, earlier hold ${earlier}, rival ${JSON.stringify(rival)}`;
  const keys = isAll ? [a, b] : [a];
  return { title, keys, command, earlier, sentAt, rival: rival ? { ...blocked, ...rival } : null };
});

export const CASE_COUNT = CASES.length;

/** Returns the first word of each reply, or `grant`, `nil` or `closed`. Throws if a reply is not true. */
export function runEnding({ path, fault, faultMs, interruption, groups }: Ending): string[] {
  const stage = new Stage(groups);
  const { fleet } = stage;
  const follower = stage.node("follower");
  const observer = stage.startAgent("third node");
  const callAll = (
    commands: readonly string[],
    isValid: (reply: Result) => boolean,
  ): readonly Result[] => {
    const replies = fleet.call(observer.connect(), ...commands);
    const failed = commands.findIndex((_, index) => !isValid(replies[index]));
    if (failed >= 0) throw new NotAlive(`${commands[failed]} gets ${kindOf(replies[failed])}`);
    return replies;
  };
  const ownerOf = ({ command }: Case): string => /owner\d+/.exec(command)?.[0] ?? "";
  const holds = (): string[] => {
    const commands = CASES.flatMap(({ keys }) => keys.map((key) => `LOCK.INFO ${key}`));
    const infos = callAll(commands, (reply) => reply === null || Array.isArray(reply));
    let next = 0;
    return CASES.map((one) => one.keys.map(() => holdOf(infos[next++], ownerOf(one))).join("; "));
  };

  callAll(
    CASES.flatMap((one) => [
      ...(one.earlier ? [`LOCK.ACQUIRE ${one.keys[0]} ${ownerOf(one)} ${one.earlier}`] : []),
      ...(one.rival ? [`LOCK.ACQUIRE ${one.rival.key} rival ${LONG_MS} ${one.rival.mode}`] : []),
    ]),
    Array.isArray,
  );
  const before = holds();

  const agent = path === "directly" ? null : stage.startAgent("follower");
  const replies = new Map<Case, Result>();
  const at = (ms: number, task: () => void): void => void fleet.events.in((300 + ms) * 1000, task);
  for (const one of CASES) {
    const connection = agent?.connect() ?? fleet.connect(follower.id);
    connection.send([["PING"]], () => undefined);
    at(one.sentAt, () =>
      connection.send([one.command.split(" ")], ([reply]) => replies.set(one, reply)),
    );
  }
  for (const ms of new Set(CASES.flatMap(({ rival }) => rival?.releasesAt ?? []))) {
    const keys = CASES.flatMap(({ rival }) => (rival?.releasesAt === ms ? [rival.key] : []));
    const releases = keys.map((key) => ["LOCK.RELEASE", key, "rival"]);
    at(ms, () => observer.connect().send(releases, () => undefined));
  }
  at(0, () => {
    const end = fault.begin(stage);
    if (end !== null) fleet.events.in(faultMs * 1000, end);
  });
  at(INTERRUPTED_AT, () => {
    if (interruption === "a graceful stop")
      fleet.frontEnd(follower.id).stopGracefully({ isPatient: true });
    if (interruption !== "CLIENT UNBLOCK") return;
    follower.process?.post(0, () => {
      for (const wait of [...(follower.core?.locks.blocked.waits.values() ?? [])])
        wait.interrupt(null);
    });
  });

  fleet.pass(300 + faultMs);
  for (let ms = 0; replies.size < CASES.length; ms += 100) {
    if (ms > 20_000) throw new NotAlive(`${CASES.length - replies.size} requests have no reply`);
    fleet.pass(100);
  }
  // A request that is still on its way would take effect now.
  fleet.pass(1_500);
  const after = holds();
  return CASES.map((one, index) => {
    const kind = kindOf(replies.get(one));
    if (/^(nil|TRYAGAIN|CLUSTERDOWN)$/.test(kind) && after[index] !== before[index]) {
      const change = `${before[index]} became ${after[index]}`;
      throw new Violation(
        "nil and TRYAGAIN leave the owner's holds unchanged [L20]",
        `${one.title}: ${JSON.stringify(replies.get(one))}, but ${change}`,
      );
    }
    return kind;
  });
}

function kindOf(reply: Result): string {
  if (reply === undefined) return "closed";
  if (reply === null) return "nil";
  return isErrorReply(reply) ? (reply.text.split(" ")[0] ?? "") : "grant";
}

/** Describes the owner's hold in a reply to LOCK.INFO. */
function holdOf(info: Result, owner: string): string {
  if (info === null) return "no hold";
  const lock = fieldsOf(info);
  const holders = (lock.get("holders") as readonly ClientReply[]).map(fieldsOf);
  const hold = holders.find((one) => one.get("owner") === owner);
  if (hold === undefined) return "no hold";
  const [token, holds, session] = ["token", "holds", "session"].map((name) => hold.get(name));
  const isEndless = hold.get("remaining-ms") === -1;
  return JSON.stringify({ mode: lock.get("mode"), token, holds, session, isEndless });
}

function fieldsOf(reply: Result): Map<ClientReply | undefined, ClientReply | undefined> {
  const items = reply as readonly ClientReply[];
  return new Map(items.flatMap((name, at) => (at % 2 === 0 ? [[name, items[at + 1]]] : [])));
}
