/** The timeouts and retry intervals of the peer transport. */
import type { Millis } from "../base/ids.ts";

export interface TransportTiming {
  /** The time limit from dialling or accepting a connection to the end of the handshake, including TLS. */
  readonly handshakeMs: Millis;
  /** Like `handshakeMs`, for a probe. PAXOS.ADDNODE must still have time to add a node that does not answer. */
  readonly probeMs: Millis;
  /**
   * The interval between link checks. A link that has sent nothing since the last tick sends a keep-alive.
   * Timeouts count ticks instead of milliseconds, so a paused process sees only one late tick and reads its
   * pending input before the next.
   */
  readonly tickMs: Millis;
  /** The number of ticks without input after which a link is closed. A live peer sends data on every tick. */
  readonly silentTicks: number;
  /** Ticks between two writes of the peers' log ends. They are also written whenever a link is lost. */
  readonly saveTicks: number;
  /** The maximum delay before the first retry after a link is lost. It is random, so nodes do not retry together. */
  readonly firstRetryMs: Millis;
  /** The delay before the second retry. It doubles with each further retry. */
  readonly retryMs: Millis;
  /** The maximum retry delay. A restarted node asks its peers to dial back, so it need not wait this long. */
  readonly retryMsMax: Millis;
  /** How long a node tries to dial back before it makes the caller's own connection the link. */
  readonly dialBackMs: Millis;
  /** How long a node may be unreachable before a warning is logged. Nodes do not all start at the same time. */
  readonly quietMs: Millis;
  /** The minimum interval between identical log messages about one node. */
  readonly repeatLogMs: Millis;
  /** The time allowed for sending queued data when a link is closed. */
  readonly closeMs: Millis;
}

export const DEFAULT_TIMING: TransportTiming = {
  handshakeMs: 3_000,
  probeMs: 1_500,
  tickMs: 500,
  silentTicks: 5,
  saveTicks: 20,
  firstRetryMs: 20,
  retryMs: 100,
  retryMsMax: 1_000,
  dialBackMs: 300,
  quietMs: 2_000,
  repeatLogMs: 60_000,
  closeMs: 500,
};
