/** Two state machines run the scripts from Redisson's jar, one natively and one in Lua, as an older release does. */
// runner: online
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { RESTRICTED_SCRIPTS_MAX } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import { isError } from "../../../src/base/reply.ts";
import { DENIED_IN_SCRIPT } from "../../../src/commands/error-replies.ts";
import { demandFor, EVENT_KINDS } from "../../../src/machine/events.ts";
import { createLuaEngine } from "../../../src/machine/script/engine.ts";
import type { ScriptEngine } from "../../../src/machine/script/port.ts";
import { redisson } from "../../../src/machine/script/libraries/redisson.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { fakeSession } from "../../commands/fakes.ts";
import { Cluster, engine } from "../../commands/tenant-fixture.ts";
import { javaLibraries, output } from "../../sdk/projects.ts";
import { suite } from "../../support/suite.ts";
import { luaModule, shaOf } from "./script-fixture.ts";

const POM = fileURLToPath(new URL("../../libraries/java/pom.xml", import.meta.url));
const CLASS = "org/redisson/RedissonLock.class";

const lua = createLuaEngine(await luaModule, {
  hashes: HASHES,
  redisVersion: "7.2.4",
  luaOnly: true,
});

let luaRuns = 0;

/** Only a run in Lua reports its steps. */
function counted(inner: ScriptEngine): ScriptEngine {
  return {
    compile: inner.compile.bind(inner),
    run(run, host) {
      const spent = host.spent?.bind(host);
      host.spent = (steps) => {
        luaRuns += 1;
        spent?.(steps);
      };
      return inner.run(run, host);
    },
  };
}

/** Returns the lock script and the unlock script. A class file has each string behind its 16-bit length. */
async function readScripts(): Promise<string[]> {
  const jars = await javaLibraries(POM);
  const jar = readdirSync(jars).find((name) => /^redisson-\d/.test(name)) ?? "";
  const cwd = mkdtempSync(join(tmpdir(), "paxlock-test-"));
  await output({ command: "jar", args: ["xf", join(jars, jar), CLASS], cwd });
  const bytes = readFileSync(join(cwd, CLASS));
  rmSync(cwd, { recursive: true });
  const texts = [...bytes.toString("latin1").matchAll(/if |local /g)].map(({ index }) =>
    bytes.toString("latin1", index, index + bytes.readUInt16BE(index - 2)),
  );
  const native = redisson.scripts.filter(({ hashProgram }) => hashProgram !== undefined);
  return native
    .flatMap(({ shas = [] }) => shas)
    .map((sha) =>
      present(
        texts.find((text) => shaOf(text) === sha),
        `${jar} has the script ${sha}`,
      ),
    );
}

type Line = string | readonly string[];

function randomLines(random: Prng, [lock = "", unlock = ""]: readonly string[]): Line[] {
  const usually = (usual: string, ...others: string[]): string =>
    random.below(8) === 0 ? random.pick(others) : usual;
  const key = usually("job", "other", "a\0b", "", "k".repeat(2_000));
  const owner = usually("me:1", "you:2", "mode", "o".repeat(900));
  const time = (): string => usually("500", "30000", "0", "-1", "007", "x", "999999999999999");
  const latch = usually(`redisson_unlock_latch:{job}:${random.below(9)}`, "job", "other");
  const publish = usually("PUBLISH", "SPUBLISH", "SPUBLISH", "publish", "SET");
  const cut = (words: string[]): string[] => (random.below(40) === 0 ? words.slice(0, -1) : words);
  const take = cut(["EVAL", lock, "1", key, time(), owner]);
  const leave = cut([
    "EVAL",
    unlock,
    "3",
    key,
    "channel",
    latch,
    "0",
    time(),
    owner,
    publish,
    time(),
  ]);
  if (random.below(5) > 0) return random.pick([[take], [leave], [leave, `DEL ${latch}`]]);
  return random.pick<Line[]>([
    ["MULTI", take, leave, "EXEC"],
    [`HSET job me:1 ${random.pick(["0", "-3", "x", "9223372036854775807"])}`],
    ["HPEXPIRE job 100 FIELDS 1 me:1"],
    ["HSET job mode read"],
    ["PERSIST job"],
    ["SET job text PX 300"],
    ["LOCK.ACQUIRE job native 300"],
    ["LOCK.SETOPTIONS other MAXWAITERS 3"],
    ["LOCK.BREAK job"],
    ["DEL job other"],
  ]);
}

