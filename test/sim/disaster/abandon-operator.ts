/**
 * An operator who abandons lost groups and makes mistakes: holds (write freezes) that are too short, wrong groups and
 * tokens, a wrong clock, and repeated or interrupted commands.
 *
 * No cluster can detect every short hold, so the operator stops the clients from the first short hold until a correct
 * one is confirmed. A healthy group whose majority is cut off looks lost, so it is named only in runs without faults.
 */
import { floorToken, leadMs } from "../../../src/backup/counter-floor.ts";
import type { GroupId } from "../../../src/base/ids.ts";
import { keySlot } from "../../../src/base/slots/key-slots.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { abandonedRecord } from "../../../src/machine/abandon/records.ts";
import { FLOOR_MAX } from "../../../src/machine/restore/fields.ts";
import { ownGroups } from "../../../src/machine/split/sides.ts";
import { Violation } from "../checkers/checker.ts";
import type { RestoredLocks } from "../checkers/restored-locks.ts";
import { WALL_START_MS } from "../sim-node.ts";
import { LEASE_MS_MAX, DISASTER_KEYS } from "./lease-clients.ts";
import type { SimCluster } from "./sim-cluster.ts";

const SHORT_HOLD_MS = 1;

/** A write freeze duration that only dry runs use. */
const DRY_HOLD_MS = 77_777;

const DAY_MS = 86_400_000;

const INTERRUPTIONS_MAX = 2;

/** The simulated operator's information about a lost group. */
interface Case {
  isEmpty: boolean;
  /** The lowest TOKENSABOVE that the cluster accepts, or null while it has not asked for one. */
  token: bigint | null;
  forcesTokens: boolean;
  /** True if commands add FORCEHOLD, because a node's clock said that it is too late to extend the write freeze. */
  forcesFreeze: boolean;
  shortHoldsLeft: number;
  /** The forced commands that have not been rejected. */
  forced: number;
  /** True from the first request for too short a write freeze until a long enough one is confirmed. */
  isShort: boolean;
  /** The time of the first command that lengthens the write freeze. */
  lengthenedMs: number | null;
}

export class AbandonOperator {
  stoppedUntilMs = 0;
  /** The last error that a correct command has received. */
  error = "";
  readonly #cluster: SimCluster;
  readonly #random: Prng;
  readonly #locks: RestoredLocks;
  readonly #cases = new Map<GroupId, Case>();
  #interruptions = 0;

  constructor(cluster: SimCluster, random: Prng, locks: RestoredLocks) {
    this.#cluster = cluster;
    this.#random = random;
    this.#locks = locks;
  }

