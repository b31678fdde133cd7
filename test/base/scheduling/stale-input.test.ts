/** When the commands of connections are delayed after a pause of the process. */
import * as assert from "uvu/assert";
import type { Clock, Scheduler } from "../../../src/base/ports.ts";
import { StaleInput } from "../../../src/base/scheduling/stale-input.ts";
import { suite } from "../../support/suite.ts";

class Input {
  isHeld = false;

  readFirst(): void {
    this.isHeld = true;
  }

  goOn(): void {
    this.isHeld = false;
  }
}

suite("base/stale-input", (test) => {
  test("a pause just before a new connection is released holds the other connections first", () => {
    let nowMs = 0;
    const tasks: (() => void)[] = [];
    const iterate = (): void => tasks.shift()?.();
    const [old, accepted] = [new Input(), new Input()];
    const seen: boolean[][] = [];
    const stale = new StaleInput<Input>(
      {
        clock: { boottimeMs: () => nowMs } as Clock,
        scheduler: { defer: (task) => void tasks.push(task) } as Scheduler,
      },
      {
        patienceMs: 200,
        connections: () => [old],
        paused: () => undefined,
        released: () => void seen.push([old.isHeld, accepted.isHeld]),
      },
    );
    stale.hold();
    iterate();
    stale.accepted(accepted);
    iterate();
    iterate();
    nowMs += 10_000;
    iterate();
    assert.equal(seen, [
      [false, true],
      [true, false],
    ]);
  });
});
