/** The replies of generated scripts, in both protocols and between nodes. Each input byte is a choice of the generator. */
import { assert } from "../../../src/base/assert.ts";
import { Prng } from "../../../src/base/prng.ts";
import { encodeReply } from "../../../src/resp/encoder.ts";
import * as wire from "../../../src/wire/reply-codec.ts";
import { newEngine, ScriptNode } from "../../machine/script/script-fixture.ts";
import { assertWellFormed } from "../replies.ts";
import type { FuzzTarget } from "../target.ts";
import { textOf } from "../target.ts";

const engine = await newEngine();

const SCALARS = [
  ..."nil true false 0 -0 1 -1 0.5 2^31 2^53 -2^53 2^63 -2^63 2^64 1e308 1/0 -1/0 0/0".split(" "),
  ...["''", "'txt'", "'\\r\\n'", "'\\0'", "'\\255'", "redis", "print", "cjson.null", "loop"],
  ...["string.rep('x', 70000)", "coroutine.create(type)"],
];

const FIELDS = "ok err double big_number map set verbatim_string format string".split(" ");

const FUNCTIONS = [
  ..."redis.error_reply redis.status_reply redis.sha1hex tostring tonumber unpack error".split(" "),
  ..."cjson.encode cjson.decode cmsgpack.pack cmsgpack.unpack string.upper".split(" "),
];

const CALLS = ["'set', 'k'", "'get'", "'hset', 'h', 'f'", "'hgetall'", "'zadd', 'z', 1", "'echo'"];

const DEPTH_MAX = 8;

/** Returns the source of a script that returns one value. Missing choices are 0. */
function scriptOf(input: Buffer): string {
  let at = 0;
  const below = (limit: number): number => (input[at++] ?? 0) % limit;
  const pick = (items: readonly string[]): string => items[below(items.length)] ?? "";
  const several = (make: () => string): string[] => Array.from({ length: below(5) }, make);
  const text = (): string => `'${several(() => `\\${below(256)}`).join("")}'`;
  const value = (depth: number): string => {
    const inner = (): string => value(depth + 1);
    const forms = [
      () => pick(SCALARS),
      text,
      () => `{${several(inner).join()}}`,
      () => `{${several(() => `${pick(FIELDS)}=${inner()}`).join()}}`,
      () => `{${pick(["map", "set"])}={${several(() => `[${inner()}]=${inner()}`).join()}}}`,
      () => `{verbatim_string={format=${inner()},string=${inner()}}}`,
      () => `${pick(FUNCTIONS)}(${inner()})`,
      () => `redis.pcall(${pick(CALLS)}, ${inner()})`,
      () => `nest(${below(256)}, ${pick(["1", "'map'", "'set'"])}, ${inner()})`,
    ];
    return forms[below(depth < DEPTH_MAX ? forms.length : 2)]?.() ?? "";
  };
  return `redis.setresp(${2 + below(2)}) local loop = {} loop[1] = loop
    local function nest(n, key, v) for _ = 1, n do v = key == 1 and {v} or {[key]={v}} end return v end
    return ${value(0)}`;
}

export const fuzz: FuzzTarget["fuzz"] = (input) => {
  const reply = new ScriptNode(engine).eval({ body: scriptOf(input) });
  const forwarded = wire.decodeReply(wire.encodeReply(reply));
  assert(forwarded !== undefined, "another node can decode the reply");
  for (const protocol of [2, 3] as const) {
    const bytes = encodeReply(reply, protocol);
    assertWellFormed(textOf(bytes));
    assert(bytes.equals(encodeReply(forwarded, protocol)), "every node sends the same reply");
  }
};

export const samples: FuzzTarget["samples"] = () => {
  const random = new Prng("scripts");
  return Array.from({ length: 50 }, () => Uint8Array.from({ length: 24 }, () => random.below(256)));
};
