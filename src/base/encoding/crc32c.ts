/**
 * CRC-32C (Castagnoli), the checksum used for all stored and transmitted data.
 *
 * The implementation processes eight bytes per step (slicing-by-8). At the sizes used here, it detects every
 * burst error of up to 32 bits and every error of up to 3 bits. The polynomial is 0x1EDC6F41, reflected; the
 * checksum of "123456789" is 0xE3069283.
 */

const POLYNOMIAL = 0x82f63b78;

/** Shorter inputs are processed byte by byte, because creating a `DataView` would cost more. */
const SHORT_BYTES = 48;

const TABLES = buildTables();

/**
 * Returns the unsigned 32-bit checksum of the bytes from `start` up to but not including `end`. To continue a
 * checksum, pass the result for the preceding bytes as `seed`.
 */
export function crc32c(
  bytes: Uint8Array,
  start: number = 0,
  end: number = bytes.length,
  seed: number = 0,
): number {
  if (end - start < SHORT_BYTES) {
    let crc = ~seed;
    for (let at = start; at < end; at++) crc = step(crc, bytes[at] as number);
    return ~crc >>> 0;
  }
  return crc32cOfView(new DataView(bytes.buffer, bytes.byteOffset, end), start, end, seed);
}

/** Like {@link crc32c}, for callers that already have a `DataView`. The view allows four-byte reads. */
export function crc32cOfView(view: DataView, start: number, end: number, seed = 0): number {
  // The bundler turns module constants into variables, which the loop would reload and check on every use.
  const tables = TABLES;
  let crc = ~seed;
  let position = start;
  for (const wide = end - 7; position < wide; position += 8) {
    const low = crc ^ view.getInt32(position, true);
    const high = view.getInt32(position + 4, true);
    crc =
      (tables[0x300 + (high & 0xff)] as number) ^
      (tables[0x200 + ((high >>> 8) & 0xff)] as number) ^
      (tables[0x100 + ((high >>> 16) & 0xff)] as number) ^
      (tables[high >>> 24] as number) ^
      ((tables[0x700 + (low & 0xff)] as number) ^
        (tables[0x600 + ((low >>> 8) & 0xff)] as number) ^
        ((tables[0x500 + ((low >>> 16) & 0xff)] as number) ^
          (tables[0x400 + (low >>> 24)] as number)));
  }
  for (; position < end; position += 1) crc = step(crc, view.getUint8(position));
  return ~crc >>> 0;
}

function step(crc: number, byte: number): number {
  return (TABLES[(crc ^ byte) & 0xff] as number) ^ (crc >>> 8);
}

function buildTables(): Int32Array {
  const tables = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[byte] = crc;
  }
  for (let index = 256; index < tables.length; index++) {
    const before = tables[index - 256] as number;
    tables[index] = (tables[before & 0xff] as number) ^ (before >>> 8);
  }
  return tables;
}
