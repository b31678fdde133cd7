/** Sends a recording to one node in virtual time, with real Lua and history, while other locks are contended. */
import { present } from "../../src/base/assert.ts";
import type { HistoryEvent } from "../../src/base/history-sink.ts";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import type { Request } from "../../src/cli/assess/monitor-log.ts";
import { MonitorLog } from "../../src/cli/assess/monitor-log.ts";
import type { Plan } from "../../src/commands/plan.ts";
import { planCommand } from "../../src/commands/table.ts";
import { withOwnerForm } from "../../src/history/owner-digest.ts";
import { elementOperation } from "../../src/machine/locks/pops/elements.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { evalOperation } from "../../src/machine/operation.ts";
import { isWrite, operationKeys } from "../../src/machine/operations/table.ts";
import { batchItemsOf } from "../../src/router/batch-scripts.ts";
import { claimsOf, classOf, mayReleaseUnowned } from "../../src/server/admission/classify.ts";
import { operationOf, ownerClaimOf } from "../../src/server/admission/waiting-command.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { leaseWarning } from "../../src/statistics/lease-warning.ts";
import type { PatternCounts } from "../../src/statistics/report.ts";
import type { FakeSession } from "../commands/fakes.ts";
import { fakeServer, fakeSession } from "../commands/fakes.ts";
import { engine } from "../commands/tenant-fixture.ts";
import { rowsOf, StatisticsRig } from "../statistics/statistics-rig.ts";
import type { Client, Program } from "../statistics/traffic.ts";
import { Traffic } from "../statistics/traffic.ts";
import type { Recording, Step } from "./recording.ts";

/** The recorder makes the attempts after a crash at once. They are spread out here, as a scheduler would make them. */
const ATTEMPT_GAP_MS = 8_000;
/** The resolution of the virtual clock. */
const TICK_MS = 50;
const NEIGHBOURS = "neighbour:";

const HISTORY_ON: Operation = {
  ...{ kind: "history-configure", version: 1, id: "id", cluster: "c", sinks: ["a"], keys: [] },
  ...{ renewals: false, keepMs: 0, bytesMax: 1e8 },
};

/** The treatment that a request would have had in an overload. */
export interface Admission {
  readonly args: readonly string[];
  readonly keys: readonly string[];
  readonly isRefused: boolean;
  /** The keys whose leases would be extended while the request waits. */
  readonly extended: readonly string[];
  /** True for a script that the router can divide among groups. */
  readonly isDivisible: boolean;
}

/** The state of the node after a step, without its neighbours. */
export interface Outcome extends Step {
  readonly admissions: readonly Admission[];
  /** The new events, as a sink would receive them. */
  readonly events: readonly HistoryEvent[];
  readonly rows: readonly PatternCounts[];
  readonly alerts: readonly string[];
}

export function requestsOf(lines: readonly string[]): Request[] {
  const requests: Request[] = [];
  const log = new MonitorLog((request) => requests.push(request));
  log.write(Buffer.from(`${lines.join("\n")}\n`, "latin1"));
  log.end();
  return requests;
}

/** Throws if the node returns an error, or lacks a key of a lock that Redis had at the end. */
export function replay({ isLock, steps, closed, keys }: Recording): Outcome[] {
  const node = new Node(requestsOf(steps.flatMap(({ lines }) => lines))[0]?.wallMs ?? 0);
  const crashAt = steps.findIndex(({ scene }) => scene === "crash");
  const outcomes = steps.map((step, index) => {
    if (index > crashAt) node.skip(ATTEMPT_GAP_MS);
    const admissions = requestsOf(step.lines).flatMap((request) => node.send(request) ?? []);
    if (index === crashAt) node.close(closed);
    // Neighbours can only hide an alert.
    if (index === crashAt && isLock) node.startNeighbours();
    return { ...step, admissions, ...node.observe() };
  });
  const missing = keys.filter((key) => isLock && !node.has(key));
  if (missing.length > 0) throw new Error(`the replay lacks the keys ${missing.join(" ")}`);
  return outcomes;
}

/** Ten locks per second are each refused once, and then released. */
function* neighbours(client: Client): Program {
  for (let id = 0; ; id += 1) {
    for (const owner of ["a", "b"]) client.send(`set ${NEIGHBOURS}${id} ${owner} nx px 30000`);
    yield 100;
    client.send(`del ${NEIGHBOURS}${id}`);
  }
}

class Node {
  readonly #rig = new StatisticsRig(0, { scripts: engine });
  readonly #traffic = new Traffic(this.#rig);
  readonly #bodies = new Map<string, string>();
  readonly #bodyOf = (sha: string): string | null => this.#bodies.get(sha) ?? null;
  readonly #server = fakeServer({ groups: 1, sha1: HASHES.sha1, script: this.#bodyOf });
  readonly #connections = new Map<string, { client: Client; session: FakeSession }>();
  /** The time in the recording that the node has reached. */
  #recordedMs: number;
  #sequence = 0;

