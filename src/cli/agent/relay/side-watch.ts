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

const PROBLEM_BYTES_MAX = 120;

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

export interface WatchPorts {
  openPaxlock(receiver: Receiver, port: number): Upstream;
  /** Logs in to Redis, and returns its `run_id`. */
  testRedis(side: Side, login: Command | null): Promise<string>;
}

export interface Follower {
  sideChanged(): void;
}

export class SideWatch {
  /** The result of the latest read. */
  side: Side;
  /** The latest login that the cluster has accepted for this tenant. */
  #login: { readonly user: string; readonly command: Command | null };
  usesLockCommands = false;
  readonly #ports: WatchPorts;
  readonly #id = randomUUID();
  readonly #followers = new Set<Follower>();
  /** The followers that have not yet paused. */
  #busy = new Set<Follower>();
  #paxlock: Upstream | null = null;
  #lastRead: Promise<unknown> = Promise.resolve();
  /** A read that has not been sent yet. */
  #nextRead: Promise<void> | null = null;
  #timer: NodeJS.Timeout | undefined;
  /** The test of Redis for one step. */
  #test = { step: 0, redis: "", problem: "" };

  constructor(side: Side, ports: WatchPorts) {
    this.side = side;
    this.#ports = ports;
    this.#login = { user: side.user, command: null };
    this.#poll();
  }

  useLogin(user: string, command: Command | null): void {
    this.#login = { user, command };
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
    const paxlock = this.#ports.openPaxlock(
      { output: () => this.#poll(), lost: () => undefined },
      0,
    );
    this.#paxlock = paxlock;
    const login = this.#login.command === null ? [] : [this.#login.command];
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
    if (side.owner !== "" && side.login !== "" && !isPaused(side) && side.step !== this.#test.step)
      void this.#testRedis(side);
    this.#report();
  }

  /** A command must not move the locks to a Redis that the relay cannot use, or copy them from another one. */
  async #testRedis(side: Side): Promise<void> {
    const test = (this.#test = { step: side.step, redis: "", problem: "" });
    try {
      const { user, command } = this.#login;
      test.redis = await this.#ports.testRedis({ ...side, user }, command);
    } catch (thrown) {
      test.problem = (thrown as Error).message.slice(0, PROBLEM_BYTES_MAX);
    }
    this.#report();
  }

  #report(): void {
    const { side, usesLockCommands } = this;
    if (side.owner === "" || this.#busy.size > 0) return;
    const isTested = this.#test.step === side.step;
    const report: RelayReport = {
      id: this.#id,
      host: hostname(),
      step: side.step,
      usesLockCommands,
      redis: isTested ? this.#test.redis : "",
      problem: isTested ? this.#test.problem : "",
    };
    this.#paxlock?.ask(["TENANT", "REPORT", JSON.stringify(report)]).catch(() => undefined);
  }
}
