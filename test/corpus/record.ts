/** Records the subjects whose names match a regular expression: `node --import tsx test/corpus/record.ts ^redlock`. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { SpawnOptions } from "../support/managed-process.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import type { RedisServer } from "../support/redis-server.ts";
import { withRedisServer } from "../support/redis-server.ts";
import type { RespClient } from "../support/resp-client.ts";
import type { Scene } from "./recording.ts";
import type { Subject } from "./subjects.ts";
import { SUBJECTS } from "./subjects.ts";

const LEASE_MS = { healthy: 60_000, overrun: 1_000, crash: 600_000, renewed: -1 };
const ATTEMPTS_AFTER_CRASH = 8;
/** A key that expires sooner than this after the crash serves no lock. Redisson's results of releases are an example. */
const LASTING_MS = 120_000;
const LINGER_MS = 5_100;
const AT_ONCE = 3;

class Worker {
  readonly label: string;
  readonly #child;
  readonly #lines: AsyncIterator<string, undefined>;
  #errors = "";

  constructor(label: string, { command, args }: SpawnOptions) {
    this.label = label;
    this.#child = spawn(command, args);
    this.#child.stderr.on("data", (text: Buffer) => (this.#errors += text.toString()));
    this.#lines = createInterface({ input: this.#child.stdout })[Symbol.asyncIterator]();
  }

  async answer(order?: string): Promise<string> {
    if (order !== undefined) this.#child.stdin.write(`${order}\n`);
    for (;;) {
      const { value } = await this.#lines.next();
      if (value === undefined) throw new Error(`the worker has ended\n${this.#errors}`);
      if (value.startsWith("=")) return value.slice(1);
      this.#errors += `${value}\n`;
    }
  }

  async kill(): Promise<void> {
    if (this.#child.kill("SIGKILL")) await once(this.#child, "exit");
  }
}

/** Gives the orders, and writes each one into the log behind the commands that it has caused. */
class Director {
  scene: Scene = "healthy";
  readonly #subject: Subject;
  readonly #redis: RespClient;
  readonly #monitor: ManagedProcess;

  constructor(subject: Subject, redis: RespClient, monitor: ManagedProcess) {
    this.#subject = subject;
    this.#redis = redis;
    this.#monitor = monitor;
  }

  async play(a: Worker, b: Worker): Promise<void> {
    const { hasWatchdog, hasNoLease, hasQueue, lingers } = this.#subject;
    await this.#note("healthy a start true");
    for (const [id, holder, rival] of [
      [1, a, b] as const,
      [2, b, a] as const,
      [3, a, b] as const,
    ]) {
      const renews = id === 3;
      const leaseMs = LEASE_MS[renews && hasWatchdog ? "renewed" : "healthy"];
      await this.#order(holder, "acquire", id, leaseMs, "true");
      await this.#order(rival, "acquire", id, LEASE_MS.healthy, "false");
      if (renews && hasWatchdog) await this.#awaitRenewal(holder);
      else if (renews) await this.#order(holder, "renew", id, leaseMs, "true", "none");
      await this.#order(holder, "release", id, leaseMs, "true");
      if (lingers) await sleep(LINGER_MS);
    }
    if (!hasNoLease) {
      this.scene = "overrun";
      await this.#order(a, "acquire", 4, LEASE_MS.overrun, "true");
      await sleep(1.5 * LEASE_MS.overrun);
      await this.#order(b, "acquire", 4, LEASE_MS.healthy, "true");
      for (const worker of [a, b]) await this.#order(worker, "release", 4, 0, "true", "false");
      if (lingers) await sleep(LINGER_MS);
    }
    this.scene = "crash";
    await this.#order(a, "acquire", 5, LEASE_MS.crash, "true");
    await this.#crash(a);
    // A lock that ends with its connection is granted to the first attempt.
    const isFree = (await this.#redis.call("DBSIZE")) === 0;
    for (let left = isFree ? 1 : ATTEMPTS_AFTER_CRASH; left > 0; left -= 1)
      await this.#order(b, "acquire", 5, LEASE_MS.crash, String(isFree));
    if (hasQueue) await this.#order(b, "wait", 5, LEASE_MS.crash, "true");
    await this.#noteKeys();
  }

  async #order(worker: Worker, verb: string, id: number, leaseMs: number, ...expected: string[]) {
    const { lookAlike, fixedName } = this.#subject;
    const order = `${verb} ${fixedName ?? `${lookAlike ?? "order"}:${id}`} ${leaseMs}`;
    const answer = await worker.answer(order);
    if (lookAlike === undefined && !expected.includes(answer))
      throw new Error(`${this.scene}: "${order}" gave ${answer}\n${this.#monitor.stdout}`);
    // Some libraries finish an operation in the background.
    await sleep(verb === "wait" ? 1_000 : 30);
    if (answer !== "none") await this.#note(`${this.scene} ${worker.label} ${verb} ${answer}`);
  }

