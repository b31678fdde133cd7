/** The command line of `npm run bench`. */
// runner: slow
import * as assert from "uvu/assert";
import { parseOptions } from "../../bench/options.ts";
import { DEFAULT_PARTS } from "../../bench/peers/parts.ts";
import { suite } from "../support/suite.ts";

function message(...args: string[]): string {
  const parsed = parseOptions(args);
  return parsed.kind === "wrong" ? parsed.message : parsed.kind;
}

suite("benchmark options", (test) => {
  test("by default, the redis, memory and micro suites run for three rounds", () => {
    assert.equal(parseOptions([]), {
      kind: "run",
      options: {
        sections: ["redis", "memory", "micro"],
        short: false,
        rounds: 3,
        json: null,
        svg: null,
        parts: DEFAULT_PARTS,
        directory: null,
      },
    });
  });

  test("a short run has one round unless more are asked for", () => {
    const short = parseOptions(["redis", "--short"]);
    const longer = parseOptions(["redis", "--short", "--rounds", "4"]);
    assert.is(short.kind === "run" ? short.options.rounds : null, 1);
    assert.is(longer.kind === "run" ? longer.options.rounds : null, 4);
  });

  test("suite names, --json and --dir are accepted in any order", () => {
    assert.equal(parseOptions(["--json", "out.json", "memory", "--dir", "/disk", "profile"]), {
      kind: "run",
      options: {
        sections: ["memory", "profile"],
        short: false,
        rounds: 3,
        json: "out.json",
        svg: null,
        parts: DEFAULT_PARTS,
        directory: "/disk",
      },
    });
  });

  test("the word after cost is a commit unless it names a benchmark", () => {
    const [named, plain] = [parseOptions(["cost", "HEAD~2"]), parseOptions(["cost", "memory"])];
    assert.is(named.kind === "run" && named.options.commit, "HEAD~2");
    assert.equal(plain.kind === "run" && plain.options.sections, ["cost", "memory"]);
  });

  test("--part selects parts of the agent suite", () => {
    const parsed = parseOptions(["agent", "--part", "cpu"]);
    assert.equal(parsed.kind === "run" ? parsed.options.agentParts : null, ["cpu"]);
    assert.is(message("agent", "--part", "locks"), 'unknown part "locks"');
    assert.match(message("agent", "peers", "--part", "cpu"), /either/);
  });

  test("--part selects parts of the cost suite", () => {
    const parsed = parseOptions(["cost", "HEAD", "--part", "deployed"]);
    assert.equal(parsed.kind === "run" ? parsed.options.costParts : null, ["deployed"]);
    assert.is(message("cost", "--part", "cpu"), 'unknown part "cpu"');
  });

  test("--part selects parts of the peers suite", () => {
    const parsed = parseOptions(["peers", "--part", "locks", "--part", "failover"]);
    assert.equal(parsed.kind === "run" ? parsed.options.parts : null, ["failover", "locks"]);
    assert.is(message("peers", "--part", "failure"), 'unknown part "failure"');
    assert.match(message("redis", "--part", "failover"), /--part/);
  });

  test("unknown benchmarks and invalid options are rejected", () => {
    assert.is(message("rediss"), 'unknown benchmark "rediss"');
    assert.match(message("--fast"), /--fast/);
    assert.is(message("--rounds", "2"), "--rounds must be 3 to 99");
    assert.is(message("--rounds", "3.5"), "--rounds must be 3 to 99");
    assert.match(message("--json"), /--json/);
    assert.match(message("redis", "--svg", "out.svg"), /--svg/);
    assert.is(message("peers", "--svg", "out.svg"), "run");
    assert.is(message("--help", "redis"), "help");
  });
});
