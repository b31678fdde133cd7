/** The production client without sockets: a function supplies the reply to each command. */
import type { Client } from "../../src/client/client.ts";
import { BOOTTIME } from "../../src/client/clock.ts";
import type { RawReply } from "../../src/client/connections/link.ts";
import type { ClientOptions } from "../../src/client/options.ts";
import { ReleasingClient } from "../support/releasing-client.ts";

export type Outcome = RawReply | Error;

export const LOST_REPLY = new Error("the reply was lost");

export function replyError(message: string): Error {
  return Object.assign(new Error(message), { name: "ReplyError" });
}

/** Creates a client with scripted replies. The returned `skip` advances its clock without running its timers. */
export function scriptedClient(
  script: (args: readonly string[]) => Outcome | Promise<Outcome>,
  options: Partial<ClientOptions> = {},
  Kind: typeof Client = ReleasingClient,
): { client: Client; skip: (ms: number) => void } {
  let skippedMs = 0;
  const call = async (args: readonly string[]): Promise<RawReply> => {
    const outcome = await script(args);
    if (outcome instanceof Error) throw outcome;
    return outcome;
  };
  const client = new Kind(
    { addresses: ["127.0.0.1:1"], ...options },
    {
      clock: { ...BOOTTIME, nowMs: () => BOOTTIME.nowMs() + skippedMs },
      connect: () => ({ ready: Promise.resolve(), call, close: () => undefined }),
    },
  );
  return { client, skip: (ms) => void (skippedMs += ms) };
}

/** A reply that is delayed until the test calls {@link send}. */
export class HeldReply {
  send: (outcome: Outcome) => void = () => undefined;
  #onRequest: () => void = () => undefined;
  readonly requested = new Promise<void>((resolve) => {
    this.#onRequest = resolve;
  });
  readonly #outcome = new Promise<Outcome>((resolve) => {
    this.send = resolve;
  });

  async hold(): Promise<Outcome> {
    this.#onRequest();
    return this.#outcome;
  }
}

/** Returns the error of `call`, or its result if it succeeds. */
export async function errorOf(call: Promise<unknown>): Promise<unknown> {
  return call.catch((error: unknown) => error);
}
