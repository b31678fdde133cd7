/** A script's text shows whether it treats each lock of a batch on its own. */
import * as assert from "uvu/assert";
import { batchLayoutOf } from "../../../../src/machine/script/libraries/batch-loop.ts";
import { suite } from "../../../support/suite.ts";

const SIMPLE = `local held = {}
for at = 1, #KEYS do
  if redis.call("hget", KEYS[at], ARGV[at + 1]) then
    redis.call("pexpire", KEYS[at], ARGV[1], "GT")
    table.insert(held, 1)
  else table.insert(held, 0) end
end
return held`;

const COUNTED = `local next = 3
for at = 1, #KEYS, 2 do
  local owners = tonumber(ARGV[next]); next = next + 1
  for _ = 1, owners do
    redis.call("zadd", KEYS[at], "XX", ARGV[1], ARGV[next])
    redis.call("zadd", KEYS[at + 1], "XX", ARGV[2], ARGV[next])
    next = next + 1
  end
end`;

const PREFIXED = COUNTED.replace(
  'redis.call("zadd", KEYS[at + 1],',
  'local key = KEYS[at + 1] .. ":" .. ARGV[next] redis.call("zadd", key,',
);

suite("machine/script/libraries/batch-loop", (test) => {
  test("a loop with independent iterations has a layout", () => {
    assert.equal(batchLayoutOf(SIMPLE), { leadingArgs: 1, keys: 1, isCounted: false });
    assert.equal(batchLayoutOf(COUNTED), { leadingArgs: 2, keys: 2, isCounted: true });
    assert.equal(batchLayoutOf(PREFIXED), batchLayoutOf(COUNTED));
  });

  test("a script has no layout if a part of its locks could give another result", () => {
    const changes: readonly (readonly [string, string, string])[] = [
      [SIMPLE, "else table", "else do return 0 end table"],
      [SIMPLE, "else table", "else do break end table"],
      [SIMPLE, "else table", "elseif ARGV[1] then else table"],
      [SIMPLE, "else table.insert(held, 0)", ""],
      [SIMPLE, "(held, 0)", "(held, at)"],
      [SIMPLE, "  if redis", "  table.insert(held, 2) if redis"],
      [SIMPLE, "  if redis", "  if #held == 0 and redis"],
      [SIMPLE, "for at", "local seen = 0 for at"],
      [SIMPLE, "return held", "return #held"],
      [SIMPLE, "return held", "for at = 1, #KEYS do end return held"],
      [SIMPLE, '"pexpire", KEYS[at]', '"pexpire", KEYS[1]'],
      [SIMPLE, '"pexpire", KEYS[at]', '"pexpire", KEYS[at + 1]'],
      [SIMPLE, '"pexpire"', '"hincrby"'],
      [SIMPLE, "ARGV[1]", "ARGV[2]"],
      [SIMPLE, "ARGV[1]", "ARGV[#ARGV]"],
      [SIMPLE, "ARGV[1]", "ARGV[at + 2]"],
      [SIMPLE, "  if redis", "  ARGV[1] = ARGV[1] + 100 if redis"],
      [SIMPLE, "  if redis", "  local old ARGV[1], old = ARGV[1] + 100, 0 if redis"],
      [SIMPLE, "  if redis", '  assert(redis.call("exists", KEYS[at]) == 1) if redis'],
      [SIMPLE, "  if redis", "  local tonumber = error tonumber(1) if redis"],
      [SIMPLE, "  if redis", "  local table = string if redis"],
      [SIMPLE, '"pexpire", KEYS[at]', '"pexpire", "shared"'],
      [SIMPLE, '"pexpire", KEYS[at]', '"pexpire", ARGV[at + 1]'],
      [SIMPLE, '"pexpire", KEYS[at]', '"pexpire", KEYS[at] .. ":twin"'],
      [SIMPLE, "ARGV[1]", "ARGV[1] + math.random(100)"],
      [SIMPLE, "ARGV[1]", '#_G["KEYS"]'],
      [PREFIXED, "= KEYS[at + 1] ..", "= KEYS[at] .."],
      [PREFIXED, ".. ARGV[next]", '.. ARGV[next] and "shared"'],
      [PREFIXED, ".. ARGV[next]", '.. ARGV[next] if ARGV[1] then key = "shared" end'],
      [COUNTED, "    next = next + 1", "local next = next + 1"],
      [COUNTED, "ARGV[2]", "ARGV[3]"],
      [COUNTED, "ARGV[2]", "ARGV[next + 1]"],
      [COUNTED, "    next = next + 1", "if owners > 1 then next = next + 1 end"],
      [COUNTED, "  end\n", "  end local after = ARGV[next]\n"],
      [COUNTED.replace("  end\n", "end end\n"), "  local owners", "if ARGV[1] then local owners"],
    ];
    for (const [script, from, to] of changes) {
      assert.ok(script.includes(from), from);
      assert.is(batchLayoutOf(script.replace(from, to)), null, to);
    }
  });
});
