/** Pottery's `Redlock`, for Python. */
import type { Library } from "./library.ts";

export const pottery: Library = {
  name: "pottery",
  scripts: [],
  lockKeys: [{ template: "redlock:<name>", isAmbiguous: true }],
  endings: ["delete"],
};
