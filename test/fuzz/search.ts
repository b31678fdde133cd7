/** Runs Jazzer.js on one target, in a process of its own. */
import { spawn } from "node:child_process";
import { closeSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Patch } from "./build.ts";
import { buildTarget } from "./build.ts";
import type { NodeCommand } from "./jazzer.ts";
import { JAZZER } from "./jazzer.ts";
import type { FuzzTarget } from "./target.ts";
import { HEAP_MB, inputBytesMax } from "./target.ts";

export interface Search {
  readonly node: NodeCommand;
  readonly target: string;
  /** Emptied first. It receives the corpus, the log and the failing input. */
  readonly directory: string;
  readonly seconds: number;
  readonly seed: number;
  readonly patch?: Patch;
  /** One input that takes longer counts as a hang. A script may use all its steps on three instrumented nodes. */
  readonly hangSeconds?: number | undefined;
}

export interface Outcome {
  readonly hasPassed: boolean;
  readonly inputs: number;
  /** The coverage, or why the search has failed. */
  readonly summary: string;
}

/** Also covers buffers and the Lua interpreter. The instrumentation of a whole node takes about 1 GB. */
const RESIDENT_MB = 3 * HEAP_MB;

function dictionaryOf(words: readonly string[]): string {
  const escaped = (word: string): string =>
    Buffer.from(word, "latin1").toString("hex").replace(/../g, "\\x$&");
  return words.map((word) => `"${escaped(word)}"\n`).join("");
}

export async function search(options: Search): Promise<Outcome> {
  const { target, directory, seconds, seed, patch, hangSeconds = 60 } = options;
  const corpus = join(directory, "corpus");
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(corpus, { recursive: true });
  const plain = await buildTarget(target, directory);
  const { samples, words } = (await import(pathToFileURL(plain).href)) as FuzzTarget;
  const seeds = samples();
  for (const [index, input] of seeds.entries()) writeFileSync(join(corpus, String(index)), input);
  writeFileSync(join(directory, "words"), dictionaryOf(["\xfe|\xfd", ...(words?.() ?? [])]));
  const program = patch ? await buildTarget(target, join(directory, "planted"), patch) : plain;
  const args = [
    ...[`--max-old-space-size=${HEAP_MB}`, JAZZER, program, corpus, "--sync"],
    ...[`--timeout=${hangSeconds * 1000}`, "--disable_bug_detectors=.*", "--"],
    ...[`-max_total_time=${seconds}`, `-seed=${seed}`, `-max_len=${inputBytesMax(seeds)}`],
    ...[`-rss_limit_mb=${RESIDENT_MB}`, "-dict=words", "-len_control=0", "-print_final_stats=1"],
  ];
  const [command, ...prefix] = options.node;
  // A full pipe would lose the last lines, because libFuzzer exits without waiting.
  const file = openSync(join(directory, "log"), "a");
  const child = spawn(command, [...prefix, ...args], {
    cwd: directory,
    stdio: ["ignore", file, file],
  });
  closeSync(file);
  const status = await new Promise((resolve) => child.on("close", resolve));
  const log = readFileSync(join(directory, "log"), "utf8");
  const inputs = Number(/number_of_executed_units: (\d+)/.exec(log)?.[1] ?? 0);
  const done = /^#(\d+)\s+DONE\s+cov: (\d+)/m.exec(log);
  if (status === 0 && done !== null)
    return { hasPassed: true, summary: `${done[1]} inputs reached ${done[2]} edges`, inputs };
  const [reason = `exit status ${String(status)}`] =
    /(?<=Uncaught Exception: ).*|libFuzzer: (timeout|out-of-memory).*|heap out of memory|Fatal JavaScript .*/.exec(
      log,
    ) ?? [];
  return { hasPassed: false, summary: reason, inputs };
}
