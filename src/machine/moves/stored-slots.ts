/** The form in which a group's state stores a set of key slots. `new KeySlots` reads the forms of all feature levels. */
import type { EncodedSlots, KeySlots } from "../../base/key-slots.ts";
import { FEATURES } from "../feature-level.ts";

export function storedSlots(slots: KeySlots, level: number): EncodedSlots {
  return level >= FEATURES.compactSlots ? slots.text : slots.bounds;
}
