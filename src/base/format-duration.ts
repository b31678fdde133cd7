/** Formats a rounded duration for display. For an exact value that an option accepts, use `showDuration`. */
import type { Millis } from "./ids.ts";

/** Returns texts such as `20 ms`, `3.4 s` and `2 h 5 min`. The `coarse` style has a single unit, as in `2 h`. */
export function formatDuration(ms: Millis, style: "fine" | "coarse" = "fine"): string {
  if (ms < 1_000) return `${Math.round(ms)} ms`;
  const seconds = Math.floor(ms / 1_000);
  const minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60);
  const days = Math.floor(hours / 24);
  if (style === "fine") {
    if (minutes < 1) return `${(ms / 1_000).toFixed(1)} s`;
    if (hours < 1) return `${minutes} min ${seconds % 60} s`;
    return days < 2 ? `${hours} h ${minutes % 60} min` : `${days} d ${hours % 24} h`;
  }
  if (seconds < 10) return `${Math.floor(ms / 100) / 10} s`;
  if (minutes < 2) return `${seconds} s`;
  if (hours < 2) return `${minutes} min`;
  return days < 2 ? `${hours} h` : `${String(days).replace(/\B(?=(\d{3})+$)/g, ",")} days`;
}
