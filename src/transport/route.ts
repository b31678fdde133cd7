/**
 * One address at which a peer may be found, with its own retry schedule.
 *
 * A peer has up to four routes, which are dialled independently until one of them yields a link. The handshake
 * identifies a node, so an outdated address only costs failed attempts.
 */
import { isIP } from "node:net";
import { isLoopback, parseEndpoint } from "../base/address.ts";
import { backOff } from "../base/scheduling/backoff.ts";
import type { Dial, DialOutcome } from "./dialing.ts";
import type { TransportTiming } from "./timing.ts";

/**
 * Where an address comes from: the cluster's member list, the peer's last handshake, or this node's `--peers`. If
 * several sources agree, the first one counts. A `remembered` address is the IP address of the last link.
 */
export type RouteSource = "recorded" | "announced" | "configured" | "remembered";

export interface RouteHost {
  readonly timing: TransportTiming;
  dial(route: Route, done: (outcome: DialOutcome) => void): Dial;
  /** The route stays idle until the host calls {@link Route.dialSoon} or {@link Route.dialNow}. */
  ended(route: Route, outcome: DialOutcome): void;
}

export class Route {
  readonly address: string;
  source: RouteSource;
  /** Why the last attempt failed; empty before the first failure. */
  problem = "";
  readonly #host: RouteHost;
  #dial: Dial | null = null;
  #retry: NodeJS.Timeout | null = null;
  #attempts = 0;

  constructor(address: string, source: RouteSource, host: RouteHost) {
    this.address = address;
    this.source = source;
    this.#host = host;
  }

  /** Dials after a wait that grows with each attempt. */
  dialSoon(): void {
    if (this.#retry !== null || this.#dial !== null) return;
    const { firstRetryMs, retryMs, retryMsMax } = this.#host.timing;
    const full = backOff(retryMs, this.#attempts - 1, retryMsMax / retryMs);
    // The jitter separates nodes that have lost a link at the same moment.
    const waitMs =
      this.#attempts === 0 ? Math.random() * firstRetryMs : full / 2 + (Math.random() * full) / 2;
    this.#retry = setTimeout(() => {
      this.#start();
    }, waitMs);
  }

  /** Resets the wait, and dials unless an attempt is in progress. */
  dialNow(): void {
    this.#attempts = 0;
    if (this.#dial === null) this.#start();
  }

  /** Abandons the current attempt, and makes no further one. */
  suspend(): void {
    this.#dial?.abort();
    this.#dial = null;
    this.#cancelRetry();
  }

  /** Like {@link suspend}, and resets the wait. */
  stop(): void {
    this.suspend();
    this.#attempts = 0;
    this.problem = "";
  }

  #start(): void {
    this.#cancelRetry();
    this.#attempts += 1;
    this.#dial = this.#host.dial(this, (outcome) => {
      this.#dial = null;
      this.#host.ended(this, outcome);
    });
  }

  #cancelRetry(): void {
    if (this.#retry !== null) clearTimeout(this.#retry);
    this.#retry = null;
  }
}

/**
 * False for an announced address that means nothing to other machines. A node that joins may list itself as
 * `0.0.0.0` or `localhost`, because PAXOS.ADDNODE supplies its real address.
 */
export function isDialable(announced: string, recorded: string): boolean {
  const host = hostOf(announced);
  if (host === null || host === "0.0.0.0" || host === "::") return false;
  return !isLocal(host) || isLocal(hostOf(recorded) ?? "");
}

/** True if the address has a host name whose IP address can change. */
export function needsDns(address: string): boolean {
  const host = hostOf(address);
  return host !== null && isIP(host) === 0 && !isLocal(host);
}

function hostOf(address: string): string | null {
  const parsed = parseEndpoint(address);
  return parsed.ok ? parsed.endpoint.host : null;
}

function isLocal(host: string): boolean {
  return host === "localhost" || isLoopback(host);
}
