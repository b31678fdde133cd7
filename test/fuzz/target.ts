/** The interface of a fuzz target, and the helpers for its inputs. `README.md` describes the fuzzer. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { released } from "../support/golden.ts";

export interface FuzzTarget {
  /** Throws if the input reveals a bug. A clear error of the product is not a bug. */
  readonly fuzz: (input: Buffer) => void;
  /** Valid inputs, from which the search starts. */
  readonly samples: () => readonly Uint8Array[];
  /** The words of the format, which mutations insert. */
  readonly words?: () => readonly string[];
}

export const ROOT = join(import.meta.dirname, "../..");

/** Divides an input into messages. Unlike a length, it stays valid when a mutation inserts or removes bytes. */
const SEPARATOR = "\xfe|\xfd";

export const bytesOf = (text: string): Buffer => Buffer.from(text, "latin1");

export const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("latin1");

export function joinParts(parts: readonly Uint8Array[]): Buffer {
  return bytesOf(parts.map(textOf).join(SEPARATOR));
}

export function splitParts(input: Uint8Array): Buffer[] {
  return textOf(input).split(SEPARATOR).map(bytesOf);
}

/** Returns the golden files in all directories whose names match. */
export function goldenFiles(directories: RegExp, names = /./): Uint8Array[] {
  const golden = join(ROOT, "test/golden");
  return readdirSync(golden)
    .filter((directory) => directories.test(directory))
    .flatMap((directory) =>
      readdirSync(join(golden, directory))
        .filter((name) => name.endsWith(".hex") && names.test(name))
        .map((name) => released(`${directory}/${name.slice(0, -".hex".length)}`)),
    );
}

/** Runs `read`, and ignores the errors with which the product rejects an input. */
export function unlessRejected(
  rejections: readonly (new (...args: never[]) => Error)[],
  read: () => void,
): void {
  try {
    read();
  } catch (thrown) {
    if (!rejections.some((kind) => thrown instanceof kind)) throw thrown;
  }
}

/** The heap of a process that runs a target. An input that exhausts it fails. */
export const HEAP_MB = 1024;

/** Mutations may make an input somewhat longer than the longest sample. */
export function inputBytesMax(samples: readonly Uint8Array[]): number {
  return 512 + Math.max(...samples.map(({ length }) => length));
}
