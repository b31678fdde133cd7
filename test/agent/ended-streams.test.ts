/** The agent's list of ended streams, whose waits a node has yet to cancel. */
import * as assert from "uvu/assert";
import { EndedStreams } from "../../src/agent/ended-streams.ts";
import { CANCEL_STREAMS_MAX } from "../../src/agent/frames.ts";
import type { EndedStream } from "../../src/base/identity/command-name.ts";
import { ENDED_STREAMS_MAX } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";

class FakeLink {
  readonly batches: number[][] = [];
  #done: ((isDone: boolean) => void) | null = null;

  get canCancel(): boolean {
    return this.#done === null;
  }

  cancel(streams: readonly EndedStream[], done: (isDone: boolean) => void): void {
    this.batches.push(streams.map(({ answered }) => answered));
    this.#done = done;
  }

  reply(isDone: boolean): void {
    const done = this.#done;
    this.#done = null;
    done?.(isDone);
  }
}

function create() {
  const world = { nowMs: 0, link: null as FakeLink | null };
  const ended = new EndedStreams({ monotonicMs: () => world.nowMs }, () => world.link);
  const add = (answered: number): void => ended.add({ stream: "", answered, attempt: 1 });
  return { world, ended, add };
}

suite("agent: ended streams", (test) => {
  test("a stream is sent until a node confirms it, and once more later", () => {
    const { world, ended, add } = create();
    const [failing, link] = [new FakeLink(), new FakeLink()];
    world.link = failing;
    add(1);
    add(2);
    world.link = link;
    for (const isDone of [false, true, true]) {
      ended.send();
      link.reply(isDone);
    }
    assert.equal([failing.batches.join(" "), link.batches.join(" ")], ["1", "1,2 1,2"]);

    for (world.nowMs of [60_000, 120_000]) {
      ended.send();
      link.reply(true);
    }
    assert.is(link.batches.join(" "), "1,2 1,2 1,2");
  });

  test("while every request fails, new streams go first and the others take turns", () => {
    const { world, ended, add } = create();
    for (let index = 0; index < 2 * CANCEL_STREAMS_MAX; index += 1) add(index);
    const link = (world.link = new FakeLink());
    const firsts = (): unknown[] => link.batches.map(([first]) => first);
    ended.send();
    link.reply(false);
    link.reply(false);
    assert.equal(firsts(), [0, CANCEL_STREAMS_MAX], "a failure is not retried at once");

    for (let tick = 0; tick < 2; tick += 1) {
      ended.send();
      link.reply(false);
    }
    add(1_000);
    assert.equal(firsts().slice(2), [0, CANCEL_STREAMS_MAX, 1_000]);
  });

  test("without a link, only the latest streams are kept", () => {
    const { world, ended, add } = create();
    for (let index = 0; index < ENDED_STREAMS_MAX + 3; index += 1) add(index);
    const link = (world.link = new FakeLink());
    ended.send();
    while (!link.canCancel) link.reply(true);

    const sent = link.batches.flat();
    assert.equal([sent[0], sent.length], [3, ENDED_STREAMS_MAX]);
    assert.ok(link.batches.every(({ length }) => length <= CANCEL_STREAMS_MAX));
  });
});
