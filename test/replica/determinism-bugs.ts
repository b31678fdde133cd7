/** Determinism bugs that affect one replica of a `ClusterWorld`, until its process ends. */
import { Database } from "../../src/machine/keyspace/database.ts";
import type { Item } from "../../src/machine/keyspace/item.ts";
import { Keyspace } from "../../src/machine/keyspace/keyspace.ts";
import type { TestNode } from "./cluster-world.ts";

/** Changes production code, and returns the function that restores it. */
export type Bug = () => () => void;

function before<T extends object>(
  prototype: T,
  name: keyof T,
  hook: (self: T, first: never) => void,
): Bug {
  return () => {
    const original = prototype[name] as (...args: never[]) => unknown;
    const changed = function (this: T, ...args: never[]): unknown {
      hook(this, args[0] as never);
      return original.apply(this, args);
    };
    Object.assign(prototype, { [name]: changed });
    return () => void Object.assign(prototype, { [name]: original });
  };
}

const inNewKeys = (change: (item: Item) => unknown): Bug =>
  before(Database.prototype, "append", (_, item) => void change(item));

export const skipsTokens = (count: number): Bug =>
  before(Keyspace.prototype, "nextTokenCounter", (keyspace) => {
    keyspace.raiseTokens(0, keyspace.tokenCounter + count);
  });

export const FINGERPRINTED_BUGS: Readonly<Record<string, Bug>> = {
  "a grant skips tokens": skipsTokens(500),
  "a lease is one millisecond longer": inNewKeys((item) => (item.deadlineMs += 1)),
  "an owner is stored in upper case": inNewKeys((item) => (item.value = item.value.toUpperCase())),
};

/** Only a scan reads the time of acquisition. */
export const WRONG_ACQUISITION_TIME = inNewKeys((item) => (item.sinceMs += 1));

export function plant(node: TestNode, bug: Bug, group = 0): void {
  const { machine } = node.group(group);
  const apply = machine.apply.bind(machine);
  machine.apply = (...args) => {
    const restore = bug();
    try {
      return apply(...args);
    } finally {
      restore();
    }
  };
}
