/** Shows the progress of long work: one changing line on a terminal, and at most one line per second elsewhere. */
import { Screen, type Output } from "./screen.ts";

const LINE_INTERVAL_MS = 1_000;

export class Progress {
  readonly #output: Output;
  #screen: Screen;
  #shown = { text: "", atMs: -Infinity };

  /** With `json`, lines are appended even on a terminal. */
  constructor({ json = false } = {}) {
    this.#output = json ? { write: (text) => process.stdout.write(text) } : process.stdout;
    this.#screen = new Screen(this.#output);
  }

  /** The last update that was printed. */
  get shown(): string {
    return this.#shown.text;
  }

  update(text: string): void {
    const atMs = performance.now();
    if (!this.#screen.inPlace && atMs - this.#shown.atMs < LINE_INTERVAL_MS) return;
    this.#shown = { text, atMs };
    this.#screen.show(`${text}\n`);
  }

  /** Replaces the progress with a line that stays. */
  finish(text: string): void {
    this.#screen.show(`${text}\n`);
    this.#screen = new Screen(this.#output);
  }
}
