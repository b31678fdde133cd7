/** Huey's task locks. By default, a lock is a field of the hash that also has the results of tasks. */
import type { Library } from "./library.ts";

export const huey: Library = {
  name: "Huey",
  scripts: [],
  lockKeys: [
    { template: "huey.results.<part>", isAmbiguous: true },
    { template: "huey.r.<part>.lock.<name>" },
  ],
  // The field names the lock, and takes the place of an owner.
  owner: /^[\w-]+\.lock\.[^\s]+$/,
  endings: ["remove", "delete"],
};
