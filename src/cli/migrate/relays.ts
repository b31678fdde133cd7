/** Collects the reports of the relays. They can stop a move, but safety does not depend on any of them. */
import { setTimeout as sleep } from "node:timers/promises";
import { formatEndpoint } from "../../base/address.ts";
import type { Millis } from "../../base/ids.ts";
import { reportChannel, type RelayReport } from "../../base/migration.ts";
import { printable } from "../assess/report.ts";
import { textOf } from "../import/redis.ts";
import { CommandFailed } from "../output/complain.ts";
import { Subscription } from "./subscription.ts";
import type { Tenant } from "./tenant.ts";

/** Longer than a relay's poll, and than the slice of a blocking command. */
const ROLL_CALL_MS: Millis = 1_300;

const TEST_MS: Millis = 5_000;

export function agentsText(reports: readonly RelayReport[]): string {
  return `the agents on ${[...new Set(reports.map(({ host }) => printable(host)))].join(", ")}`;
}

export class Relays {
  readonly #latest = new Map<string, RelayReport>();
  #subscription: Subscription | undefined;
  #onReport = (): void => undefined;

  static async listen({ cluster, name }: Tenant): Promise<Relays> {
    const relays = new Relays();
    const { endpoint } = await cluster.connect();
    const socket = (await cluster.connectTo(endpoint)).stream("SUBSCRIBE", reportChannel(name));
    const receive = (text: string): void => relays.#receive(text);
    relays.#subscription = new Subscription(socket, formatEndpoint(endpoint), (message) =>
      receive(textOf(message)),
    );
    await relays.#subscription.sync();
    return relays;
  }

  /** Call it right after a claim. Returns the relays that have answered. */
  async rollCall(): Promise<RelayReport[]> {
    await sleep(ROLL_CALL_MS);
    await this.#subscription?.sync();
    return [...this.#latest.values()];
  }

  /** Like {@link rollCall}, but waits a little longer for the relays that are still testing Redis. */
  async tested(step: number): Promise<RelayReport[]> {
    await this.rollCall();
    const isOpen = (one: RelayReport): boolean =>
      one.step !== step || one.redis + one.problem === "";
    await this.#until(isOpen, TEST_MS);
    const silent = { redis: "", problem: "no reply" };
    return [...this.#latest.values()].map((one) => (isOpen(one) ? { ...one, ...silent } : one));
  }

  /** Waits until every relay that has answered the claim has paused. */
  async paused(step: number, limitMs: Millis): Promise<void> {
    const late = await this.#until((one) => one.step !== step, limitMs);
    if (late.length > 0)
      throw new CommandFailed(`${agentsText(late)} did not pause within ${Math.round(limitMs)} ms`);
  }

  /** Returns the relays that are still awaited after the limit. */
  async #until(isAwaited: (one: RelayReport) => boolean, limitMs: Millis): Promise<RelayReport[]> {
    const awaited = (): RelayReport[] => [...this.#latest.values()].filter(isAwaited);
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, limitMs);
      (this.#onReport = () => awaited().length === 0 && resolve())();
    });
    clearTimeout(timer);
    return awaited();
  }

  /** Any user of the tenant can send a report. */
  #receive(text: string): void {
    try {
      const { id, host, step, usesLockCommands, redis, problem } = JSON.parse(text) as Record<
        string,
        unknown
      >;
      const report = {
        id: String(id),
        host: String(host),
        step: Number(step),
        usesLockCommands: usesLockCommands === true,
        redis: String(redis),
        problem: String(problem),
      };
      if (!(report.step < (this.#latest.get(report.id)?.step ?? 0)))
        this.#latest.set(report.id, report);
    } catch {
      return;
    }
    this.#onReport();
  }
}
