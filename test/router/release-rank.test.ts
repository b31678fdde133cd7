/** [S12] The scripts of lock libraries that the catalogue does not list are ranked by their commands. */
import * as assert from "uvu/assert";
import { recognise } from "../../src/machine/script/libraries/catalogue.ts";
import { RANK, rankOfScript } from "../../src/router/release-rank.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { clientScripts, semaphore } from "../machine/script/client-scripts.ts";
import { suite } from "../support/suite.ts";

const rankOf = (body: string) => rankOfScript(recognise(HASHES.sha1(body), body));

const OWNS = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end";

suite("router/release rank", (test) => {
  test("a library's release script waits for data scripts and deletions", () => {
    const releases = clientScripts.filter(({ client }) => /release|unlock|unset/.test(client));
    const bodies = [
      ...releases.map(({ body }) => body),
      semaphore("multiSemaphore/release/lua.js", "releaseLua"),
      `${OWNS} redis.call("lpush", KEYS[2], 1) return redis.call("del", KEYS[1])`,
      'if redis.call("ZSCORE", KEYS[1], ARGV[1]) then redis.call("ZREM", KEYS[1], ARGV[1]) end',
    ];

    for (const body of bodies) assert.ok(rankOf(body) > RANK.deletion, body);
  });

  test("a library's renewal waits for nothing", () => {
    const bodies = [
      semaphore("semaphore/refresh/lua.js", "refreshLua"),
      semaphore("multiSemaphore/refresh/lua.js", "refreshLua"),
      `${OWNS} if redis.call("ttl", KEYS[1]) >= 0 then redis.call("expire", KEYS[1], ARGV[2]) end`,
    ];

    for (const body of bodies) assert.ok(rankOf(body) <= RANK.data, body);
  });

  test("any other script may be a release, and is awaited by deletions", () => {
    const bodies = [
      "redis.call('set', KEYS[1], ARGV[1]) redis.call('del', KEYS[2])",
      `${OWNS} redis.call('set', KEYS[2], 1) redis.call('expire', KEYS[2], 5)`,
      `${OWNS} redis.call(ARGV[2], KEYS[1])`,
      `${OWNS} local call = redis.call call('del', KEYS[1])`,
    ];

    for (const body of bodies) assert.is(rankOf(body), RANK.script, body);
  });
});
