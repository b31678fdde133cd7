/** Collects the reports of the relays. They decide whether a move is smooth, but never whether it is safe. */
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

  /** Call it right after the claim. Returns the relays that have answered it. */
  async rollCall(): Promise<RelayReport[]> {
    await sleep(ROLL_CALL_MS);
    await this.#subscription?.sync();
    return [...this.#latest.values()];
  }

  /** Waits until every relay that has answered the claim has paused. */
  async paused(step: number, limitMs: Millis): Promise<void> {
    const late = (): RelayReport[] => [...this.#latest.values()].filter((one) => one.step !== step);
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      timer = setTimeout(resolve, limitMs);
      (this.#onReport = () => late().length === 0 && resolve())();
    });
    clearTimeout(timer);
    const hosts = [...new Set(late().map(({ host }) => printable(host)))];
    if (hosts.length > 0)
      throw new CommandFailed(
        `the agents on ${hosts.join(", ")} did not pause within ${Math.round(limitMs)} ms`,
      );
  }

  /** Any user of the tenant can send a report. */
  #receive(text: string): void {
    try {
      const { id, host, step, usesLockCommands } = JSON.parse(text) as Record<string, unknown>;
      const report = {
        id: String(id),
        host: String(host),
        step: Number(step),
        usesLockCommands: usesLockCommands === true,
      };
      if (!(report.step < (this.#latest.get(report.id)?.step ?? 0)))
        this.#latest.set(report.id, report);
    } catch {
      return;
    }
    this.#onReport();
  }
}
