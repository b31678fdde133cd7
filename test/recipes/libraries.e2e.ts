/** Runs all recipes of `docs/failover.md` while their node fails, and prints its table. `REWRITE=1` also stores the table. */
// runner: release
// runner: timed (measures recovery times)
// runner: online
import { readFileSync, writeFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { TOOLCHAINS } from "../languages/projects.ts";
import { haproxyVariables, withHaproxy } from "../support/haproxy.ts";
import { suite } from "../support/suite.ts";
import { loseReplies } from "./lost-replies.ts";
import {
  FAULTS,
  ROLES,
  survive,
  TARGET_MS,
  withTestbed,
  type Fault,
  type Recovery,
  type Testbed,
} from "./node-faults.ts";
import { balancedRecipes, nodeRecipes, otherRecipes, type Programs } from "./programs.ts";

const PAGE = new URL("../../docs/failover.md", import.meta.url);
const LABELS = new Map([
  ["redlock5", "redlock 5"],
  ["redlock4", "redlock 4"],
  ["Spring", "Spring Integration"],
  ["HAProxy", "redlock 5 through HAProxy"],
]);
/** Two health checks must fail, and a node that is cut off stays ready for as long as a failover may take. */
const HAPROXY_MS = 6_000;

type Result = Recovery & { readonly fault: Fault };

function labelOf({ recipe }: Result): string {
  const name = recipe.replace(/#\d$/, "");
  return LABELS.get(name) ?? name;
}

function report(results: readonly Result[]): void {
  const rows = [...new Set(results.map(labelOf))].map((label) => {
    const cells = FAULTS.map((fault) => {
      const own = results.filter((result) => labelOf(result) === label && result.fault === fault);
      return `${(Math.max(...own.map(({ waitMs }) => waitMs)) / 1_000).toFixed(1)} s`;
    });
    return `| ${label} | ${cells.join(" | ")} |\n`;
  });
  console.log(`\n| library | ${FAULTS.join(" | ")} |\n${rows.join("")}`);
  if (process.env["REWRITE"] !== "1") return;
  let page = readFileSync(PAGE, "utf8");
  // The recovery times are the first table of the page.
  for (const row of rows)
    page = page.replace(new RegExp(`^\\|${row.split("|")[1]}\\|.*\n`, "m"), row);
  writeFileSync(PAGE, page);
}

async function playAll(testbed: Testbed, programs: Programs): Promise<void> {
  const results: Result[] = [];
  for (const fault of FAULTS) {
    for (const role of ROLES) {
      const recoveries = await survive(testbed, programs, { fault, role, victim: 1 });
      results.push(...recoveries.map((recovery) => ({ ...recovery, fault })));
    }
  }
  report(results);
  const late = results.filter(
    ({ recipe, fault, waitMs, heldUpMs }) =>
      waitMs - heldUpMs > (recipe.startsWith("HAProxy") ? HAPROXY_MS : TARGET_MS[fault]),
  );
  assert.equal(late, []);
}

suite(
  "recipes/libraries",
  (test) => {
    // All programs at once would compete with the nodes for the CPU.
    test("the Node.js and HAProxy recipes keep their locks and recover in time", async () => {
      await withTestbed(async (testbed) => {
        const { cluster, scratch, ports } = testbed;
        await withHaproxy(haproxyVariables(cluster), async (port) => {
          await playAll(testbed, {
            ...(await nodeRecipes(scratch, ports)),
            ...(await balancedRecipes(scratch, port)),
          });
        });
      });
    });

    test("the Python, Go and Java recipes keep their locks and recover in time", async () => {
      await withTestbed(async (testbed) => {
        await playAll(testbed, await otherRecipes(testbed.scratch, testbed.ports));
      });
    });

    test("lost replies and late requests have the documented effects", async () => {
      assert.equal(await loseReplies(otherRecipes), {
        "redis-py": { acquire: "waits for its own lease", unlock: "fails" },
        redsync: { acquire: "succeeds", unlock: "succeeds" },
        Redisson: { acquire: "counts twice", unlock: "succeeds" },
        Spring: { acquire: "fails", unlock: "fails" },
        ShedLock: { acquire: "fails", unlock: "fails" },
      });
    });
  },
  { timeoutMs: 1_200_000, needs: [...TOOLCHAINS, "haproxy"] },
);
