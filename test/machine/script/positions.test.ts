/** Library functions that continue from a position pay for the bytes that they examine. */
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import { TextWindow } from "../../../src/machine/script/text-window.ts";
import { suite } from "../../support/suite.ts";
import { newEngine, shaOf } from "./script-fixture.ts";

const engine = await newEngine();

const LIST = "local s = ('lock:order:1000000,'):rep(ARGV[1])";
const PACKED = "local s = cmsgpack.pack('lock:order:1000000'):rep(ARGV[1])";

/** Each counts the items of `s` in `n`. */
const LOOPS = [
  `${LIST} for _ in s:gmatch('[^,]+') do n = n + 1 end`,
  `${LIST} while at <= #s do at = s:find(',', at, true) + 1 n = n + 1 end`,
  `${LIST} while at <= #s do at = select(2, s:find('%f[%a].-,', at)) + 1 n = n + 1 end`,
  `${LIST} while at <= #s do at = s:match(',()', at) n = n + 1 end`,
  `${LIST} while at <= #s do s:gmatch(',')() s:sub(at, at) s:byte(at) at = at + 19 n = n + 1 end`,
  `${LIST} while at <= #s do _, at = struct.unpack('c19', s, at) n = n + 1 end`,
  `local s = ('name\\0'):rep(ARGV[1]) while at <= #s do _, at = struct.unpack('s', s, at) n = n + 1 end`,
  `${PACKED} at = 0 while at >= 0 do at = cmsgpack.unpack_one(s, at) n = n + 1 end`,
  `${PACKED} at = 0 while at >= 0 do at = cmsgpack.unpack_limit(s, 2, at) n = n + 2 end`,
].map((loop) => `local n, at, _ = 0, 1 ${loop} return n`);

function run(body: string, args: string[]): { reply: unknown; steps: number } {
  let steps = 0;
  const host = { call: (): null => null, spent: (count: number): void => void (steps = count) };
  const { reply } = engine.run({ sha: shaOf(body), body, keys: [], args, readOnly: false }, host);
  return { reply, steps };
}

suite("script/positions", (test) => {
  test("the steps for splitting a string grow in proportion to its length", () => {
    for (const body of LOOPS) {
      const short = run(body, ["1000"]);
      const long = run(body, ["4000"]);

      assert.equal([short.reply, long.reply], [1_000, 4_000], body);
      assert.ok(long.steps < 4.1 * short.steps, body);
    }
  });

  test("a search that fails pays for all that it has examined", () => {
    for (const call of ["s:find('x', 1, true)", "s:find('x+')", "pcall(struct.unpack, 's', s)"]) {
      const body = `local s = ('a'):rep(1e5) ${call}`;
      assert.ok(run(body, []).steps > 1e5 / 32, call);
    }
  });

  test("a window returns what the string does, and copies each byte at most once", () => {
    const random = new Prng("window");
    const textOf = (length: number): string =>
      Array.from({ length }, () => random.pick(["a", "a", "a", "b"])).join("");
    for (let round = 0; round < 300; round += 1) {
      const text = textOf(random.below(1_000));
      let copied = 0;
      const window = new TextWindow(text.length, (from, length) => {
        assert.ok(from >= 0 && length > 0 && from + length <= text.length);
        copied += length;
        return text.slice(from, from + length);
      });
      for (let step = 0; step < 6; step += 1) {
        const at = random.below(text.length + 3);
        const [to, wanted] = [at + random.below(300), textOf(random.below(12))];
        if (step % 3 === round % 3) assert.is(window.indexOf(wanted, at), text.indexOf(wanted, at));
        else if (random.chance(1, 2)) assert.is(window.slice(at, to), text.slice(at, to));
        else assert.is(String(window.charCodeAt(at)), String(text.charCodeAt(at)));
      }
      assert.ok(copied <= text.length);
    }
  });
});
