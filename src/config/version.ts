/** The package version, read from `package.json`. */
import { readFileSync } from "node:fs";

/** The version, such as `0.1.0`. */
export const VERSION: string = readVersion();

/** Works in the sources and in the build, because both are two directories below `package.json`. */
function readVersion(): string {
  const manifest: unknown = JSON.parse(
    readFileSync(new URL("../../package.json", import.meta.url), "utf8"),
  );
  if (
    typeof manifest === "object" &&
    manifest !== null &&
    "version" in manifest &&
    typeof manifest.version === "string"
  ) {
    return manifest.version;
  }
  throw new Error("package.json of paxlock has no version");
}
