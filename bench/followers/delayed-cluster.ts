/** Three nodes with precisely delayed links, whose early answers are always on or always off. */
import { execFileSync, spawn, type ChildProcess } from "node:child_process";
import {
  cpSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath, pathToFileURL } from "node:url";
import type { Subject } from "../deployments/systems.ts";
import { PAXLOCK, paxlockServer } from "../faults/systems.ts";
import { NO_INSTRUMENTS, Testbed } from "../faults/testbed.ts";

const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const THRESHOLD = /\bDISTANT_MS = [\d.]+/;

/** The threshold is not an option of the server, so this changes it in a copy of the build. */
function copyBuild(directory: string, distantMs: number): URL {
  const programs = join(directory, "dist/cli");
  cpSync(join(ROOT, "dist/cli"), programs, { recursive: true });
  cpSync(join(ROOT, "package.json"), join(directory, "package.json"));
  symlinkSync(join(ROOT, "node_modules"), join(directory, "node_modules"));
  const paths = readdirSync(programs)
    .map((name) => join(programs, name))
    .filter((path) => path.endsWith(".js") && THRESHOLD.test(readFileSync(path, "utf8")));
  if (paths.length === 0) throw new Error("the build does not define DISTANT_MS");
  for (const path of paths)
    writeFileSync(path, readFileSync(path, "utf8").replace(THRESHOLD, `DISTANT_MS = ${distantMs}`));
  return pathToFileURL(`${directory}/`);
}

export class DelayedCluster {
  readonly testbed: Testbed<Subject>;
  readonly #proxyProgram: string;
  readonly #proxies: ChildProcess[] = [];

  constructor(parent: string, earlyAnswers: "on" | "off") {
    const directory = mkdtempSync(join(parent, "followers-"));
    const root = copyBuild(directory, earlyAnswers === "on" ? 0 : Infinity);
    this.#proxyProgram = join(directory, "delay-proxy");
    const source = fileURLToPath(new URL("delay-proxy.c", import.meta.url));
    execFileSync("cc", ["-O2", "-pthread", "-o", this.#proxyProgram, source]);
    const subject: Subject = {
      ...PAXLOCK,
      client: "paxlock",
      title: `early answers ${earlyAnswers}`,
      command: (member, all) => paxlockServer(member, all, root),
    };
    this.testbed = new Testbed(subject, parent, NO_INSTRUMENTS);
  }

  async start(): Promise<void> {
    await this.testbed.startAll(async (peerPort) => {
      const proxy = spawn(this.#proxyProgram, [`${peerPort}`], {
        stdio: ["pipe", "pipe", "inherit"],
      });
      this.#proxies.push(proxy);
      const port = await createInterface(proxy.stdout)[Symbol.asyncIterator]().next();
      if (port.done) throw new Error("the proxy did not start");
      return Number(port.value);
    });
  }

  setRoundTrip(ms: number): void {
    for (const { stdin } of this.#proxies) stdin?.write(`${Math.round((1_000 * ms) / 2)}\n`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.testbed[Symbol.asyncDispose]();
    for (const proxy of this.#proxies) proxy.kill();
  }
}
