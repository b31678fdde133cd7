/**
 * Lets a flow run its very long commands on one node at a time. Otherwise each node would put one into the log at the
 * same moment, and other flows would wait for all of them.
 *
 * As in Lamport's bakery algorithm, a node draws a number above those of its peers, reports it, and starts when it has
 * the lowest. It waits only briefly for its peers' reports, so a late one can let two commands run together.
 */
import type { Millis } from "../../base/ids.ts";
import type { Flow } from "./flows.ts";
import { POLL_MS } from "./intake.ts";
import type { Peers } from "../tenants/tenant-rates.ts";

/** A node repeats its numbers this often. */
const REPEAT_MS: Millis = 250;

/** A number lapses after this many missed repetitions: reports of its node, or polls of its waiting command. */
const MISSES_MAX = 4;

/** The number of a node whose command is running. */
const RUNNING = 0;

interface RotaEntry {
  number: number;
  readonly drawnAtMs: Millis;
  endsAtMs: Millis;
}

export class LongCommandRota {
  readonly #peers: Peers;
  readonly #own = new Map<Flow, RotaEntry>();
  #toldAtMs = -Infinity;

  constructor(peers: Peers) {
    this.#peers = peers;
  }

  get isEmpty(): boolean {
    return this.#own.size === 0;
  }

  /** Returns true if this node is first. `noticeMs` is the time in which a peer's number would have arrived. */
  ask(flow: Flow, nowMs: Millis, noticeMs: Millis): boolean {
    let entry = this.#own.get(flow);
    if (entry?.number === RUNNING) return false;
    const reports = this.#peers.reports();
    const name = `turn:${flow.label}=`;
    const others = reports.flatMap(({ text, ageMs }) => {
      const word = text.split(" ").find((one) => one.startsWith(name));
      return word === undefined || ageMs >= MISSES_MAX * REPEAT_MS
        ? []
        : Number(word.slice(name.length));
    });
    if (entry === undefined) {
      // The fraction breaks ties.
      const number = Math.floor(Math.max(RUNNING, ...others)) + 1 + (nowMs % 1_000) / 1_000;
      entry = { number, drawnAtMs: nowMs, endsAtMs: 0 };
      this.#own.set(flow, entry);
      this.#tell(nowMs);
    }
    entry.endsAtMs = nowMs + MISSES_MAX * POLL_MS;
    const isHeard = reports.length === 0 || nowMs - entry.drawnAtMs >= noticeMs;
    return isHeard && Math.min(...others) >= entry.number;
  }

  /** Keeps the other nodes waiting until `endsAtMs`. */
  hold(flow: Flow, nowMs: Millis, endsAtMs: Millis): void {
    this.#own.set(flow, { number: RUNNING, drawnAtMs: nowMs, endsAtMs });
    this.#tell(nowMs);
  }

  /** Gives up the entries that have ended. Call this frequently unless {@link isEmpty}. */
  check(nowMs: Millis): void {
    for (const [flow, { endsAtMs }] of this.#own) {
      if (nowMs >= endsAtMs) this.#own.delete(flow);
      if (nowMs >= endsAtMs || nowMs - this.#toldAtMs >= REPEAT_MS) this.#tell(nowMs);
    }
  }

  /** Encodes the numbers as words: `turn:34=2.125`. */
  report(): string[] {
    return Array.from(this.#own, ([{ label }, { number }]) => `turn:${label}=${number}`);
  }

  #tell(nowMs: Millis): void {
    this.#toldAtMs = nowMs;
    this.#peers.tell();
  }
}
