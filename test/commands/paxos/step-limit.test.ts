/** PAXOS.STEPLIMIT, and the replicated limit that it sets. */
// runner: slow
import * as assert from "uvu/assert";
import { OPERATION_STEPS_MAX, RAISED_OPERATION_STEPS_MAX } from "../../../src/base/limits.ts";
import { OK } from "../../../src/base/reply.ts";
import { storedMap } from "../../../src/machine/moves/map-operations.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import { MachineState } from "../../../src/machine/machine-state.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { encodeSeed, firstEntry } from "../../../src/machine/split/seed.ts";
import { setStepLimit } from "../../../src/machine/script/step-limit.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { Group } from "../../machine/moves/move-rig.ts";
import { suite } from "../../support/suite.ts";
import { fakeSession } from "../fakes.ts";
import { Cluster } from "../tenant-fixture.ts";

const DOUBLE = 2 * OPERATION_STEPS_MAX;

/** Each takes about one and a half times the default limit. */
const LOOP = ["EVAL", "for i = 1, 15e6 do end return 1", "0"];
const COMMANDS = ["EVAL", "for i = 1, 75000 do redis.call('get', 'k' .. i) end return 1", "0"];

const HINT = /; an administrator can raise the limit with PAXOS\.STEPLIMIT, which is now 20000000$/;

/** Runs a transaction without scripts that takes about one and a half times the default limit. */
function longTransaction(node: Cluster): string {
  const session = fakeSession();
  node.run(["SADD", "set", ...Array.from({ length: 5_000 }, (_, index) => String(index))]);
  node.run("MULTI", session);
  for (let count = 0; count < 90; count += 1) node.run("SINTERCARD 2 set set", session);
  return JSON.stringify(node.run("EXEC", session));
}

function operation(...args: readonly string[]): Operation {
  return { kind: "command", db: 0, args: ["paxos.steplimit", ...args], keys: [], write: true };
}

/** A node whose election timeout allows the highest limit. */
function patient(): Cluster {
  const node = new Cluster();
  Object.assign(node.server, { electionTimeoutMs: 1_200 });
  return node;
}

suite(
  "commands/step-limit",
  (test) => {
    test("a raised limit lets longer scripts finish, also after a restart, and can be lowered again", () => {
      const node = new Cluster();
      assert.is(node.run("PAXOS.STEPLIMIT"), OPERATION_STEPS_MAX);
      for (const script of [LOOP, COMMANDS]) assert.match(node.text(script), HINT);

      assert.is(node.text(`PAXOS.STEPLIMIT ${DOUBLE}`), "OK");
      const restarted = node.restarted();
      assert.is(restarted.machine.digest(), node.machine.digest());
      assert.is(restarted.run("PAXOS.STEPLIMIT"), DOUBLE);
      assert.is(restarted.run(LOOP), 1);
      assert.match(longTransaction(restarted), /^\[5000,/);
      assert.is(restarted.run(LOOP.with(0, "EVAL_RO")), 1);
      assert.is(restarted.run(COMMANDS, restarted.tenant("team", "RATE 500")), 1);

      restarted.run(`PAXOS.STEPLIMIT ${OPERATION_STEPS_MAX}`);
      assert.match(restarted.text(LOOP), HINT);
    });

    test("the errors name the limit in force and the command", () => {
      const node = new Cluster();
      node.run(`PAXOS.STEPLIMIT ${OPERATION_STEPS_MAX + 4}`);

      assert.match(
        longTransaction(node),
        /more than 20000004 steps.*STEPLIMIT, which is now 20000004/,
      );
      assert.match(
        node.text(LOOP),
        /exceeded its 5000001 steps.*STEPLIMIT, which is now 20000004$/,
      );
      assert.not.match(node.text(["EVAL", "return ('x'):rep(2e7)", "0"]), /STEPLIMIT/);
    });

    test("at the highest limit, an endless script still ends, and its tenant's next call is restricted", () => {
      const node = patient();
      const team = node.tenant("team");
      const endless = ["EVAL", "while true do end", "0"];

      assert.is(node.text(`PAXOS.STEPLIMIT ${RAISED_OPERATION_STEPS_MAX}`), "OK");
      assert.match(node.text(endless, team), /exceeded its 11000000 steps/);
      assert.match(node.text(endless, team), /^QUOTA/);
    });

    test("an unsafe or invalid limit is rejected, as are tenants, scripts and transactions", () => {
      const node = new Cluster();
      const session = fakeSession();
      const raise = `PAXOS.STEPLIMIT ${DOUBLE}`;
      for (const line of ["MULTI", raise]) node.run(line, session);

      assert.match(
        node.text(`PAXOS.STEPLIMIT ${DOUBLE + 1}`),
        /election-timeout of at least 601ms/,
      );
      for (const steps of [OPERATION_STEPS_MAX - 1, RAISED_OPERATION_STEPS_MAX + 1])
        assert.match(patient().text(`PAXOS.STEPLIMIT ${steps}`), /from 20000000 to 80000000/);
      assert.match(node.text("PAXOS.STEPLIMIT many"), /not an integer/);
      assert.match(node.text(`${raise} 1`), /wrong number of arguments/);
      assert.match(node.text(raise, node.tenant("team")), /^NOPERM/);
      assert.match(
        node.text(["EVAL", `redis.call('paxos.steplimit', ${DOUBLE})`, "0"]),
        /not allowed/,
      );
      node.run("EXEC", session);
      assert.is(node.run("PAXOS.STEPLIMIT"), OPERATION_STEPS_MAX);
    });

    test("a group gets the limit with its first slots, and keeps its own afterwards", () => {
      const [first, second] = [new Group(0), new Group(1)];
      assert.equal(first.apply(operation(String(DOUBLE))), OK);
      first.move(second);
      assert.is(second.apply(operation()), DOUBLE);

      second.apply(operation(String(OPERATION_STEPS_MAX)));
      second.move(first);
      assert.is(first.apply(operation()), DOUBLE);
    });

    test("the first group of a cluster that splits off gets the limit", () => {
      const { keyspace } = new MachineState({ hashes: HASHES });
      keyspace.level = FEATURE_LEVEL;
      setStepLimit(keyspace, DOUBLE);
      const seed = encodeSeed(keyspace, { map: storedMap(keyspace), members: [], scripts: [] });
      const group = new Group(0);

      assert.equal(group.apply(...firstEntry(seed).entry.operations), OK);
      assert.is(group.apply(operation()), DOUBLE);
    });
  },
  { timeoutMs: 120_000 },
);
