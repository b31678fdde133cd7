/** The write freeze must cover the leases that scripts request in entries that were not applied [R4]. */
import * as assert from "uvu/assert";
import { RequestedLeases } from "../../src/backup/requested-leases.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { encodeEntry } from "../../src/wire/entry-codec.ts";
import { commandOf } from "../machine/locks/command-rig.ts";
import { localEntry } from "../machine/machine-fixture.ts";
import { newEngine, ScriptNode, shaOf } from "../machine/script/script-fixture.ts";
import { suite } from "../support/suite.ts";

const ACQUIRE = "return redis.call('set', KEYS[1], 'alice', 'NX', 'PX', ARGV[1] * 1000)";
const EXPIRE = "then return redis.call('expire', KEYS[1], ARGV[1]) end";

function script(body: string, key: string, isCached = false): Operation {
  const source = { sha: shaOf(body), body: isCached ? null : body };
  return { kind: "eval", db: 0, ...source, keys: [key], args: ["30"], readOnly: false };
}

const SETNX = `if redis.call('setnx', KEYS[1], 'bob') == 1 ${EXPIRE}`;

const CASES: Record<string, Operation[]> = {
  "a cached script": [script(ACQUIRE, "free", true)],
  "a script that the entries load": [
    { kind: "script-load", sha: shaOf(SETNX), body: SETNX },
    script(SETNX, "free", true),
  ],
  "a script that extends a held lock": [
    script(`if redis.call('get', KEYS[1]) == 'alice' ${EXPIRE}`, "held"),
  ],
  "a script in a transaction": [
    { kind: "transaction", watched: [], operations: [script(ACQUIRE, "free")] },
  ],
  "a hash field": [commandOf("HPEXPIREAT h 30001 NX FIELDS 1 f")],
  "a script that sets a hash field": [
    script("return redis.call('hsetex', KEYS[1], 'ex', ARGV[1], 'fields', 1, 'f', 'v')", "free"),
  ],
  "a script after a runaway script": [script("while true do end", "free"), script(ACQUIRE, "free")],
};

suite("backup/requested-leases", (test) => {
  for (const [title, operations] of Object.entries(CASES)) {
    test(`the lease of ${title} is found without changing the state`, async () => {
      const node = new ScriptNode(await newEngine());
      node.eval({ body: ACQUIRE, keys: ["held"], args: ["5"] });
      const before = node.machine.digest();
      const leases = new RequestedLeases(node.machine);

      leases.add(encodeEntry(localEntry({ nowMs: node.nowMs, wallMs: 1, operations })));

      assert.is(leases.longestMs, 30_000);
      assert.is(node.machine.digest(), before);
    });
  }
});
