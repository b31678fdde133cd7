/** Removes the values from a tenant's commands for SLOWLOG and MONITOR, whose readers are outside the tenant. */
import { NameSet } from "../../base/collections/name-map.ts";
import { HIDDEN_OWNER } from "../../machine/locks/owner-names.ts";
import { findKeys } from "../command-keys.ts";
import type { CommandSpec } from "../spec.ts";

/** Keeps the command's name, its keys and a script's SHA-1. The owners of `LOCK.*` commands are names, and stay too. */
export function withoutValueArguments(
  args: readonly string[],
  spec: CommandSpec | undefined,
): readonly string[] {
  if (spec?.group === "lock") return args;
  const keys = new NameSet((spec && findKeys(spec, args))?.map(({ key }) => key) ?? []);
  const words = /\||^evalsha/.test(spec?.name ?? "") ? 2 : 1;
  return args.map((arg, index) => (index < words || keys.has(arg) ? arg : HIDDEN_OWNER));
}
