/** Finds the locking that a move would miss: clients that bypass the relay, and keys that the relay's users are denied. */
import type { Millis } from "../../base/ids.ts";
import { MonitorLog } from "../assess/monitor-log.ts";
import { printable } from "../assess/report.ts";
import { follow } from "../assess/watch.ts";
import { itemsOf, textOf } from "../import/redis.ts";
import { keyText } from "../import/report.ts";
import { selects } from "../import/selection.ts";
import { clientsOf, type Source } from "./source.ts";

const CLIENTS_MAX = 100_000;
const SHOWN_MAX = 20;

/** The arguments of these commands are no keys. A relay may also publish for a direct client, and the reverse. */
const KEYLESS =
  /^(?:[ps]?(?:un)?subscribe|s?publish|ping|echo|auth|hello|select|client|scan|keys|script|acl|info|command)$/i;

/** Redisson reads these keys when it starts, to detect a Redis Cluster, and ignores a denial. */
const PROBE_KEYS = ["test1", "test2"];

/** Watches Redis, and describes each client that uses a lock key without the relay. */
export async function directClients(source: Source, durationMs: Millis): Promise<string[]> {
  const clients = new Map<string, Partial<Record<string, string>>>();
  const list = async (): Promise<void> => {
    for (const client of await clientsOf(source.master)) clients.set(client["addr"] ?? "", client);
  };
  const relayed = new Set<string>();
  const found = new Map<string, string>();
  const log = new MonitorLog(({ address, args, calls }) => {
    if (/^ping$/i.test(args[0] ?? "") && source.isOurs(args[1] ?? "")) relayed.add(address);
    if (relayed.has(address) || found.size === CLIENTS_MAX) return;
    const key = [args, ...calls].flatMap(keysOf).find((one) => source.keys.has(one));
    if (key !== undefined) found.set(address, key);
  });
  const redis = await source.connect();
  await list();
  let listed = Promise.resolve();
  const onStart = (): void => void (listed = list().catch(() => undefined));
  const { failure } = await follow(
    redis,
    { log },
    { durationMs, signal: new AbortController().signal, onStart },
  );
  log.end();
  await listed.then(list);
  if (failure !== null)
    return [
      `the search for direct clients ${failure.message.replace(/\. To cover.*/, "")}. Repeat it at a quieter time, or skip it with --watch 0.`,
    ];
  const lines = new Map<string, string>();
  for (const [address, key] of found) {
    const { user, name = "" } = clients.get(address) ?? {};
    if (user !== undefined && source.isOurs(user)) continue;
    const labels = [
      user === undefined ? [] : `user ${user}`,
      name === "" ? [] : `name ${name}`,
    ].flat();
    const who = printable(labels.length === 0 ? "" : ` (${labels.join(", ")})`);
    lines.set(
      address.replace(/:\d+$/, "") + who,
      `the client ${printable(address)}${who} uses ${keyText(key)} without the relay.`,
    );
  }
  if (lines.size === 0) return [];
  const advice =
    "Give such a client the agent's URL. If the key is no lock, narrow --match with paxlock migrate prepare.";
  return [...[...lines.values()].slice(0, SHOWN_MAX), advice];
}

/** Returns the first key of a command, or all declared keys of a script. */
function keysOf([name = "", first, count, ...rest]: readonly string[]): string[] {
  if (/^(?:eval|fcall)/i.test(name)) return rest.slice(0, Number(count));
  return first === undefined || KEYLESS.test(name) ? [] : [first];
}

/** Describes the keys that the fence would cover only because it needs prefixes, such as `{orders}:items` for `orders`. */
export function foreignKeys({ plan }: Source, keys: readonly string[]): string[] {
  const foreign = keys.filter((key) => !selects(plan.match, key)).slice(0, SHOWN_MAX);
  if (foreign.length === 0) return [];
  return [
    `the fence cannot tell ${foreign.map(keyText).join(", ")} from the companions of your locks. Add locks to --match with paxlock migrate prepare, and rename other data.`,
  ];
}

/** Describes the keys that the applications have tried to use, and that the migration does not include. */
export async function deniedKeys(source: Source): Promise<string[]> {
  const keys = itemsOf(await source.master.require("ACL", "LOG", "1000")).flatMap((entry) => {
    const items = itemsOf(entry).map(textOf);
    const field = (name: string): string =>
      items.find((_, at) => at % 2 === 1 && items[at - 1] === name) ?? "";
    const isRelay = source.isOurs(field("username")) && field("reason") === "key";
    const key = field("object");
    return isRelay && !source.keys.has(key) && !PROBE_KEYS.includes(key) ? key : [];
  });
  if (keys.length === 0) return [];
  const shown = [...new Set(keys)].slice(0, SHOWN_MAX).map(keyText).join(", ");
  return [
    `Redis has denied the relay ${shown}. Add locks to --match with paxlock migrate prepare. If the application no longer uses these keys, run ACL LOG RESET.`,
  ];
}
