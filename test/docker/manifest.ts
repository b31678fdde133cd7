/** Reads the deployment files in `docker/`. */
import { readFileSync } from "node:fs";
import { present } from "../../src/base/assert.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { loadConfiguration } from "../../src/config/load.ts";

export type Labels = Readonly<Record<string, string>>;

export const folder = new URL("../../docker/", import.meta.url);

export function read(name: string): string {
  return readFileSync(new URL(name, folder), "utf8");
}

function imageVariables(): Labels {
  const line = present(/^ENV (.+)$/m.exec(read("Dockerfile"))?.[1], "the image has variables");
  return Object.fromEntries(line.split(" ").map((pair) => pair.split("=") as [string, string]));
}

/** Returns the configuration that a node loads from these environment variables. */
export function configurationOf(env: Labels): Configuration {
  const loaded = loadConfiguration({
    argv: [],
    env: { ...imageVariables(), ...env },
    workingDirectory: "/var/lib/paxlock",
    readFile: () => Buffer.from("secret\n"),
  });
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.configuration;
}
