/**
 * Named text documents in a group's state, such as its slot ownership and the cluster map. Each is stored as
 * one row.
 */
import type { Digest } from "../checks/digest.ts";
import { COPY, rowFormat } from "./row-fields.ts";
import type { RowLedger } from "./row-ledger.ts";
import { markOf, NOT_STORED } from "./row-ledger.ts";

/** A row stores the index of its name in this list, so only append to it. */
const NAMES = [
  "ownership",
  "packet",
  "cluster-map",
  "vote-fence",
  "cluster-nodes",
  "redlock-quorum",
  "split-seed",
  "history-options",
  "history",
  "node-ids",
  "recovery",
  "last-backup",
  "counter-mark",
  "member-directories",
  "receipt-horizons",
  "step-limit",
  "tenant-usage",
  "level-hold",
  "arrivals",
  "history-secrets",
] as const;

export type DocumentName = (typeof NAMES)[number];

export interface Document {
  readonly row: number;
  readonly name: DocumentName;
  version: number;
  text: string;
}

interface KeptDocument extends Omit<Document, "text"> {
  /** The text, or a function that produces it on first use. */
  content: string | (() => string);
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
  readonly #byName = new Map<DocumentName, KeptDocument>();
  readonly #dirty = new Set<KeptDocument>();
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
    const document = this.#byName.get(name);
    return document === undefined ? "" : textOf(document);
  }

  /**
   * Replaces a document. A rollback does not undo this, so a caller inside a script must undo it itself. Pass a
   * function to serialise a document only when a checkpoint or digest needs it. The function must return the same text
   * whenever it is called.
   */
  set(name: DocumentName, content: KeptDocument["content"]): void {
    let document = this.#byName.get(name);
    if (document === undefined) {
      document = { row: this.#rows.take(), name, version: 0, content, storedMark: NOT_STORED };
      this.#byName.set(name, document);
    }
    document.version += 1;
    document.content = content;
    this.#dirty.add(document);
    this.#onChange(name);
  }

  /** Marks every row as changed. */
  touchAll(): void {
    for (const document of this.#byName.values()) this.#dirty.add(document);
  }

  takeChanged(): DocumentRow[] {
    const changed = [...this.#dirty].map((document) => {
      const mark = markOfDocument(document);
      this.#rows.store(document.storedMark, mark);
      document.storedMark = mark;
      return DOCUMENT_ROW(COPY, { ...document, text: textOf(document) });
    });
    this.#dirty.clear();
    return changed;
  }

  /** Restores a checkpoint row. Returns false if another row has the same name. */
  restoreRow({ row, name, version, text }: DocumentRow): boolean {
    const storedMark = markOfDocument({ row, version });
    this.#rows.store(NOT_STORED, storedMark);
    if (this.#byName.has(name)) return false;
    this.#byName.set(name, { row, name, version, content: text, storedMark });
    return true;
  }

  digest(digest: Digest): void {
    for (const document of this.#byName.values()) {
      digest.addNumber(document.row);
      digest.addString(document.name);
      digest.addNumber(document.version);
      digest.addString(textOf(document));
    }
  }
}

function textOf(document: KeptDocument): string {
  if (typeof document.content !== "string") document.content = document.content();
  return document.content;
}

function markOfDocument({ row, version }: Pick<Document, "row" | "version">): number {
  return markOf({ row, tokenCounter: version, deadlineMs: 0, writtenMs: 0 });
}
