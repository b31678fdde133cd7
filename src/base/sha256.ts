/** SHA-256 (FIPS 180-4) for the state machine, which may not import `node:crypto`. */

const PRIMES: number[] = [];
for (let number = 2; PRIMES.length < 64; number += 1) {
  if (PRIMES.every((prime) => number % prime !== 0)) PRIMES.push(number);
}

/** Returns the first 32 fractional bits of a root. Integer arithmetic gives the same result on every platform. */
function rootFraction(prime: number, degree: bigint): number {
  const scaled = BigInt(prime) << (32n * degree);
  let root = 0n;
  for (let bit = 1n << 35n; bit > 0n; bit >>= 1n) if ((root | bit) ** degree <= scaled) root |= bit;
  return Number(BigInt.asIntN(32, root));
}

const INITIAL = PRIMES.slice(0, 8).map((prime) => rootFraction(prime, 2n));
const ROUND_CONSTANTS = Int32Array.from(PRIMES, (prime) => rootFraction(prime, 3n));
const words = new Int32Array(64);

/** Returns 64 lower-case hex digits. `bytes` has one character per byte, and is shorter than 512 MB. */
export function sha256Hex(bytes: string): string {
  const state = Int32Array.from(INITIAL);
  const padded = new DataView(new ArrayBuffer(Math.ceil((bytes.length + 9) / 64) * 64));
  for (let at = 0; at < bytes.length; at += 1) padded.setUint8(at, bytes.charCodeAt(at));
  padded.setUint8(bytes.length, 0x80);
  padded.setUint32(padded.byteLength - 4, bytes.length * 8);
  for (let at = 0; at < padded.byteLength; at += 64) {
    expand(padded, at);
    compress(state);
  }
  return [...state].map((word) => (word >>> 0).toString(16).padStart(8, "0")).join("");
}

function rotate(word: number, bits: number): number {
  return (word >>> bits) | (word << (32 - bits));
}

function expand(input: DataView, at: number): void {
  for (let index = 0; index < 16; index += 1) words[index] = input.getInt32(at + 4 * index);
  for (let index = 16; index < 64; index += 1) {
    const far = words[index - 15] ?? 0;
    const near = words[index - 2] ?? 0;
    words[index] =
      (words[index - 16] ?? 0) +
      (rotate(far, 7) ^ rotate(far, 18) ^ (far >>> 3)) +
      (words[index - 7] ?? 0) +
      (rotate(near, 17) ^ rotate(near, 19) ^ (near >>> 10));
  }
}

function compress(state: Int32Array): void {
  let [a = 0, b = 0, c = 0, d = 0, e = 0, f = 0, g = 0, h = 0] = state;
  for (let index = 0; index < 64; index += 1) {
    const input = (ROUND_CONSTANTS[index] ?? 0) + (words[index] ?? 0);
    const first =
      (h + (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g)) + input) | 0;
    const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
    h = g;
    g = f;
    f = e;
    e = (d + first) | 0;
    d = c;
    c = b;
    b = a;
    a = (first + second) | 0;
  }
  state.set([a, b, c, d, e, f, g, h].map((word, index) => word + (state[index] ?? 0)));
}
