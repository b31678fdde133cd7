/** Replies, state and steps of scripts are part of the log format. The digest of a released feature level never changes. */
import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { clientScripts } from "./client-scripts.ts";
import { nested } from "./extreme-scripts.ts";
import { runProgram } from "./generator/run.ts";
import { newEngine, shaOf } from "./script-fixture.ts";
import * as vectors from "./vectors.ts";

/** After adding a sample script, compute each digest again with the sources of its release. */
const DIGESTS = [[17, "4b7b1623f08d367d196d43544a2568ffb9f23255"]] as const;

const BODIES = [...Object.values(vectors).flat(), ...clientScripts]
  .map(({ body }) => body)
  .concat(nested)
  .sort();

suite(
  "script/pinned results",
  (test) => {
    for (const [level, expected] of DIGESTS) {
      test(`the sample scripts have the recorded results at feature level ${level}`, async () => {
        const engine = await newEngine();
        const digests = BODIES.map((body) => {
          const request = [["EVAL", body, "3", "a", "b", "c", "1000", "2000", "3000", "4000"]];
          return runProgram(engine, { subject: "", setUp: [], request }, { level }).digest;
        });

        assert.is(shaOf(digests.join()), expected);
      });
    }
  },
  { timeoutMs: 120_000 },
);
