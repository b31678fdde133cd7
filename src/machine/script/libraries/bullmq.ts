/** Bull and BullMQ. The scripts that move a job also check its lock. */
import type { Library } from "./library.ts";

export const bullMq: Library = {
  name: "BullMQ",
  scripts: [],
  dataKeys: /^\{?bull\}?:/,
  endings: ["delete"],
};
