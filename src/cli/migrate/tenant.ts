/** The migration of one tenant, as the cluster stores it. Every change names the step that it expects. */
import { randomBytes } from "node:crypto";
import type { Millis } from "../../base/ids.ts";
import {
  decodeKeyRecords,
  encodeKeyRecord,
  type KeyRecord,
  type MigrationPhase,
  type MigrationState,
} from "../../base/migration.ts";
import type { ClientReply } from "../../resp/reply-parser.ts";
import type { ClusterClient } from "../connection/cluster-client.ts";
import { repeat, timeSinceProgress } from "../connection/retry.ts";
import { itemsOf, textOf } from "../import/redis.ts";
import { CommandFailed } from "../output/complain.ts";
import { parseUsers, type AclUser } from "./acl.ts";
import { batches } from "./batches.ts";

/** The cluster ends the claim of a command that has taken no step for this long. */
const CLAIM_MS: Millis = 60_000;

/** The facts that later commands need. The cluster does not read them. */
export interface Plan {
  /** The prefix of this migration's users and connections in Redis. */
  readonly id: string;
  readonly address: string;
  readonly db: number;
  readonly match: readonly string[];
  readonly isManaged: boolean;
  /** For each fenced user of a Redis server, its key patterns before the fence. */
  readonly fenced: readonly (readonly [user: string, patterns: readonly string[]])[];
}

export interface State extends MigrationState {
  readonly plan: Plan;
}

interface Change {
  readonly login?: string;
  readonly plan?: Plan;
  /** The time after which the cluster ends this command's claim, and returns to the source. */
  readonly patienceMs?: Millis;
  /** The least remaining lease from now on. */
  readonly floorMs?: Millis;
  readonly isLast?: true;
}

export class Tenant {
  readonly name: string;
  /** Identifies this command. */
  readonly owner = randomBytes(6).toString("hex");
  readonly cluster: ClusterClient;
  /** As last read or written. Null before `prepare`. */
  state: State | null = null;
  hasClaimed = false;

  constructor(cluster: ClusterClient, name: string) {
    this.cluster = cluster;
    this.name = name;
  }

  async read(): Promise<State | null> {
    const items = itemsOf(await this.#request("TENANT", "MIGRATION", this.name)).map(textOf);
    const field = (name: string): string =>
      items.find((_, at) => at % 2 === 1 && items[at - 1] === name) ?? "";
    if (items.length === 0) return (this.state = null);
    const [step, phase] = [Number(field("step")), field("phase") as MigrationPhase];
    const plan = JSON.parse(field("plan")) as Plan;
    return (this.state = { step, phase, owner: field("owner"), login: field("login"), plan });
  }

  /** Like {@link set}, but takes over from any other command that has not changed the facts since the last read. */
  async claim(phase: MigrationPhase, change: Change = {}): Promise<number> {
    const facts = (): string => JSON.stringify({ ...this.state, step: 0, owner: "" });
    const before = facts();
    await this.read();
    if (facts() !== before)
      throw new CommandFailed("another command has changed the migration meanwhile");
    this.hasClaimed = true;
    return this.set(phase, change);
  }

  /** Returns the new step, once every group has it. Fails if another command or a deadline has changed the state. */
  async set(phase: MigrationPhase, change: Change = {}): Promise<number> {
    const { login = this.state?.login ?? "", patienceMs = CLAIM_MS, floorMs = 0 } = change;
    const owner = change.isLast ? "" : this.owner;
    const plan = change.plan === undefined ? "" : JSON.stringify(change.plan);
    const times = [patienceMs, floorMs].map((ms) => String(Math.max(0, Math.ceil(ms))));
    const step = Number(await this.#step("SET", phase, owner, login, plan, ...times));
    this.state = { step, phase, owner, login, plan: (change.plan ?? this.state?.plan) as Plan };
    return step;
  }

  /** Deletes all keys of the closed tenant. */
  async clear(): Promise<void> {
    await this.#step("CLEAR");
  }

  async load(records: readonly KeyRecord[]): Promise<void> {
    const all = batches(records.map(encodeKeyRecord));
    await Promise.all(all.map(async (batch) => this.#step("LOAD", ...batch.flat())));
  }

  async *dump(): AsyncGenerator<KeyRecord[]> {
    let cursor = "0";
    do {
      const [next, texts] = itemsOf(await this.#step("DUMP", cursor));
      const records = decodeKeyRecords(itemsOf(texts).map(textOf));
      if (records === null) throw new CommandFailed("cannot parse the keys of the tenant");
      cursor = textOf(next);
      yield records;
    } while (cursor !== "0");
  }

  async users(): Promise<AclUser[]> {
    const all = parseUsers(await this.#request("ACL", "LIST"));
    return all.filter(({ rules }) => rules.includes(`tenant=${this.name}`));
  }

  async #step(action: string, ...args: readonly string[]): Promise<ClientReply> {
    const step = String(this.state?.step ?? 0);
    return this.#request("TENANT", "MIGRATE", this.name, action, step, ...args);
  }

  /** Every request may be repeated. */
  async #request(...words: readonly string[]): Promise<ClientReply> {
    const schedule = { pauseMs: 50, limit: timeSinceProgress() };
    return repeat(async () => this.cluster.request(...words), schedule);
  }
}
