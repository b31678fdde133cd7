/** Formats a slot move as one line, for `paxlock move` and `paxlock status`. */
import type { MoveProgress } from "./layout.ts";

/** `moving 8,192 slots from group 1 to 2: 37 %, 6 s left, longest pause 22 ms (move 3: slots 0-8191)` */
export function moveText(move: MoveProgress): string {
  const { id, subject, state, slots, arrived, elapsedMs, longestPauseMs, reason } = move;
  const all = `${count(slots)} ${slots === 1 ? "slot" : "slots"}`;
  const pause = longestPauseMs === 0 ? "" : `, longest pause ${count(longestPauseMs)} ms`;
  const name = `(move ${id}: ${subject})${reason === "" ? "" : `; ${reason}`}`;
  if (state === "done") return `moved ${all} ${way(move)} in ${seconds(elapsedMs)}${pause} ${name}`;
  if (state !== "moving") {
    return `${state} with ${count(arrived)} of ${all} moved ${way(move)}${pause} ${name}`;
  }
  const percent = slots === 0 ? 0 : Math.floor((100 * arrived) / slots);
  const leftMs = (elapsedMs * (slots - arrived)) / arrived;
  const left = arrived === 0 ? "" : `, ${count(Math.ceil(leftMs / 1_000))} s left`;
  return `moving ${all} ${way(move)}: ${percent} %${left}${pause} ${name}`;
}

function way({ from, to }: MoveProgress): string {
  if (to === null) return "evenly over the groups";
  if (from.length === 0) return `to group ${to}`;
  if (from.length > 3) return `from ${from.length} groups to group ${to}`;
  return `from ${from.length === 1 ? "group" : "groups"} ${from.join(", ")} to ${to}`;
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

/** Formats a number with thousands separators. */
export function count(value: number): string {
  return String(value).replace(/\B(?=(\d{3})+$)/g, ",");
}
