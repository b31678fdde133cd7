/**
 * CRC-32C (Castagnoli), the checksum of everything stored or sent.
 *
 * Slicing by eight: eight tables let one step take eight bytes. Detects every burst of up to 32
 * bits and every error of up to 3 bits in the sizes used here. Polynomial 0x1EDC6F41, reflected;
 * the checksum of "123456789" is 0xE3069283.
 */

const POLYNOMIAL = 0x82f63b78;

const TABLES = buildTables();

/**
 * The checksum of `bytes` from `start` to before `end`, as an unsigned 32-bit number. `seed` is the
 * checksum of what came before, to go on with.
 */
export function crc32c(
  bytes: Uint8Array,
  start: number = 0,
  end: number = bytes.length,
  seed: number = 0,
): number {
  // A bundle makes variables of constants, which the loop would fetch and check at each use.
  const tables = TABLES;
  let crc = ~seed;
  let position = start;
  const wide = end - 7;
  while (position < wide) {
    crc ^=
      (bytes[position] as number) |
      ((bytes[position + 1] as number) << 8) |
      ((bytes[position + 2] as number) << 16) |
      ((bytes[position + 3] as number) << 24);
    crc =
      (tables[0x700 + (crc & 0xff)] as number) ^
      (tables[0x600 + ((crc >>> 8) & 0xff)] as number) ^
      (tables[0x500 + ((crc >>> 16) & 0xff)] as number) ^
      (tables[0x400 + (crc >>> 24)] as number) ^
      (tables[0x300 + (bytes[position + 4] as number)] as number) ^
      (tables[0x200 + (bytes[position + 5] as number)] as number) ^
      (tables[0x100 + (bytes[position + 6] as number)] as number) ^
      (tables[bytes[position + 7] as number] as number);
    position += 8;
  }
  while (position < end) {
    crc = (tables[(crc ^ (bytes[position] as number)) & 0xff] as number) ^ (crc >>> 8);
    position += 1;
  }
  return ~crc >>> 0;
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
