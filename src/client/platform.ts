/** The client's only access to time, the network and randomness. The simulator replaces all three. */
import { randomFillSync } from "node:crypto";
import type { Endpoint } from "../base/address.ts";
import { BOOTTIME, type Clock } from "./clock.ts";
import type { Link, LinkEvents } from "./connections/link.ts";
import type { ClientSettings } from "./options.ts";
import { redisLink } from "./connections/redis-link.ts";

export interface Platform {
  readonly clock: Clock;
  readonly connect: (endpoint: Endpoint, settings: ClientSettings, events: LinkEvents) => Link;
  /** Returns 128 random bits as 32 hexadecimal digits. */
  readonly randomId: () => string;
}

const ID_BYTES = 16;

/** Each call of the generator costs as much as a request, so it fills this pool. */
const pool = Buffer.alloc(256 * ID_BYTES);
let usedBytes = pool.length;

function randomId(): string {
  if (usedBytes === pool.length) {
    randomFillSync(pool);
    usedBytes = 0;
  }
  usedBytes += ID_BYTES;
  return pool.toString("hex", usedBytes - ID_BYTES, usedBytes);
}

export const NODE_PLATFORM: Platform = {
  clock: BOOTTIME,
  connect: redisLink,
  randomId,
};
