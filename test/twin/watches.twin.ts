/** A reference model of WATCH for missing keys. As in Redis, each creation of a key marks the watches on it. */
export interface TwinWatch {
  readonly key: string;
  /** The version that the machine has returned. */
  readonly version: string;
  hasExisted: boolean;
}

export class WatchesTwin {
  readonly open: TwinWatch[] = [];

  watch(key: string, version: string): void {
    this.open.push({ key, version, hasExisted: false });
  }

  created(key: string): void {
    for (const watch of this.open) if (watch.key === key) watch.hasExisted = true;
  }
}
