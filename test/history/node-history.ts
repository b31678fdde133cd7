/** Creates history events on a real node, and reads them back. */
import * as assert from "uvu/assert";
import { readAnswer } from "../../src/history/typed-query.ts";
import type { RespClient } from "../support/resp-client.ts";
import { until } from "../support/until.ts";

export const DRAINED = /status=ok,pending=0,/;

export async function untilInfo(client: RespClient, pattern: RegExp): Promise<void> {
  await until(String(pattern), async () =>
    pattern.test(String(await client.call("INFO", "history"))),
  );
}

export async function use(client: RespClient, key: string, owner: string): Promise<void> {
  await client.call("SET", key, owner, "NX", "PX", 600_000);
  assert.is(await client.call("DEL", key), 1);
}

/** Returns the digest under which new events store a value. */
export async function digestOf(client: RespClient, value: string): Promise<string> {
  const [current = ""] = (await client.call("LOCK.HISTORY", "OWNER", value, "DIGESTS")) as string[];
  return current;
}

/** Returns the owners of the matching grants, followed by the warnings. */
export async function found(client: RespClient, ...query: readonly string[]): Promise<string[]> {
  await untilInfo(client, DRAINED);
  const { events, warnings } = readAnswer(String(await client.call("LOCK.HISTORY", ...query)));
  return [
    ...events.filter(({ kind }) => kind === "granted").map(({ owner }) => owner),
    ...warnings.map(({ code }) => code),
  ];
}
