/** Redrawing text in place: how many terminal rows the cursor moves up. */
import * as assert from "uvu/assert";
import { Screen } from "../../../src/cli/output/screen.ts";
import { suite } from "../../support/suite.ts";

const ESCAPE = "\u001b[";

/** Draws `lines`, then draws a second text and returns the output of that redraw. */
function second(columns: number | undefined, lines: readonly string[]): string {
  const written: string[] = [];
  const size = columns === undefined ? {} : { columns };
  const screen = new Screen({ isTTY: true, ...size, write: (text) => written.push(text) });
  screen.show(`${lines.join("\n")}\n`);
  screen.show("x\n");
  return written[1] ?? "";
}

suite("cli/screen", (test) => {
  test("new text replaces the previous text, including wrapped lines", () => {
    assert.is(second(10, ["a", "", "b".repeat(21)]), `\r${ESCAPE}5A${ESCAPE}0Jx\n`);
    assert.is(second(10, ["b".repeat(10)]), `\r${ESCAPE}1A${ESCAPE}0Jx\n`);
  });

  test("text is truncated to the terminal's height, because rows that scroll off cannot be redrawn", () => {
    const written: string[] = [];
    const size = { isTTY: true, columns: 30, rows: 6 };
    const screen = new Screen({ ...size, write: (text) => written.push(text) });
    screen.show("head\n1\n2\n3\n4\n");
    screen.show("head\n1\n2\n3\n4\n5\n");
    screen.show(`head\n1\n${"b".repeat(61)}\n3\n`);
    screen.show("x\n");

    assert.equal(written, [
      `\r${ESCAPE}0Jhead\n1\n2\n3\n4\n`,
      `\r${ESCAPE}5A${ESCAPE}0Jhead\n1\n2\n3\n… 2 of 6 lines left out\n`,
      `\r${ESCAPE}5A${ESCAPE}0Jhead\n1\n… 2 of 4 lines left out\n`,
      `\r${ESCAPE}3A${ESCAPE}0Jx\n`,
    ]);
  });

  test("a terminal that does not say how wide it is counts as one of 80 columns", () => {
    for (const columns of [0, undefined]) {
      assert.is(second(columns, ["b".repeat(81), ""]), `\r${ESCAPE}3A${ESCAPE}0Jx\n`);
    }
  });
});
