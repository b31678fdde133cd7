/** ShedLock. With `lockAtLeastFor`, a short job keeps its key for the rest of that time. */
import type { Library } from "./library.ts";

export const shedLock: Library = {
  name: "ShedLock",
  scripts: [],
  lockKeys: [{ template: "job-lock:<part>:<name>" }],
  owner: /^ADDED:\d{4}-\d\d-\d\dT[\d:.]+Z@/,
  endings: ["delete", "shorten"],
};
