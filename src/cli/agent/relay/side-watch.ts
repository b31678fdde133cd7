/** Follows the migration of one tenant, and tells a running `paxlock migrate` when this relay has paused. */
import { randomUUID } from "node:crypto";
import { hostname } from "node:os";
import {
  MIGRATION_CHANNEL,
  type MigrationState,
  type SideReply,
  type RelayReport,
} from "../../../base/migration.ts";
import type { Millis } from "../../../base/ids.ts";
import { parseReply } from "../../../resp/reply-parser.ts";
import { accepted, RelayFailure, type Command, type Receiver, type Upstream } from "./upstream.ts";

/** A message announces each change, but may be lost. */
const POLL_MS: Readonly<Record<"idle" | "paused", Millis>> = { idle: 1_000, paused: 100 };

/** The reply to TENANT SIDE. */
export interface Side extends MigrationState {
  readonly tenant: string;
  readonly user: string;
}

export async function readSide(paxlock: Upstream): Promise<Side> {
  const parsed = parseReply(accepted(await paxlock.ask(["TENANT", "SIDE"])));
  if (parsed === null || parsed === "malformed" || !Array.isArray(parsed.reply))
    throw new RelayFailure("the reply to TENANT SIDE cannot be parsed");
  const [tenant, user, step, phase, owner, login] = parsed.reply as unknown as SideReply;
  return { tenant, user, step, phase, owner, login };
}

export function isPaused({ phase }: Side): boolean {
  return phase === "leaving-redis" || phase === "draining" || phase === "leaving-paxlock";
}

/** A restore changes the phase, and may repeat a step. */
export function isSameStep(one?: Side | null, other?: Side | null): boolean {
  return one?.step === other?.step && one?.phase === other?.phase;
}

export interface Follower {
  sideChanged(): void;
}

export class SideWatch {
  /** The result of the latest read. */
  side: Side;
  /** The latest login that the cluster has accepted for this tenant. */
  login: Command | null = null;
  usesLockCommands = false;
  readonly #open: (receiver: Receiver) => Upstream;
  readonly #id = randomUUID();
  readonly #followers = new Set<Follower>();
  /** The followers that have not yet paused. */
  #busy = new Set<Follower>();
  #paxlock: Upstream | null = null;
  #lastRead: Promise<unknown> = Promise.resolve();
  /** A read that has not been sent yet. */
  #nextRead: Promise<void> | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(side: Side, open: (receiver: Receiver) => Upstream) {
    this.side = side;
    this.#open = open;
    this.#poll();
  }

  add(follower: Follower): void {
    this.#followers.add(follower);
  }

  remove(follower: Follower): void {
    this.#followers.delete(follower);
    this.paused(follower);
  }

  /** The follower has no command in flight, and sends none until the pause ends. */
  paused(follower: Follower): void {
    if (this.#busy.delete(follower)) this.#report();
  }

  /** Resolves when {@link side} is the result of a read that was sent after this call. */
  refresh(): Promise<void> {
    if (this.#nextRead === null) {
      this.#nextRead = this.#lastRead.then(async () => this.#read());
      this.#lastRead = this.#nextRead.catch(() => undefined);
    }
    return this.#nextRead;
  }

  /** A failed read changes nothing. A relay that stays on the wrong side gets errors there. */
  #poll(): void {
    this.refresh().catch(() => undefined);
  }

  async #read(): Promise<void> {
    this.#nextRead = null;
    clearTimeout(this.#timer);
    try {
      if (this.#paxlock?.isOpen !== true) await this.#connect();
      this.#update(await readSide(this.#paxlock as Upstream));
    } catch (thrown) {
      this.#paxlock?.close();
      throw thrown;
    } finally {
      const delayMs = isPaused(this.side) ? POLL_MS.paused : POLL_MS.idle;
      if (this.side.phase === "done") this.#paxlock?.close();
      else this.#timer = setTimeout(() => this.#poll(), delayMs).unref();
    }
  }

  async #connect(): Promise<void> {
    const paxlock = this.#open({ output: () => this.#poll(), lost: () => undefined });
    this.#paxlock = paxlock;
    const login = this.login === null ? [] : [this.login];
    const commands = [...login, ["HELLO", "3"], ["SUBSCRIBE", MIGRATION_CHANNEL]];
    (await Promise.all(commands.map(async (command) => paxlock.ask(command)))).forEach(accepted);
  }

  #update(side: Side): void {
    const hasChanged = !isSameStep(side, this.side);
    this.side = side;
    if (hasChanged) {
      this.#busy = new Set(isPaused(side) ? this.#followers : []);
      for (const follower of this.#followers) follower.sideChanged();
    }
    this.#report();
  }

  #report(): void {
    const { side, usesLockCommands } = this;
    if (side.owner === "" || this.#busy.size > 0) return;
    const report: RelayReport = {
      id: this.#id,
      host: hostname(),
      step: side.step,
      usesLockCommands,
    };
    this.#paxlock?.ask(["TENANT", "REPORT", JSON.stringify(report)]).catch(() => undefined);
  }
}
