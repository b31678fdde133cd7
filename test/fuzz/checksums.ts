/**
 * Replaces `base/encoding/crc32c.ts` in the fuzzer's build, where every checksum has the same value. Mutated inputs then have
 * valid checksums, and reach the code behind them.
 */
import * as real from "../../src/base/encoding/crc32c.ts";

const FIXED = 0x5a5a5a5a;

/** The real checksums that have been computed while a sample is being converted. */
let computed: Set<number> | null = null;

function noted(checksum: number): number {
  computed?.add(checksum);
  return checksum;
}

export const crc32c: typeof real.crc32c = (...args) =>
  computed === null ? FIXED : noted(real.crc32c(...args));

export const crc32cOfView: typeof real.crc32cOfView = (...args) =>
  computed === null ? FIXED : noted(real.crc32cOfView(...args));

/** Converts files with real checksums. `read` must verify all of their checksums. */
export function withFixedChecksums(files: readonly Uint8Array[], read: () => void): Buffer[] {
  const checksums = (computed = new Set());
  try {
    read();
  } finally {
    computed = null;
  }
  return files.map((file) => {
    const copy = Buffer.from(file);
    for (let at = 0; at + 4 <= copy.length; at += 1)
      if (checksums.has(copy.readUInt32LE(at))) copy.writeUInt32LE(FIXED, at);
    return copy;
  });
}

/** Converts samples that `read` takes one at a time. */
export function fixedSamples(
  samples: readonly Uint8Array[],
  read: (sample: Buffer) => void,
): Buffer[] {
  return samples.flatMap((sample) => withFixedChecksums([sample], () => read(Buffer.from(sample))));
}
