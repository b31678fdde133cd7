/** Adds every replicated field of a key to a digest. */
import type { Digest } from "../checks/digest.ts";
import { lockOf } from "../locks/lock-facts.ts";
import { digestRecord } from "../locks/lock-rows.ts";
import type { Item } from "./item.ts";

export function digestItem(digest: Digest, item: Item): void {
  digest.addNumber(item.row);
  digest.addString(item.key);
  if (item.content !== null) digest.addString(item.content.type);
  for (const text of item.content?.texts() ?? [item.value]) digest.addString(text);
  if (item.content?.holds) for (const text of item.holds) digest.addString(text);
  if (item.content?.leases) for (const text of item.leases) digest.addString(text);
  digest.addNumber(item.deadlineMs);
  digest.addNumber(item.tokenEpoch);
  digest.addNumber(item.tokenCounter);
  digest.addNumber(item.sinceMs);
  digest.addNumber(item.writtenMs);
  if (item.client !== "") digest.addString(item.client);
  if (item.isPlain) digest.addNumber(1);
  const exclusiveHolder = lockOf(item)?.exclusiveHolder ?? null;
  if (exclusiveHolder !== null) digestRecord(digest, exclusiveHolder);
}