  async #awaitRenewal({ label }: Worker): Promise<void> {
    const from = this.#monitor.stdout.length;
    await this.#monitor.until(() => /lua\] "p?expire/i.test(this.#monitor.stdout.slice(from)));
    await sleep(100);
    await this.#note(`healthy ${label} renew true`);
  }

  async #crash(worker: Worker): Promise<void> {
    const addresses = async (): Promise<string[]> =>
      String(await this.#redis.call("CLIENT", "LIST")).match(/(?<= addr=)\S+/g) ?? [];
    const before = await addresses();
    await worker.kill();
    await sleep(200);
    const after = await addresses();
    await this.#note(`closed: ${before.filter((one) => !after.includes(one)).join(" ")}`);
  }

  async #noteKeys(): Promise<void> {
    const lasting: string[] = [];
    for (const key of (await this.#redis.call("KEYS", "*")) as string[]) {
      const ttlMs = Number(await this.#redis.call("PTTL", key));
      if (this.#subject.lookAlike || ttlMs === -1 || ttlMs > LASTING_MS) lasting.push(key);
    }
    await this.#note(`keys: ${lasting.sort().join(" ")}`);
  }

  async #note(text: string): Promise<void> {
    await this.#redis.call("ECHO", `# ${text}`.trim());
  }
}

async function record(subject: Subject, server: RedisServer): Promise<string> {
  const { library, version, licence, kind, toolchain, name, rivalName } = subject;
  const commands = await Promise.all([name, rivalName].map((one) => toolchain(one, server.port)));
  const redis = await server.client();
  const own = /(?<= addr=)\S+/.exec(String(await redis.call("CLIENT", "INFO")))?.[0];
  const release = /(?<=redis_version:)\S+/.exec(String(await redis.call("INFO", "server")))?.[0];
  const args = ["-p", String(server.port), "MONITOR"];
  const monitor = new ManagedProcess({ command: "redis-cli", args });
  await monitor.until(() => monitor.stdout !== "");
  const [a, b] = commands.map((one, at) => new Worker("ab".charAt(at), one)) as [Worker, Worker];
  try {
    for (const worker of [a, b]) await worker.answer();
    await new Director(subject, redis, monitor).play(a, b);
    await monitor.until(() => /"# keys:.*\n/.test(monitor.stdout));
  } finally {
    await Promise.all([a.kill(), b.kill(), monitor.end("SIGKILL")]);
  }
  const lines = monitor.stdout.split("\n").slice(1, -1);
  return [
    `# MONITOR output of Redis ${release}, recorded by test/corpus/record.ts.`,
    subject.isOwnLogic
      ? "# The library sends the commands, but the logic and the scripts are the test program's."
      : "# The text of each script is the work of the library's authors.",
    ...[`# library: ${library}`, `# version: ${version}`, `# licence: ${licence}`],
    ...[`# kind: ${kind}`, `# class: ${subject.lookAlike ? "look-alike" : "lock"}`],
    ...lines.flatMap((line) =>
      line.includes(` ${own}] `) ? (/"ECHO" "(.*)"$/.exec(line)?.[1] ?? []) : line,
    ),
    "",
  ].join("\n");
}

const wanted = new RegExp(process.argv[2] ?? "");
const queue = SUBJECTS.filter(({ name }) => wanted.test(name));
await Promise.all(
  Array.from({ length: AT_ONCE }, async () => {
    for (let subject = queue.shift(); subject !== undefined; subject = queue.shift()) {
      try {
        const text = await withRedisServer({}, record.bind(null, subject));
        writeFileSync(new URL(`recordings/${subject.name}.log`, import.meta.url), text);
        console.log(`${subject.name}: ${text.length} bytes`);
      } catch (thrown) {
        console.error(`${subject.name}:`, thrown);
        process.exitCode = 1;
      }
    }
  }),
);