  get #hasFaults(): boolean {
    return this.#cluster.swarm.faults.length > 0;
  }

  start(): void {
    const { living, tally } = this.#cluster;
    if (!this.#random.chance(1, 3)) return;
    tally.add("abandonments with a wrong clock");
    // One of the first three nodes leads group 0.
    this.#random.pick(living.slice(0, 3)).clock.jump(this.#random.pick([DAY_MS, -DAY_MS]));
  }

  isDone(group: GroupId): boolean {
    const record = abandonedRecord(this.#cluster.map, group);
    return record?.stage === "done" && !this.#caseOf(group).isShort;
  }

  /** Call this repeatedly until {@link isDone}. */
  abandon(group: GroupId): void {
    const { map, living, events } = this.#cluster;
    const known = this.#caseOf(group);
    const record = abandonedRecord(map, group);
    if (record === undefined && known.shortHoldsLeft > 0) return this.#tryShortHold(group);
    const hasSource = record?.survivor === 0 || living.some(({ id }) => id === record?.survivor);
    if (hasSource && !known.isShort && this.#random.chance(2, 3)) return;
    if (record !== undefined && record.holdMs < LEASE_MS_MAX) known.lengthenedMs ??= events.nowMs;
    const forced = known.forcesFreeze ? ["FORCEHOLD"] : [];
    this.#send(group, [...this.#terms(group, LEASE_MS_MAX), ...forced], (reply) => {
      if (isError(reply)) this.error = reply.text;
      else if (known.isShort) this.#resumeClients(group);
    });
  }

  /** Sends a command that must change nothing. */
  makeMistake(lost: ReadonlySet<GroupId>): void {
    const { map, tally } = this.#cluster;
    const random = this.#random;
    const group = random.pick([...lost]);
    const hold = ["HOLD", String(LEASE_MS_MAX)];
    const mistake = random.pick(["dry run", "group", "token"]);
    if (mistake === "dry run") {
      this.#send(group, [...this.#terms(group, DRY_HOLD_MS), "DRYRUN"], (reply) => {
        if (!isError(reply)) tally.add("abandon dry runs");
      });
    } else if (mistake === "group") {
      const healthy = this.#hasFaults ? [] : ownGroups(map).filter((id) => !lost.has(id));
      this.#send(random.pick([0, 200, ...healthy, ...healthy]), [...hold, "EMPTY"], (reply) => {
        if (isError(reply)) tally.add("wrong groups refused");
      });
    } else {
      this.#send(group, [...hold, "TOKENSABOVE", floorToken(FLOOR_MAX)], (reply) => {
        if (isError(reply) && reply.text.includes("FORCETOKENS")) tally.add("wrong tokens refused");
      });
    }
  }

  checkRecords(lost: ReadonlySet<GroupId>): void {
    const { map, events } = this.#cluster;
    for (const { group, holdMs, floor } of map.abandoned ?? []) {
      if (!lost.has(group)) {
        throw new Violation("only a lost group is abandoned", `group ${group} has a majority`);
      }
      if (holdMs === DRY_HOLD_MS) {
        throw new Violation(
          "a dry run changes nothing",
          `group ${group} has the write freeze of a dry run`,
        );
      }
      // Faults may set most clocks wrong, but not by years.
      // Allowed by guarantees.md: "an abandon cannot detect one on which most of them agree"
      const toleranceMs = this.#hasFaults ? 100 * DAY_MS : 300_000;
      const aheadMs = leadMs(floor, WALL_START_MS + events.nowMs);
      if (aheadMs > toleranceMs) {
        const what = `the floor of group ${group} is ${aheadMs} ms ahead of the true time`;
        throw new Violation("a later restore starts above an abandonment [R2]", what);
      }
    }
  }

  #caseOf(group: GroupId): Case {
    const known = this.#cases.get(group) ?? {
      ...{ isEmpty: this.#random.chance(1, 6), token: null, forcesTokens: false, forced: 0 },
      ...{ shortHoldsLeft: this.#random.pick([0, 0, 1, 3]), isShort: false, lengthenedMs: null },
      forcesFreeze: false,
    };
    this.#cases.set(group, known);
    return known;
  }

  #terms(group: GroupId, holdMs: number): string[] {
    const { isEmpty, token, forcesTokens } = this.#caseOf(group);
    const { highestToken } = this.#locks;
    const words = ["HOLD", String(holdMs)];
    if (isEmpty) words.push("EMPTY");
    // Later tokens are those of live groups, and cannot raise the floor of loaded slots.
    if (token !== null && abandonedRecord(this.#cluster.map, group) === undefined) {
      words.push("TOKENSABOVE", String(token > highestToken ? token : highestToken));
    }
    if (forcesTokens) words.push("FORCETOKENS");
    return words;
  }

  #tryShortHold(group: GroupId): void {
    const known = this.#caseOf(group);
    const isForced = this.#random.chance(1, 2);
    const witnesses = this.#cluster.living.filter(
      ({ core }) =>
        (core?.replica.find(group)?.machine.inspect.longestLease() ?? 0) > SHORT_HOLD_MS,
    );
    known.isShort = true;
    if (isForced) known.forced += 1;
    this.stoppedUntilMs = Infinity;
    const words = [...this.#terms(group, SHORT_HOLD_MS), ...(isForced ? ["FORCEHOLD"] : [])];
    this.#send(group, words, (reply) => {
      if (isError(reply)) {
        if (isForced && reply.text.startsWith("ERR ")) known.forced -= 1;
        if (!reply.text.includes("the write freeze is too short")) return;
        this.#cluster.tally.add("short holds refused");
        known.shortHoldsLeft -= 1;
        return;
      }
      const isKnown = !this.#hasFaults && witnesses.some(({ retired }) => !retired);
      const holdMs = abandonedRecord(this.#cluster.map, group)?.holdMs;
      if (isKnown && holdMs === SHORT_HOLD_MS && known.forced === 0) {
        const what = `a survivor of group ${group} shows a longer lease`;
        throw new Violation("a write freeze that is known to be too short is refused", what);
      }
    });
  }

  #resumeClients(group: GroupId): void {
    const { events, tally } = this.#cluster;
    const known = this.#caseOf(group);
    const confirmedMs = events.nowMs;
    known.isShort = false;
    known.shortHoldsLeft = 0;
    if ([...this.#cases.values()].every(({ isShort }) => !isShort))
      this.stoppedUntilMs = confirmedMs;
    if (known.lengthenedMs === null) return;
    tally.add("holds of abandoned groups lengthened");
    const { slots } = this.#cluster.newestOf(group);
    const keys = DISASTER_KEYS.filter((key) => slots.has(keySlot(0, key)));
    // The margin covers the drift of the clocks.
    const leftMs = Math.floor(known.lengthenedMs + 0.9 * LEASE_MS_MAX - confirmedMs);
    events.in(Math.max(0, leftMs) * 1000, () => {
      const key = keys.find((one) => this.#locks.wasGranted(one, confirmedMs));
      if (key !== undefined)
        throw new Violation(
          "a longer write freeze takes effect [A5]",
          `${key} was granted during it`,
        );
    });
  }

  /** Follows the advice of an error, and sometimes crashes the node while it works on the command. */
  #send(group: GroupId, words: readonly string[], done: (reply: Reply) => void): void {
    const { living, events, tally } = this.#cluster;
    const node = this.#random.pick(living);
    node.admin(["PAXOS.ABANDON", String(group), ...words], {
      resolve: (reply) => {
        const known = this.#cases.get(group);
        const isMistyped = words.includes(floorToken(FLOOR_MAX));
        if (known !== undefined && isError(reply) && !isMistyped) learn(known, reply.text);
        done(reply);
      },
    });
    if (
      !this.#hasFaults ||
      this.#interruptions === INTERRUPTIONS_MAX ||
      !this.#random.chance(1, 10)
    )
      return;
    this.#interruptions += 1;
    const leader = living.find(({ core }) => core?.group(0).hosted?.isLeader === true) ?? node;
    const victim = this.#random.pick([node, leader]);
    events.in(this.#random.between(100, 8_000), () => {
      if (!victim.up || victim.retired) return;
      tally.add("abandon commands interrupted");
      victim.kill();
    });
  }
}

function learn(known: Case, error: string): void {
  known.isEmpty ||= error.includes("add EMPTY");
  known.forcesFreeze ||= error.includes("if the clock is wrong");
  known.forcesTokens ||= error.includes("FORCETOKENS");
  if (error.includes("TOKENSABOVE"))
    known.token = BigInt(/have reached (\d+)/.exec(error)?.[1] ?? known.token ?? 0);
}
