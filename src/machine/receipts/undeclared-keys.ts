/** The keys that the scripts of one named command use without declaring them. They too must stay in order [S4]. */
import type { KeyMarks } from "./key-marks.ts";
import { encodeMarks, markOfKey } from "./key-marks.ts";

export class UndeclaredKeys {
  readonly #isOvertaken: (marks: KeyMarks) => boolean;
  #marks: Set<number> | null = null;

  /** `isOvertaken` returns true if a later command of the stream has run on one of the given keys. */
  constructor(isOvertaken: (marks: KeyMarks) => boolean) {
    this.#isOvertaken = isOvertaken;
  }

  get marks(): KeyMarks {
    return this.#marks === null ? "" : encodeMarks([...this.#marks]);
  }

  /** True if the command must be rolled back. */
  get isOvertaken(): boolean {
    return this.#isOvertaken(this.marks);
  }

  add(db: number, key: string): void {
    (this.#marks ??= new Set()).add(markOfKey(db, key));
  }
}
