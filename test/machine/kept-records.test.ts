/** Records that a group keeps for clients that may come back must not take the memory that locks need. */
import * as assert from "uvu/assert";
import { isError, OK } from "../../src/base/reply.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { planCommand } from "../../src/commands/table.ts";
import { elementOperation } from "../../src/machine/locks/pops/elements.ts";
import { lookUpOperation, requestStates } from "../../src/machine/locks/find-request.ts";
import type { Asker } from "../../src/machine/locks/lock-operation.ts";
import { attachmentOf } from "../../src/machine/locks/lost-sessions.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { fakeServer, fakeSession, words } from "../commands/fakes.ts";
import { suite } from "../support/suite.ts";
import { lock, Rig, SECOND_OF_TWO } from "./machine-fixture.ts";

const OPTIONS = { commands: machineCommands, stateBytesMax: 20_000 };
const HOME = { node: 1, boot: 1 };
const ROUNDS = 200;

function asker(request: number): Asker {
  return { ...HOME, session: `session-${request}`, request, address: "somewhere:1" };
}

function operationOf(line: string, request = 0): Operation {
  const plan = planCommand(words(line), fakeSession(), fakeServer());
  if (plan.kind === "element-wait") return elementOperation(plan.operation, asker(request));
  if (plan.kind === "lock-wait") return { ...plan.operation, ...asker(request) };
  if (plan.kind === "operation") return plan.operation;
  throw new Error(plan.kind);
}

suite("machine/kept-records", (test) => {
  test("a busy consumer of a list does not fill the group's memory, and its latest reply is kept", () => {
    const rig = new Rig(OPTIONS);
    for (let request = 1; request <= ROUNDS; request += 1) {
      assert.is(rig.apply(operationOf("RPUSH queue element")), 1);
      rig.apply(operationOf("BLPOP queue 1", request));
      if (request < ROUNDS) rig.apply({ kind: "pops-delivered", ...HOME, requests: [request] });
    }

    assert.equal(rig.apply(lock("job", "me", 1_000)), OK);
    const [first, last] = requestStates(rig.read(lookUpOperation(HOME, [asker(1), asker(ROUNDS)])));
    assert.is(first, "unknown");
    assert.match(JSON.stringify(last), "element");
  });

  test("stored replies to blocked pops cannot fill the group's memory", () => {
    const rig = new Rig(OPTIONS);
    for (let request = 1; request <= ROUNDS; request += 1) {
      rig.apply(operationOf("BLPOP queue 0.001", request));
      rig.pass(2);
    }

    const reply = rig.apply(lock("job", "x".repeat(2_000), 1_000));

    assert.not(isError(reply));
  });

  test("a blocking pop frees memory in a group that is at its limit", () => {
    const rig = new Rig(OPTIONS);
    const push = operationOf("RPUSH queue element");
    while (typeof rig.apply(push) === "number");

    rig.apply(operationOf("BLPOP queue 1", 1));

    assert.type(rig.apply(push), "number");
  });

  test("sessions that end with bound locks do not fill the group's memory, and the latest loss stays recorded", () => {
    const rig = new Rig({ ...OPTIONS, ...SECOND_OF_TWO });
    for (let request = 1; request <= ROUNDS; request += 1) {
      const { session } = asker(request);
      assert.ok(Array.isArray(rig.apply(operationOf("LOCK.ACQUIRE a me 0 BIND", request))));
      rig.apply({ kind: "lock-session-end", ...HOME, session, graceMs: 0 });
    }

    const { session } = asker(ROUNDS);
    assert.ok(attachmentOf(rig.apply({ kind: "lock-session-attach", ...HOME, session })).lossRow);
  });
});
