/** Converts numbers to and from big-endian byte strings, for the `cmsgpack` and `struct` libraries. */

const view = new DataView(new ArrayBuffer(8));

/** Every NaN is encoded as the x86 default NaN, because the actual sign differs between CPUs. */
const NAN_BYTES = { 4: "\xff\xc0\0\0", 8: "\xff\xf8\0\0\0\0\0\0" } as const;

function viewText(size: number): string {
  let text = "";
  for (let at = 0; at < size; at += 1) text += String.fromCharCode(view.getUint8(at));
  return text;
}

function intoView(bytes: string): void {
  for (let at = 0; at < bytes.length; at += 1) view.setUint8(at, bytes.charCodeAt(at));
}

/** Encodes the low 64 bits of `value` in `size` bytes, dropping high bytes or padding with leading zeros. */
export function integerBytes(value: bigint, size: number): string {
  view.setBigUint64(0, BigInt.asUintN(64, value));
  return viewText(8)
    .slice(Math.max(0, 8 - size))
    .padStart(size, "\0");
}

/** Decodes the output of {@link integerBytes} as an unsigned integer. Only the last 8 bytes are used. */
export function integerOf(bytes: string): bigint {
  intoView(bytes.slice(-8).padStart(8, "\0"));
  return view.getBigUint64(0);
}

/** Encodes a number in IEEE 754 format. A size of 4 rounds it to single precision. */
export function floatBytes(value: number, size: 4 | 8): string {
  if (Number.isNaN(value)) return NAN_BYTES[size];
  if (size === 4) view.setFloat32(0, value);
  else view.setFloat64(0, value);
  return viewText(size);
}

/** The inverse of {@link floatBytes}. */
export function floatOf(bytes: string): number {
  intoView(bytes);
  return bytes.length === 4 ? view.getFloat32(0) : view.getFloat64(0);
}
