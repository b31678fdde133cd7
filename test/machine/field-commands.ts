/** Generates random commands on two hashes whose fields have TTLs. */
import type { Prng } from "../../src/base/prng.ts";

export const HASH_KEYS = ["{h}1", "{h}2"];
export const HASH_FIELDS = ["a", "b", "c", "mode"];

/** `timeOf` chooses the argument for the option `ex`, `px`, `exat` or `pxat`. */
export function randomFieldCommand(random: Prng, timeOf: (option: string) => number): string[] {
  const [key, other] = random.shuffle(HASH_KEYS);
  const names = Array.from({ length: random.between(1, 3) }, () => random.pick(HASH_FIELDS));
  const pairs = names.map((name) => `${name} ${random.pick(["1", "2", "read"])}`);
  const fields = `FIELDS ${names.length} ${names.join(" ")}`;
  const [expire, option] = random.pick([
    ["hexpire", "ex"],
    ["hpexpire", "px"],
    ["hexpireat", "exat"],
    ["hpexpireat", "pxat"],
  ] as const);
  const time = timeOf(option);
  const ttl = (flag: string): string =>
    random.chance(2, 3) ? `${option} ${time}` : random.pick(["", flag]);
  const frequent = [
    `${expire} ${key} ${time} ${random.pick(["", "", "NX", "xx", "gt", "lt"])} ${fields}`,
    `hsetex ${key} ${random.pick(["", "", "FNX", "fxx"])} ${ttl("keepttl")} fields ${names.length} ${pairs.join(" ")}`,
    `hgetex ${key} ${ttl("persist")} ${fields}`,
  ];
  const rare = [
    ...["hpersist", "hgetdel"].map((name) => `${name} ${key} ${fields}`),
    ...["hset", "hmset", "hsetnx"].map((name) => `${name} ${key} ${pairs[0]}`),
    ...["hincrby", "hincrbyfloat"].map((name) => `${name} ${key} ${names[0]} 1`),
    ...[`hdel ${key} ${names.join(" ")}`, `hlen ${key}`, `del ${key}`, `persist ${key}`],
    ...[
      `${expire.slice(1)} ${key} ${time}`,
      `rename ${key} ${other}`,
      `copy ${key} ${other} replace`,
    ],
  ];
  return random.pick(random.chance(1, 2) ? frequent : rare).split(/ +/);
}
