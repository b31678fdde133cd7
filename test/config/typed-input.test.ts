/** Durations, sizes, retention periods and key patterns as people type them. */
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import type { Configuration } from "../../src/config/configuration.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { parseDuration, parseTypedSize } from "../../src/config/quantities.ts";
import { matchesGlob } from "../../src/machine/keyspace/glob.ts";
import {
  matchesPatternList,
  selectingPatterns,
  splitPatterns,
} from "../../src/machine/keyspace/pattern-list.ts";
import { suite } from "../support/suite.ts";

const DAY_MS = 86_400_000;

function load(argv: readonly string[], file = "", env = {}): Configuration {
  const loaded = loadConfiguration({
    argv: ["--config", "node.conf", ...argv],
    env,
    workingDirectory: "/srv",
    readFile: () => Buffer.from(file),
  });
  if (!loaded.ok) throw new Error(loaded.message);
  return loaded.configuration;
}

suite("config/typed-input", (test) => {
  test("durations may have decimals, several units and full unit names", () => {
    const cases = {
      "1.5s": 1_500,
      ".5s": 500,
      "1.1h": 3_960_000,
      "1m30s": 90_000,
      "1h 30 min": 5_400_000,
      "5M": 300_000,
      "2000µs": 2,
      "2 Weeks": 14 * DAY_MS,
      "1.5": null,
      "-2s": null,
      "1e3s": null,
      "1s x": null,
      s: null,
    };
    for (const [text, ms] of Object.entries(cases))
      assert.is(parseDuration(text, "milliseconds"), ms, text);
  });

  test("sizes may have decimals and the suffixes of Kubernetes", () => {
    const cases = {
      "64Mi": 2 ** 26,
      "64 MiB": 2 ** 26,
      "64mb": 2 ** 26,
      "64M": 64e6,
      "1.5Gi": 1.5 * 2 ** 30,
      "7b": 7,
      "1.5": null,
      "1i": null,
    };
    for (const [text, bytes] of Object.entries(cases)) assert.is(parseTypedSize(text), bytes, text);
  });

  test("an ambiguous duration or size is rejected with its cause", () => {
    assert.throws(() => load(["--timeout", "1,500s"]), /decimals or thousands/);
    assert.throws(() => load(["--history-buffer", "1,5gb"]), /decimals or thousands/);
    assert.throws(() => load(["--timeout", "1:30"]), /hours or minutes/);
    assert.throws(() => load(["--timeout", "1m30"]), /last number has no unit/);
  });

  test("an unambiguous retention of at least a day applies", () => {
    const cases = {
      "0": 0,
      "86400": 1,
      "1440m": 1,
      "720h0m0s": 30,
      "30D": 30,
      "2w": 14,
      "6 months": 186,
      "1y6mo": 552,
    };
    for (const [text, days] of Object.entries(cases)) {
      const { historyKeepMs, warnings } = load([], `history-keep ${text}`);
      assert.equal([historyKeepMs, warnings], [days * DAY_MS, []], text);
    }
  });

  test("an ambiguous retention deletes nothing, even if short ones are allowed", () => {
    const cases = {
      "6M": "6mo, or 6min",
      "6m": "6mo",
      "1y6m": "6mo",
      "1M15d": "1mo",
      "30": "30d, or 30s",
    };
    for (const [text, advice] of Object.entries(cases)) {
      for (const allows of ["yes", "no"]) {
        const { historyKeepMs, warnings } = load(
          ["--history-keep", text],
          `history-allow-short-keep ${allows}`,
        );
        assert.is(historyKeepMs, 0, text);
        assert.match(warnings.join(), advice);
      }
    }
  });

  test("a retention of less than a day applies only when it is confirmed", () => {
    for (const [text, ms] of Object.entries({ "6min": 360_000, "1h30m": 5_400_000 })) {
      const { historyKeepMs, warnings } = load(["--history-keep", text]);
      assert.is(historyKeepMs, 0);
      assert.match(warnings.join(), "--history-allow-short-keep yes");
      assert.is(load(["--history-keep", text], "history-allow-short-keep yes").historyKeepMs, ms);
    }
  });

  test("every way to write a list of patterns gives the same list", () => {
    for (const [name, variable, field] of [
      ["history-keys", "PAXLOCK_HISTORY_KEYS", "historyKeys"],
      ["nx-wait-keys", "PAXLOCK_NX_WAIT_KEYS", "nxWaitKeys"],
    ] as const) {
      const lines = ["a* b*", "a*, b*", '"a*, b*"', `a*\n${name} b*`];
      for (const configuration of [
        load([`--${name}`, "a*, b*,"]),
        load([`--${name}`, "a*", `--${name}=b*`]),
        load([], "", { [variable]: "a*\nb*\n" }),
        ...lines.map((line) => load([], `${name} ${line}`)),
      ]) {
        assert.equal(
          [selectingPatterns(configuration[field]), configuration.warnings],
          [["a*", "b*"], []],
        );
      }
      assert.is(load([`--${name}`, "a*", `--${name}=`])[field], "");
      assert.throws(() => load([], `${name} a* # not sessions`), /comments on their own line/);
    }
  });

  test("escapes, classes, hash tags and inner spaces do not split a pattern", () => {
    const patterns = ["a\\,b", "[a,b]*", "{a,b}:*", "my lock:*", "end\\ ", "voil\xc3\xa0"];
    assert.equal(splitPatterns(patterns.join(" , ")), patterns);
  });

  test("a line in the configuration file keeps the last byte of its last character", () => {
    assert.is(load([], "history-keys voilà \n").historyKeys, "voil\xc3\xa0");
  });

  test("a list in another syntax gets a warning", () => {
    for (const text of ["a* b*", "a*;b*", "a*|b*", "{a,b}:*", '"a*"']) {
      assert.match(load(["--history-keys", text]).warnings.join(), "is one pattern", text);
    }
    assert.equal(load(["--history-keys", "my\\ lock:[,;]*"]).warnings, []);
  });

  test("a value that is parsed as a pattern list still selects every key that it selected as one pattern", () => {
    const text = (units: string) =>
      fc.string({ unit: fc.constantFrom(...units), minLength: 1, maxLength: 5 });
    fc.assert(
      fc.property(text("a**,, ?\\[]"), text("a, "), (list, key) => {
        const isSelected = selectingPatterns(list).some((pattern) => matchesGlob(pattern, key));
        assert.ok(isSelected || !matchesGlob(list, key));
        assert.is(matchesPatternList(list, key), isSelected);
      }),
      { numRuns: 20_000 },
    );
  });
});
