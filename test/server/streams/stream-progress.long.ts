/**
 * Tries every short pipeline, with switches at every point, and with each node accepting or rejecting each redirect.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { StreamProgress } from "../../../src/server/streams/stream-progress.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import type { Scene } from "./stream-model.ts";
import { explore, KINDS } from "./stream-model.ts";

const SOURCE = new URL("../../../src/server/streams/stream-progress.ts", import.meta.url);

/** With `ALL_SCHEDULES=1`, every pipeline gets two switches, which takes a few minutes. */
const IS_COMPLETE = process.env["ALL_SCHEDULES"] === "1";

/** `pipeline` saves the time of the search. */
const PLANTED_BUGS = [
  {
    title: "no barrier follows a transaction with a login or SELECT",
    pipeline: "MAEW",
    find: ": this.#hasQueuedRedirect;",
    replace: ": false;",
  },
  {
    title: "new commands run before the agent has the rejection of a resent redirect",
    pipeline: "SWW",
    find: " && this.#delivered >= state.rejection",
    replace: "",
  },
  {
    title: "commands run behind a refused login or wait before the agent has its reply",
    pipeline: "SWAW",
    find: "this.#needsBarrier(command) ? offset : state.rejection",
    replace: "state.rejection",
  },
  {
    title: "a stream switches while its resent commands are refused",
    pipeline: "SW",
    find: "this.#unnamedThrough = Math.max(this.#unnamedThrough, through);",
    replace: "",
  },
  {
    title: "no barrier follows a new redirect that is rejected",
    pipeline: "SW",
    find: "else if (offset >= this.#resentThrough) this.#raiseBarrier(offset);",
    replace: 'else if (offset >= this.#resentThrough) return "continue";',
  },
  {
    title: "a command without a receipt starts before its tie",
    pipeline: "F",
    find: "return this.#tiedAt !== offset;",
    replace: "return false;",
  },
  {
    title: "a resent command without a receipt runs again",
    pipeline: "P",
    find: 'this.isResent(offset) ? REFUSE.resent : this.#run(offset, "unnamed")',
    replace: 'this.#run(offset, "unnamed")',
  },
  {
    title: "a lock request has no name",
    pipeline: "L",
    find: 'return this.#run(offset, "named-wait");',
    replace: 'return this.#run(offset, "unnamed");',
  },
  {
    title: "a stream releases the receipts of resent commands",
    pipeline: "WW",
    find: "return this.#keptThrough;",
    replace: "return 0;",
  },
];

/** Leaves out an EXEC without a MULTI, and pipelines whose last command writes nothing. */
function pipelines(length: number): string[] {
  let all = [""];
  for (let count = 0; count < length; count += 1)
    all = all.flatMap((start) => Object.keys(KINDS).map((letter) => start + letter));
  return all.filter((pipeline) => /[WEBFLP]$/.test(pipeline) && !/(^|E)[^M]*E/.test(pipeline));
}

function* scenes(): Generator<Omit<Scene, "Progress">> {
  for (const pipeline of [1, 2, 3, 4].flatMap(pipelines)) {
    // A node refuses commands only behind SELECT or MULTI, and it takes a third node to run them again.
    const isSwitchedTwice = IS_COMPLETE || pipeline.length < 4 || /^[SM][^F]*[WE]$/.test(pipeline);
    const switches = isSwitchedTwice ? 2 : 1;
    yield { pipeline, switches };
  }
}

/** Returns the number of schedules, or the first violation. */
function exploreAll(Progress: Scene["Progress"], only?: string): number | string {
  let schedules = 0;
  for (const scene of scenes()) {
    if (only !== undefined && scene.pipeline !== only) continue;
    const result = explore({ ...scene, Progress });
    if (typeof result === "string") return result;
    schedules += result;
  }
  return schedules;
}

function withBug({ find, replace }: (typeof PLANTED_BUGS)[number]): Promise<Scene["Progress"]> {
  const parts = readFileSync(SOURCE, "utf8").split(find);
  assert.is(parts.length, 2, `the source contains this once: ${find}`);
  // The checks of the schedules must find the bug without the help of assertions.
  const source = parts
    .join(replace)
    .replace(/^import \{ assert \}.*$/m, "const assert = () => {};");
  return withTemporaryDirectory(async (directory) => {
    const path = join(directory, "stream-progress.mts");
    writeFileSync(path, source);
    const loaded = (await import(pathToFileURL(path).href)) as {
      StreamProgress: Scene["Progress"];
    };
    return loaded.StreamProgress;
  });
}

suite("every schedule of a stream", (test) => {
  test("[S1] [S2] [S8] [S10] no write runs twice, and a resumable stream neither closes nor hangs", () => {
    const result = exploreAll(StreamProgress);

    assert.ok(typeof result === "number" && result > 500_000, String(result));
  });

  for (const bug of PLANTED_BUGS) {
    test(`a planted bug is found: ${bug.title}`, async () => {
      assert.match(String(exploreAll(await withBug(bug), bug.pipeline)), /^\[S[12]\]/);
    });
  }
});
