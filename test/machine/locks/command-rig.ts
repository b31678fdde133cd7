/** A machine that is driven with Redis command lines, and can run real Lua. */
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { shaOf } from "../script/script-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { field } from "./lock-rig.ts";

/** Parses a command whose arguments contain no spaces. */
export function commandOf(line: string, db = 0): Operation {
  const parsed = machineCommands.parse(line.split(" "), db, FEATURE_LEVEL, undefined);
  if (parsed.kind !== "operation") throw new Error(`${line} is not an operation`);
  return parsed.operation;
}

export class CommandRig extends Group {
  /** Runs one command, or several as a transaction. */
  run(...lines: readonly string[]): Reply {
    const operations = lines.map((line) => commandOf(line));
    return operations.length === 1
      ? this.apply(...operations)
      : this.apply({ kind: "transaction", watched: [], operations });
  }

  lua(body: string, keys: readonly string[], ...values: readonly (string | number)[]): Reply {
    const args = values.map(String);
    return this.apply({ kind: "eval", db: 0, sha: shaOf(body), body, keys, args, readOnly: false });
  }

  /** Returns the given fields of each holder, separated by spaces. */
  holders(key: string, ...names: readonly string[]): string[] {
    const holders = (this.info(key, "holders") ?? []) as readonly Reply[];
    return holders.map((holder) => names.map((name) => String(field(holder, name))).join(" "));
  }

  tokenOf(key: string, owner: string): bigint {
    const found = this.holders(key, "owner", "token").find((text) => text.startsWith(`${owner} `));
    if (found === undefined) throw new Error(`${owner} does not hold ${key}`);
    return BigInt(found.slice(owner.length + 1));
  }

  /** Returns the keys that LOCK.LIST reports. */
  listed(options = ""): string[] {
    const [, locks] = this.read(commandOf(`lock.list count 1000${options}`)) as [number, Reply[]];
    return locks.map((lock) => String(field(lock, "key")));
  }
}
