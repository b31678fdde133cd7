/** rueidislock, for Go. A lock has several numbered keys, and its holder needs a majority. */
import type { Library } from "./library.ts";

export const rueidislock: Library = {
  name: "rueidislock",
  scripts: [],
  lockKeys: [{ template: "rueidislock:<part>:<name>" }],
  endings: ["delete"],
};
