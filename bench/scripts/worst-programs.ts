/** The slowest kinds of script that `npm run bench:scripts` has found, shortened. Each runs with one key. */
export const WORST_PROGRAMS: readonly { readonly name: string; readonly source: string }[] = [
  {
    name: "nested error handlers",
    source: "local function f() math.acos('x') end while true do xpcall(f, f) end",
  },
  { name: "cyclic JSON", source: "local t = {} t[1] = t while true do pcall(cjson.encode, t) end" },
  { name: "hash updates", source: "while true do redis.call('HINCRBY', KEYS[1], 0, -5000) end" },
  {
    name: "sorted set updates",
    source: "for i = 1, 1/0 do redis.call('ZADD', KEYS[1], i, i % 1000) end",
  },
  { name: "small strings", source: "local t = {} for i = 1, 1/0 do t[i] = tostring(t) .. i end" },
];
