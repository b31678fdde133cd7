/** The patterns of names whose variable part is no ID. */
import * as assert from "uvu/assert";
import { matchesGlob } from "../../src/machine/keyspace/glob.ts";
import { suite } from "../support/suite.ts";
import { newCollector, rowsOf, word } from "./statistics-rig.ts";

/** Returns each pattern with its grants. */
function patternsOf(keys: readonly string[], configured: readonly string[] = []): string[] {
  const collector = newCollector(0, configured);
  for (const key of keys) collector.samples.add("acquired", 0, key);
  collector.collect();
  for (const key of keys) assert.ok(matchesGlob(collector.patternOf(0, key), key), key);
  return rowsOf(collector)
    .map(({ pattern, recent }) => `${pattern} ${recent.grants}`)
    .sort();
}

const many = (length: number, name: (word: string) => string): string[] =>
  Array.from({ length }, (_, number) => name(word(number)));

suite("statistics/folding", (test) => {
  test("e-mail addresses and URLs are wildcards from the first name on", () => {
    const keys = [
      "signup:ann.lee@mail.example:send",
      "bob7@mail.example",
      "crawl:https://a.example/b",
    ];

    assert.equal(patternsOf(keys), ["* 1", "crawl:https://* 1", "signup:*:send 1"]);
  });

  test("a prefix with many children is folded with their earlier counts, and its neighbours stay", () => {
    const keys = [
      ...["lock-scheduler", "user:7:profile", "post:7:likes"],
      ...many(50, (name) => `lock-signup-${name}`),
      ...many(50, (name) => `user:${name}:cart`),
      ...many(50, (name) => `post:${name}-is-a-title`),
    ];

    assert.equal(patternsOf(keys), [
      ...["lock-scheduler 1", "lock-signup-* 50", "post:* 50", "post:*:likes 1"],
      ...["user:*:cart 50", "user:*:profile 1"],
    ]);
  });

  test("a dozen jobs and thirty kinds of lock stay apart", () => {
    const keys = [...many(12, (name) => `job:${name}`), ...many(30, (name) => `lock:${name}:7`)];

    assert.is(patternsOf(keys).length, 42);
  });

  test("the first configured pattern that matches applies, and is never folded", () => {
    const keys = [
      "shard1:a",
      "shard1:b",
      "shard22:a",
      "job:mail",
      ...many(30, (id) => `job:${id}`),
    ];

    assert.equal(patternsOf(keys, ["shard1:*", "shard*", "job:mail"]), [
      ...["job:* 30", "job:mail 1", "shard* 1", "shard1:* 2"],
    ]);
  });
});
