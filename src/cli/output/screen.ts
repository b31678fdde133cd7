/** Displays changing text: redraws it in place on a terminal, and appends each version to other outputs. */

/** The part of a standard stream that is needed. */
export interface Output {
  readonly isTTY?: boolean;
  readonly columns?: number;
  readonly rows?: number;
  write(text: string): unknown;
}

const ESCAPE = "\u001b[";

export class Screen {
  readonly #output: Output;
  /** Lines of the terminal between the start of what was drawn and the cursor. */
  #lines = 0;

  constructor(output: Output) {
    this.#output = output;
  }

  /** True when it draws over itself. */
  get inPlace(): boolean {
    return this.#output.isTTY === true;
  }

  /**
   * Shows `text`, which ends with a line end, in place of the one before. On a terminal it is cut where
   * that ends: what has moved out of its top cannot be drawn over.
   */
  show(text: string): void {
    if (!this.inPlace) {
      this.#output.write(text);
      return;
    }
    const { columns = 0, rows: height = 0 } = this.#output;
    // The cursor takes a line of its own.
    const shown = height > 0 ? cut(text, { columns, lines: Math.max(2, height - 1) }) : text;
    const up = this.#lines === 0 ? "\r" : `\r${ESCAPE}${this.#lines}A`;
    this.#output.write(`${up}${ESCAPE}0J${shown}`);
    this.#lines = rows(shown, columns);
  }

  /** The terminal itself has moved on by so many lines, as it does when a person presses Enter. */
  scrolled(lines: number): void {
    this.#lines += lines;
  }
}

/** As many lines of a text as there is room for, the last of which says how many are left out. */
function cut(text: string, room: { readonly columns: number; readonly lines: number }): string {
  if (rows(text, room.columns) <= room.lines) return text;
  const lines = text.split("\n").slice(0, -1);
  let kept = 0;
  for (let taken = 1; kept < lines.length; kept += 1) {
    taken += rows(`${lines[kept] ?? ""}\n`, room.columns);
    if (taken > room.lines) break;
  }
  return [
    ...lines.slice(0, kept),
    `… ${lines.length - kept} of ${lines.length} lines left out`,
    "",
  ].join("\n");
}

/** How many lines of the terminal a text takes; long lines are broken by it, after 80 if it does not say. */
function rows(text: string, width: number): number {
  // Some report a width of 0, such as those of `script` and of containers.
  const columns = width > 0 ? width : 80;
  const lines = text.split("\n").slice(0, -1);
  return lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(line.length / columns)), 0);
}
