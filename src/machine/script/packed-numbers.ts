/** Converts numbers to and from big-endian byte strings, for the `cmsgpack` and `struct` libraries. */

const view = new DataView(new ArrayBuffer(8));

/** A NaN as x86 makes it: its sign differs between processors, so that of the value is not looked at. */
const NAN_BYTES = { 4: "\xff\xc0\0\0", 8: "\xff\xf8\0\0\0\0\0\0" } as const;

function viewText(size: number): string {
  let text = "";
  for (let at = 0; at < size; at += 1) text += String.fromCharCode(view.getUint8(at));
  return text;
}

function intoView(bytes: string): void {
  for (let at = 0; at < bytes.length; at += 1) view.setUint8(at, bytes.charCodeAt(at));
}

/** The low 64 bits of `value` in `size` bytes: the low ones, or all with zeros in front. */
export function integerBytes(value: bigint, size: number): string {
  view.setBigUint64(0, BigInt.asUintN(64, value));
  return viewText(8)
    .slice(Math.max(0, 8 - size))
    .padStart(size, "\0");
}

/** The number that {@link integerBytes} has written, without a sign; of more than 8 bytes, the last 8. */
export function integerOf(bytes: string): bigint {
  intoView(bytes.slice(-8).padStart(8, "\0"));
  return view.getBigUint64(0);
}

/** A number in IEEE 754; in 4 bytes, the nearest there is. */
export function floatBytes(value: number, size: 4 | 8): string {
  if (Number.isNaN(value)) return NAN_BYTES[size];
  if (size === 4) view.setFloat32(0, value);
  else view.setFloat64(0, value);
  return viewText(size);
}

/** The number that {@link floatBytes} has written. */
export function floatOf(bytes: string): number {
  intoView(bytes);
  return bytes.length === 4 ? view.getFloat32(0) : view.getFloat64(0);
}
