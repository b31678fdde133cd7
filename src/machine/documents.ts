/**
 * Named text documents in a group's state, such as its slot ownership and the cluster map. Each is stored as
 * one row.
 */
import type { Digest } from "./digest.ts";
import { COPY, rowFormat } from "./row-fields.ts";
import type { RowLedger } from "./row-ledger.ts";
import { markOf, NOT_STORED } from "./row-ledger.ts";

/** A row stores the index of its name in this list, so only append to it. */
const NAMES = ["ownership", "packet", "cluster-map", "vote-fence", "cluster-nodes"] as const;

export type DocumentName = (typeof NAMES)[number];

export interface Document {
  readonly row: number;
  readonly name: DocumentName;
  version: number;
  text: string;
  storedMark: number;
}

export const DOCUMENT_ROW = rowFormat((fields, from: Document) => ({
  kind: "document" as const,
  row: fields.varint(from.row),
  name: fields.word(NAMES, from.name),
  version: fields.varint(from.version),
  text: fields.text(from.text),
}));

type DocumentRow = ReturnType<typeof DOCUMENT_ROW>;

export class Documents {
  readonly #rows: RowLedger;
  readonly #byName = new Map<DocumentName, Document>();
  readonly #dirty = new Set<Document>();
  readonly #onChange: (name: DocumentName) => void;

  constructor(rows: RowLedger, onChange: (name: DocumentName) => void) {
    this.#onChange = onChange;
    this.#rows = rows;
  }

  get dirtySize(): number {
    return this.#dirty.size;
  }

  /** Returns the empty string for a document that was never written. */
  get(name: DocumentName): string {
    return this.#byName.get(name)?.text ?? "";
  }

  /** Scripts must not call this, because the change cannot be rolled back. */
  set(name: DocumentName, text: string): void {
    let document = this.#byName.get(name);
    if (document === undefined) {
      document = { row: this.#rows.take(), name, version: 0, text, storedMark: NOT_STORED };
      this.#byName.set(name, document);
    }
    document.version += 1;
    document.text = text;
    this.#dirty.add(document);
    this.#onChange(name);
  }

  takeChanged(): DocumentRow[] {
    const changed = [...this.#dirty].map((document) => {
      const mark = markOfDocument(document);
      this.#rows.store(document.storedMark, mark);
      document.storedMark = mark;
      return DOCUMENT_ROW(COPY, document);
    });
    this.#dirty.clear();
    return changed;
  }

  /** Restores a checkpoint row. Returns false if another row has the same name. */
  restoreRow({ row, name, version, text }: DocumentRow): boolean {
    const storedMark = markOfDocument({ row, version });
    this.#rows.store(NOT_STORED, storedMark);
    if (this.#byName.has(name)) return false;
    this.#byName.set(name, { row, name, version, text, storedMark });
    return true;
  }

  digest(digest: Digest): void {
    for (const { row, name, version, text } of this.#byName.values()) {
      digest.addNumber(row);
      digest.addString(name);
      digest.addNumber(version);
      digest.addString(text);
    }
  }
}

function markOfDocument({ row, version }: Pick<Document, "row" | "version">): number {
  return markOf({ row, tokenCounter: version, deadlineMs: 0, writtenMs: 0 });
}
