/** Installs redis-py in the version that the client library tests pin. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { outputOf } from "./program-output.ts";

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Returns the path of a Python that can import it. */
export async function installRedisPy(): Promise<string> {
  const venv = pathOf("../.tmp/clients/bench-python");
  const [python, pins] = [join(venv, "bin", "python"), "../test/libraries/python/requirements.txt"];
  await outputOf({ command: "python3", args: ["-m", "venv", venv] });
  await outputOf({ command: python, args: ["-m", "pip", "install", "-c", pathOf(pins), "redis"] });
  return python;
}