suite(
  "script/redisson",
  (test) => {
    let scripts: Promise<string[]> | undefined;

    test("the native programs give the same replies, events and state as Lua", async () => {
      const bodies = await (scripts ??= readScripts());
      let nativeRuns = 0;
      let denials = 0;
      for (let seed = 0; seed < 200; seed += 1) {
        const random = new Prng(`redisson ${seed}`);
        const limits = random.pick([null, "", "LOCKS 1", "BYTES 900", "LEASE 1000", "RATE 1"]);
        const denied = random.pick([
          "get",
          "exists",
          "hexists",
          "hincrby",
          "pexpire",
          "pttl",
          "del",
          "set",
          "publish",
        ]);
        const rule = random.pick(["on", "on", `-${denied}`, "resetkeys ~job ~channel ~red*"]);
        const twins = [engine, lua].map((used) => {
          const node = new Cluster({
            scripts: counted(used),
            limits: { expiredPerEntryMax: seed % 2 },
          });
          node.machine.buildEventsFor(demandFor(EVENT_KINDS));
          if (limits === null) return { node, session: fakeSession() };
          node.tenant("team", limits);
          assert.is(node.text(`ACL SETUSER team-user ${rule}`), "OK");
          // A fake session keeps the permissions that it had at its login.
          return { node, session: node.login("team-user") };
        });
        for (const line of Array.from({ length: 40 }, () => randomLines(random, bodies)).flat()) {
          const passedMs = random.pick([0, 0, 1, 50, 501]);
          const [ours, theirs] = twins.map(({ node, session }) => {
            const before = luaRuns;
            const reply = node.pass(passedMs).run(line, session);
            if (isError(reply) && reply.text.startsWith(DENIED_IN_SCRIPT.command.text))
              denials += 1;
            const { events, inspect } = node.machine;
            const counts = [inspect.keyspaceHits, inspect.keyspaceMisses];
            return {
              runs: luaRuns - before,
              seen: [reply, [...events], node.machine.digest(), counts],
            };
          });
          assert.equal(ours?.seen, theirs?.seen, `seed ${seed}`);
          nativeRuns += (theirs?.runs ?? 0) - (ours?.runs ?? 0);
        }
      }
      assert.ok(nativeRuns > 2_000, `${nativeRuns} calls ran natively`);
      assert.ok(denials > 100, `${denials} commands were denied`);
    });

    test("a call runs in Lua wherever its steps could matter", async () => {
      const [lock = ""] = await (scripts ??= readScripts());
      const take = ["EVAL", lock, "1", "job", "500", "me:1"];
      const isLua = (before: readonly Line[], last: Line = take): boolean => {
        const node = new Cluster({ scripts: counted(engine) });
        const session = node.tenant("team");
        for (const line of before) node.run(line, session);
        const runs = luaRuns;
        node.run(last, session);
        return luaRuns > runs;
      };
      const runaways = Array.from({ length: RESTRICTED_SCRIPTS_MAX }, (_, at) => [
        "EVAL",
        `while ${at} do end`,
        "0",
      ]);

      assert.not.ok(isLua([]) || isLua([take]), "a free or held lock");
      assert.ok(isLua(["MULTI", take], "EXEC"), "a transaction");
      assert.ok(isLua(runaways), "a restricted tenant");
      assert.ok(isLua([`HSET job field ${"x".repeat(2_000)}`]), "a large hash");
      assert.ok(isLua([take, "HPEXPIRE job 9 FIELDS 1 me:1"]), "a field with a TTL");
      assert.ok(isLua([], [...take, "x".repeat(2_000)]), "a long argument");
    });
  },
  { needs: ["javac", "mvn"], timeoutMs: 600_000 },
);