  constructor(wallMs: number) {
    this.#rig.wallMs = this.#recordedMs = wallMs;
    this.#rig.apply(HISTORY_ON);
  }

  skip(ms: number): void {
    this.#traffic.pass(ms);
  }

  close(addresses: readonly string[]): void {
    for (const address of addresses) this.#connections.get(address)?.client.close();
  }

  startNeighbours(): void {
    this.#traffic.start(neighbours(this.#traffic.connect()));
  }

  has(key: string): boolean {
    return this.#rig.read({ kind: "exists", db: 0, keys: [key] }) === 1;
  }

  /** Returns null for a request that does not reach a group. */
  send({ wallMs, address, args }: Request): Admission | null {
    for (; this.#recordedMs + TICK_MS <= wallMs; this.#recordedMs += TICK_MS) this.skip(TICK_MS);
    const connection = this.#connections.get(address) ?? {
      client: this.#traffic.connect(),
      session: fakeSession({ address }),
    };
    this.#connections.set(address, connection);
    const { client, session } = connection;
    const isQueued = session.transaction !== null;
    const first = planCommand(args, session, this.#server);
    const isRefused = this.#isRefused(first, session);
    const extended = isQueued ? [] : this.#extendedBy(args, session);
    const plan = first.kind === "alone" ? first.plan() : first;
    const operation = this.#operationOf(plan);
    // Redis rejects the probe for a cluster too.
    if (plan.kind === "reply" && args[0] !== "CLUSTER") check(args, plan.reply);
    if (operation === null) return null;
    const reply = check(
      args,
      isWrite(operation) ? client.send(operation) : this.#rig.read(operation),
    );
    if (plan.kind === "operation") plan.finish?.(reply);
    const isDivisible = operation.kind === "eval" && batchItemsOf(operation) !== null;
    return { args, keys: operationKeys(operation), isRefused, extended, isDivisible };
  }

  observe(): Pick<Outcome, "events" | "rows" | "alerts"> {
    const events: HistoryEvent[] = [];
    const { outbox } = this.#rig.machine.inspect;
    for (let batch; (batch = outbox.read(this.#sequence, 1_000))?.events.length;) {
      this.#sequence += batch.events.length;
      const own = batch.events.filter(({ kind, key }) => kind !== "admin" && !isNeighbour(key));
      events.push(...withOwnerForm({ ...batch, events: own }, "names", "the secret").events);
    }
    const rows = rowsOf(this.#rig.collector).filter(({ pattern }) => !isNeighbour(pattern ?? ""));
    const tooShort = rows.filter((row) => leaseWarning(row, "recent") !== null);
    const alerts = [
      ...this.#traffic.warnings,
      ...tooShort.map(({ pattern }) => `${pattern} lease`),
    ];
    return { events, rows, alerts };
  }

  #operationOf(plan: Plan): Operation | null {
    if (plan.kind === "operation") return plan.operation;
    if (plan.kind === "element-wait")
      return elementOperation({ ...plan.operation, waitMs: 0 }, null);
    if (plan.kind === "every-group" && plan.operation.kind === "script-load")
      this.#bodies.set(plan.operation.sha, present(plan.operation.body, "a load has a body"));
    if (plan.kind !== "script") return null;
    const body = plan.body ?? this.#bodyOf(plan.sha);
    // Redis has replied NOSCRIPT too, and the library is about to send the body.
    if (body === null) return null;
    this.#bodies.set(plan.sha, body);
    return evalOperation({ ...plan, body, db: 0 });
  }

  /** Asks the questions of the gate in `gates.ts` that sheds an overload. */
  #isRefused(plan: Plan, session: FakeSession): boolean {
    const { inspect } = this.#rig.machine;
    const servesHolder = claimsOf(plan, session).some(({ keys, owners }) =>
      keys.some((key) => inspect.holds(0, key, owners)),
    );
    return (
      classOf(plan, session) !== "upkeep" && !servesHolder && !mayReleaseUnowned(plan, session)
    );
  }

  /** Asks the questions of `look-ahead.ts`. */
  #extendedBy(args: readonly string[], session: FakeSession): string[] {
    const { machine, nowMs, wallMs } = this.#rig;
    const claim = session.watched === null ? ownerClaimOf(args) : null;
    const operation = claim && operationOf(args, session, this.#bodyOf);
    if (claim === null || operation === null) return [];
    const held = claim.keys.filter(
      (key) => machine.inspect.extensionDueMs(0, key, claim.owners) !== null,
    );
    const leases = held.length === 0 ? null : machine.leasesKeptBy(operation, { nowMs, wallMs });
    return held.filter((key) => leases?.has(key));
  }
}

function isNeighbour(key: string): boolean {
  return key.startsWith(NEIGHBOURS);
}

function check(args: readonly string[], reply: Reply): Reply {
  if (isError(reply)) throw new Error(`${args.join(" ")}: ${reply.text}`);
  return reply;
}
