/** Divides keys and their values into requests of a moderate size. */

const BATCH = { items: 1_000, texts: 20_000, bytes: 512 * 1024 };

export function batches(items: readonly (readonly string[])[]): (readonly string[])[][] {
  const all: (readonly string[])[][] = [];
  let [texts, bytes] = [0, 0];
  for (const item of items) {
    const size = item.reduce((sum, { length }) => sum + length, 0);
    [texts, bytes] = [texts + item.length, bytes + size];
    const last = all.at(-1);
    if (
      last !== undefined &&
      last.length < BATCH.items &&
      texts <= BATCH.texts &&
      bytes <= BATCH.bytes
    ) {
      last.push(item);
    } else {
      all.push([item]);
      [texts, bytes] = [item.length, size];
    }
  }
  return all;
}
