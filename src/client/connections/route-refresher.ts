/**
 * Keeps the route table current with LOCK.ROUTES, in the background.
 *
 * Requests trigger the refresh, so an idle or short-lived client sends nothing extra and opens no extra connections.
 * The other configured addresses are contacted only if the current node reports that placement is on.
 */
import type { Endpoint } from "../../base/address.ts";
import type { Connection } from "./connection.ts";
import type { Dialer } from "./dialer.ts";
import { classify } from "../requests/failures.ts";
import { readRoutes, type Routes } from "../requests/replies.ts";

/** The minimum number of requests between two refreshes. */
const REQUESTS_PER_REFRESH = 50;

/** The minimum time until the next refresh, by the outcome of the last one. A denial is recorded in ACL LOG. */
const INTERVAL_MS = { routed: 5_000, placementOff: 60_000, rejected: 600_000 } as const;

/** Returns the shared connection to an address. */
type Open = (endpoint: Endpoint) => Promise<Connection>;

export class RouteRefresher {
  readonly #dialer: Dialer;
  readonly #open: Open;
  #requests = 0;
  #dueMs = -Infinity;

  constructor(dialer: Dialer, open: Open) {
    this.#dialer = dialer;
    this.#open = open;
  }

  /** Starts a refresh if one is due. */
  countRequest(): void {
    const { clock, settings } = this.#dialer;
    this.#requests += 1;
    if (this.#requests < REQUESTS_PER_REFRESH || settings.endpoints.length === 1) return;
    if (clock.nowMs() < this.#dueMs) return;
    this.#requests = 0;
    this.#dueMs = Infinity;
    void this.#refresh().then((intervalMs) => (this.#dueMs = clock.nowMs() + intervalMs));
  }

  /** Returns the time until the next refresh. Never rejects. */
  async #refresh(): Promise<number> {
    const { routes, settings, clock } = this.#dialer;
    const current = this.#dialer.choose();
    try {
      routes.replace(await this.#ask(current));
    } catch (thrown) {
      const { retry } = classify(thrown);
      if (retry === "never") {
        // The server is too old, or the user lacks the permission.
        routes.replace({ cluster: "", routes: [] });
        return INTERVAL_MS.rejected;
      }
      // If the current node hosts none of the client's keys, no request would notice that it has failed.
      if (retry === "elsewhere" && !routes.isEmpty) this.#dialer.failed(current);
      return INTERVAL_MS.routed;
    }
    if (routes.isEmpty) return INTERVAL_MS.placementOff;
    const unknown = settings.endpoints.filter((each) => routes.needsIdentity(each, clock.nowMs()));
    await Promise.all(
      unknown.map(async (each) => this.#ask(each).catch(() => routes.exclude(each, clock.nowMs()))),
    );
    return INTERVAL_MS.routed;
  }

  async #ask(endpoint: Endpoint): Promise<Routes> {
    const { routes, settings, clock } = this.#dialer;
    const connection = await this.#open(endpoint);
    const reply = readRoutes(await connection.call(["LOCK.ROUTES"], settings.attemptTimeoutMs));
    routes.identified(connection, reply, clock.nowMs());
    return reply;
  }
}
