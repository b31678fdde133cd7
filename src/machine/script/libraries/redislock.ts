/** bsm/redislock, for Go. It renews and releases with the common scripts. */
import type { Library } from "./library.ts";

export const redislock: Library = {
  name: "redislock",
  scripts: [
    { purpose: "acquire", shas: ["80a1b5f2cfccec3b7119ba7721d2127682b691a7"] },
    { purpose: "inspect", shas: ["6484da7d58920897fdc22b7f9afd1a3d47524ea8"] },
  ],
  endings: ["delete"],
};
