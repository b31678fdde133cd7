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
  /** The number of terminal lines between the start of the displayed text and the cursor. */
  #lines = 0;

  constructor(output: Output) {
    this.#output = output;
  }

  /** True if each update overwrites the previous one. */
  get inPlace(): boolean {
    return this.#output.isTTY === true;
  }

  /**
   * Replaces the displayed text. `text` must end with a newline. It is truncated to the height of a terminal, because
   * lines that have scrolled out of view cannot be overwritten.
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

  /** Records that the terminal has moved the cursor down by `lines`, for example because the user pressed Enter. */
  scrolled(lines: number): void {
    this.#lines += lines;
  }
}

/** Truncates a text to the available lines. The last line then says how many lines were omitted. */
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

/** Returns the number of terminal lines that a text occupies after wrapping. An unknown width counts as 80. */
function rows(text: string, width: number): number {
  // Some terminals report a width of 0, such as those of `script` and of containers.
  const columns = width > 0 ? width : 80;
  const lines = text.split("\n").slice(0, -1);
  return lines.reduce((sum, line) => sum + Math.max(1, Math.ceil(line.length / columns)), 0);
}
