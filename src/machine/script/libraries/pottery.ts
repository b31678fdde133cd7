/** Pottery's `Redlock`, for Python. */
import type { Library } from "./library.ts";

export const pottery: Library = {
  name: "pottery",
  scripts: [
    { purpose: "renew", shas: ["ba015a80261b616e7a62d35df0b8e3edbe6c9414"] },
    { purpose: "release", shas: ["a4aada0b36710970eedaaaeec4a6b7d8c78c4f80"] },
    { purpose: "inspect", shas: ["f5f7bd3a3aa4a63c507c1155c5ea1219b350d992"] },
  ],
  lockKeys: [{ template: "redlock:<name>", isAmbiguous: true }],
  endings: ["delete"],
};
