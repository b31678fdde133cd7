/** bsm/redislock, for Go. Before version 0.10, it renews and releases with the common scripts. */
import type { Library } from "./library.ts";

export const redislock: Library = {
  name: "redislock",
  scripts: [
    {
      purpose: "acquire",
      shas: [
        "80a1b5f2cfccec3b7119ba7721d2127682b691a7",
        "eb0c00d98f6f33b4262419a509002884540f30be",
      ],
    },
    { purpose: "renew", shas: ["5a22d7e8431313862816d4416b5e46dd70fc340d"] },
    { purpose: "release", shas: ["9470c810040e272ee6c579d8d4331aaf6332a7b1"] },
    {
      purpose: "inspect",
      shas: [
        "6484da7d58920897fdc22b7f9afd1a3d47524ea8",
        "66e1084c2d842a7e8c271925aae90219fac4e129",
      ],
    },
  ],
  endings: ["delete"],
};
