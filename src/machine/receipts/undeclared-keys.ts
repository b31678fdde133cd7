/** The keys that the scripts of one named command use without declaring them. They too must stay in order [S4]. */
import type { KeyTest } from "./fences.ts";
import type { KeyMarks } from "./key-marks.ts";
import { encodeMarks, markOfKey } from "./key-marks.ts";

export class UndeclaredKeys {
  readonly #isOvertaken: (marks: KeyMarks) => boolean;
  readonly #hasChanged: KeyTest | null;
  #isChanged = false;
  #marks: Set<number> | null = null;

  /**
   * `isOvertaken` returns true if a later command of the stream has run on one of the given keys. Only a read in front of
   * a fence has `hasChanged`.
   */
  constructor(isOvertaken: (marks: KeyMarks) => boolean, hasChanged: KeyTest | null) {
    this.#hasChanged = hasChanged;
    this.#isOvertaken = isOvertaken;
  }

  get marks(): KeyMarks {
    return this.#marks === null ? "" : encodeMarks([...this.#marks]);
  }

  /** True if the command must be rolled back. */
  get isOvertaken(): boolean {
    return this.#isOvertaken(this.marks);
  }

  /** True if a key has changed since the fence [S12]. */
  get isChanged(): boolean {
    return this.#isChanged;
  }

  add(db: number, key: string): void {
    this.#isChanged ||= this.#hasChanged?.(db, key) === true;
    (this.#marks ??= new Set()).add(markOfKey(db, key));
  }
}
