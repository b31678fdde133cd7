/** The client's only access to time, the network and randomness. The simulator replaces all three. */
import { randomBytes } from "node:crypto";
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

export const NODE_PLATFORM: Platform = {
  clock: BOOTTIME,
  connect: redisLink,
  randomId: () => randomBytes(16).toString("hex"),
};
