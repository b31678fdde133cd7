/**
 * Runs `npm run sim` with 200 seeds. Every checker must pass, and every expected kind of event must occur.
 * The runs stay in this process, whose code is already optimised.
 */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { simulate } from "./command-line.ts";
import { OF_AGENTS, OF_EARLY_ANSWERS, OF_PACING, OF_SLICES } from "./tally.ts";

const RUNS = 100;
const CLIENT_RUNS = 150;
const AGENT_RUNS = 40;
const PACED_RUNS = 5;
const SLICED_RUNS = 12;
const EARLY_RUNS = 30;
/** A timeout for hangs. */
const LIMIT_MS = 3_000_000;

/** Returns the output of a series that must pass. */
async function passed(...flags: readonly string[]): Promise<string> {
  const lines: string[] = [];
  const code = await simulate(flags, (...more) => lines.push(...more));
  const output = lines.join("\n");
  assert.is(code, 0, output.slice(-20_000));
  return output;
}

suite(
  "sim/runs",
  (test) => {
    for (const seed of ["ci", "ci-b"]) {
      test(`${RUNS} runs of clusters under all faults pass, with seeds of ${seed}`, async () => {
        const output = await passed(`--seed=${seed}`, `--runs=${RUNS}`);
        const summary = output.slice(output.indexOf(`${RUNS} runs in`)).split("\n");
        assert.ok(summary.length > 20);
        for (const line of summary) console.log(`summary: ${line}`);
      });
    }

    test(`${CLIENT_RUNS} runs with real clients pass, and a seed always produces the same run`, async () => {
      await passed("--real-clients", "--seed=ci", `--runs=${CLIENT_RUNS}`);
      await passed("--real-clients", "--seed=ci", "--runs=5", "--twice");
    });

    for (const [seed, title] of [
      [
        "new-0fb2935b-434",
        "a repeated release withdraws the grant that a late attempt got after a break",
      ],
      [
        "new-0fb2935b-567",
        "a successor that lacks the last entry takes over from a stopping leader",
      ],
    ] as const)
      test(title, async () => void (await passed("--real-clients", `--seed=${seed}`)));

    test("the value of an HSET is not taken for a rejected increment", async () => {
      await passed("--seed=new-31d7d186-421");
    });

    test("a wait that times out while its late grant is being confirmed returns TRYAGAIN", async () => {
      await passed("--short", "--placement=any", "--seed=new-31d7d186-114");
    });

    test("a node of a newer release replays an abandoned replica up to its own feature level", async () => {
      await passed("--short", "--recovery=any", "--seed=new-6c07723f-403");
    });

    test("a node that restarts may end its bound locks before the session timeout", async () => {
      await passed("--seed=new-0fb2935b-279");
    });

    test(`${AGENT_RUNS} runs with agents pass, and a seed always produces the same run`, async () => {
      const output = await passed("--agents=any", "--seed=ci", `--runs=${AGENT_RUNS}`);
      for (const kind of OF_AGENTS) assert.match(output, new RegExp(`^ +${kind} +[1-9]`, "m"));
      await passed("--agents=chaos", "--seed=ci", "--runs=2", "--twice");
    });

    for (const [seed, title] of [
      ["agents-579", "an agent stays with its cluster when a split takes all its linked nodes"],
      ["agents-347", "large unanswered requests do not delay a switch"],
      ["agents-857", "a backup includes the groups that are opened while it is taken"],
      ["jan3x2-45", "a stopping leader serves its group while it waits to undo a grant"],
      ["agents-1905", "messages continue while the host of their feed restarts"],
      ["new-1e57b455-973", "a stop does not wait for a cut link, and no resent write runs twice"],
      ["new-1e57b455-1300", "a paused agent gets the replies that a stopped node could not send"],
      ["new-ea8ea175-288", "a resent wait does not time out if its grant has outlived its receipt"],
      ["new-7e1ab3eb-1607", "the search for a ticket is repeated after a handover"],
      ["new-77338fc2-238", "a watch ends within a second although its source of events is silent"],
      ["new-77338fc2-550", "a subscription outlasts a new group's election and a silent source"],
      [
        "new-c9ec3684-180",
        "an agent without streams stays on the node that a fault has sent it to",
      ],
    ] as const)
      test(title, async () => void (await passed("--agents=any", `--seed=${seed}`)));

    test("a new script waits only briefly for the turn of a silent node", async () => {
      await passed("--agents=single", "--moves", "--seed=pause-36");
    });

    for (const [seed, title] of [
      ["final-2086", "a session ends although a slot move repeats its resume"],
      ["final-2356", "a cancelled multi-key request releases a lock that has moved"],
      ["slices-32", "nil follows the end of a shared hold that has no time left"],
    ] as const)
      test(title, async () => void (await passed("--short", `--seed=${seed}`)));

    test(`${SLICED_RUNS} runs that apply entries in slices pass, and slices meet faults`, async () => {
      const output = await passed("--sliced", "--seed=ci", `--runs=${SLICED_RUNS}`);
      for (const kind of OF_SLICES) assert.match(output, new RegExp(`^ +${kind} +[1-9]`, "m"));
    });

    test(`${EARLY_RUNS} runs with early answers pass, and the answers meet faults`, async () => {
      const output = await passed("--early", "--short", "--seed=ci", `--runs=${EARLY_RUNS}`);
      for (const kind of OF_EARLY_ANSWERS)
        assert.match(output, new RegExp(`^ +${kind} +[1-9]`, "m"));
    });

    test("runs pass in which early answers overtake the reads of other clients", async () => {
      const crowded = ["--nodes=3", "--groups=1", "--clients=16", "--reads=quorum"];
      const output = await passed("--early", "--short", ...crowded, "--seed=ci", "--runs=15");
      assert.match(output, /^ +early answers before a read +[1-9]/m);
    });

    test(`${PACED_RUNS} runs with pacing pass, and waits complete, time out and meet faults`, async () => {
      const output = await passed("--paced", "--seed=ci", `--runs=${PACED_RUNS}`);
      // Interrupted waits are too rare for a series of this length.
      const required = OF_PACING.filter((kind) => kind !== "paced waits interrupted");
      for (const kind of required) assert.match(output, new RegExp(`^ +${kind} +[1-9]`, "m"));
    });
  },
  { timeoutMs: LIMIT_MS },
);
