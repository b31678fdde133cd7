/** Names that every JavaScript object inherits are ordinary input: as commands, subcommands, options and settings. */
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { isError } from "../../src/base/reply.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import type { ArgumentSpec } from "../../src/commands/metadata.ts";
import type { ClientNode, Plan } from "../../src/commands/plan.ts";
import type { NodeStatus } from "../../src/admin/status.ts";
import type { ListenerKind } from "../../src/commands/session.ts";
import { ALL, planCommand } from "../../src/commands/table.ts";
import type { LoadInput } from "../../src/config/load.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { Settings } from "../../src/config/settings.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { evalOperation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { encodeReply } from "../../src/resp/encoder.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { Rig } from "../machine/machine-fixture.ts";
import { newEngine } from "../machine/script/script-fixture.ts";
import { suite } from "../support/suite.ts";
import { fakeServer, fakeSession } from "./fakes.ts";

const INHERITED = Object.getOwnPropertyNames(Object.prototype);
const LISTENERS: readonly ListenerKind[] = ["plain", "redlock", "sentinel", "cluster"];
const SPECS = ALL.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
const NODE: ClientNode = { node: 1, host: "a", ports: new Map([["cluster", 1]]) };

/** The parts of the status that PAXOS.NEWID reads. */
const STATUS = { nodes: [] } as unknown as NodeStatus;

const SERVER = fakeServer({ groups: 1, sha1: HASHES.sha1, status: () => STATUS });

const engine = await newEngine();

function newRig(): Rig {
  return new Rig({ commands: machineCommands, scripts: engine });
}

/** Executes a command's plan on one state machine. If the plan needs more than that, returns its kind. */
function carryOut(plan: Plan, rig: Rig): Reply {
  const execute = (operation: Operation): Reply =>
    isWrite(operation) ? rig.apply(operation) : rig.read(operation);
  if (plan.kind === "reply") return plan.reply;
  if (plan.kind === "alone") return carryOut(plan.plan(), rig);
  if (plan.kind === "nodes") return plan.merge([NODE], NODE);
  if (plan.kind === "steps") return carryOut(plan.next(carryOut(plan.first, rig)), rig);
  if (plan.kind === "script") return execute(evalOperation({ ...plan, db: 0 }));
  if (plan.kind === "every-group") return plan.merge([execute(plan.operation)]);
  if (plan.kind !== "operation" && plan.kind !== "group" && plan.kind !== "lock-wait") {
    return plan.kind;
  }
  const reply = execute(plan.operation);
  return plan.finish === undefined ? reply : plan.finish(reply);
}

/** The RESP type of the reply, or the error code. */
function outcomeOf(args: readonly string[], listener: ListenerKind, rig: Rig): string {
  const reply = carryOut(planCommand(args, fakeSession({ listener }), SERVER), rig);
  if (isError(reply)) return reply.text.split(" ", 1).join();
  return encodeReply(reply, 3).toString("latin1", 0, 1);
}

/** Returns the arguments with each `Object.prototype` property name replaced by an ordinary word. */
function withOrdinaryNames(args: readonly string[]): string[] {
  return args.map((word) => (INHERITED.includes(word) ? `${word}x` : word));
}

function assertOrdinary(
  args: readonly string[],
  listener: ListenerKind,
  rigs: readonly [Rig, Rig],
): void {
  const expected = outcomeOf(withOrdinaryNames(args), listener, rigs[0]);
  assert.is(
    outcomeOf(args, listener, rigs[1]),
    expected,
    `${args.join(" ")} on the ${listener} port`,
  );
}

function tokensOf(specs: readonly ArgumentSpec[] = []): string[] {
  return specs.flatMap(({ token, arguments: inner }) => [
    ...(token === undefined ? [] : [token]),
    ...tokensOf(inner),
  ]);
}

/**
 * A command with a mix of `Object.prototype` property names, its own options, and values that pass as keys and numbers.
 */
const calls = fc.constantFrom(...SPECS).chain((spec) => {
  const word = fc.oneof(
    fc.constantFrom(...INHERITED),
    fc.constantFrom("0", "1", "1000", "key"),
    fc.constantFrom("1", ...tokensOf(spec.arguments)),
  );
  const name = spec.name.split("|");
  const minLength = Math.abs(spec.arity) - name.length;
  const maxLength = spec.arity > 0 ? minLength : minLength + 5;
  return fc.array(word, { minLength, maxLength }).map((rest) => [...name, ...rest]);
});

function load(input: Partial<LoadInput>): ReturnType<typeof loadConfiguration> {
  const readFile = (): Uint8Array => new Uint8Array();
  return loadConfiguration({ argv: [], env: {}, workingDirectory: "/srv", readFile, ...input });
}

suite("commands/inherited-names", (test) => {
  test("an Object.prototype property name is an unknown command or subcommand on every port", () => {
    const rigs = [newRig(), newRig()] as const;
    for (const listener of LISTENERS) {
      for (const name of INHERITED) assertOrdinary([name], listener, rigs);
      for (const { name: command } of ALL) {
        // These two names are unchanged when a command name is converted to lower case.
        for (const name of ["__proto__", "constructor"]) {
          assertOrdinary([command, name], listener, rigs);
          assertOrdinary([command, name, name], listener, rigs);
        }
      }
    }
  });

  test("an Object.prototype property name is treated like any other word in the arguments of a command", () => {
    const property = fc.property(calls, fc.constantFrom(...LISTENERS), (args, listener) => {
      assertOrdinary(args, listener, [newRig(), newRig()]);
    });
    fc.assert(property, { numRuns: 1_000 });
  });

  test("an Object.prototype property name is treated like any other word in the calls of a script", () => {
    const rigs = [newRig(), newRig()] as const;
    const property = fc.property(calls, (args) => {
      assertOrdinary(["EVAL", "return redis.pcall(unpack(ARGV))", "0", ...args], "plain", rigs);
    });
    fc.assert(property, { numRuns: 500 });
  });

  test("an Object.prototype property name is an ordinary field of a Lua table, JSON and MessagePack", () => {
    const rig = newRig();
    const body = `local t = cmsgpack.unpack(cmsgpack.pack(cjson.decode(cjson.encode({[ARGV[1]] = 7}))))
      return {t[ARGV[1]], type(redis[ARGV[1]]), type(rawget(_G, ARGV[1]))}`;
    for (const name of INHERITED) {
      const plan = planCommand(["EVAL", body, "0", name], fakeSession(), SERVER);
      assert.equal(carryOut(plan, rig), [7, "nil", "nil"], name);
    }
  });

  test("an Object.prototype property name is an unknown flag, configuration directive and CONFIG parameter", () => {
    const loaded = load({});
    if (!loaded.ok) throw new Error(loaded.message);
    const settings = new Settings(loaded.configuration);
    for (const name of INHERITED) {
      const readFile = (): Uint8Array => Buffer.from(`${name} 1\n`);
      assert.not.ok(load({ argv: [`--${name}`, "1"] }).ok, name);
      assert.not.ok(load({ argv: ["--log-level", name] }).ok, name);
      assert.not.ok(load({ argv: ["--config", "paxlock.conf"], readFile }).ok, name);
      assert.match(String(settings.set([[name, "1"]])), /^ERR Unknown option/);
      assert.match(String(settings.set([["loglevel", name]])), /^ERR CONFIG SET failed/);
    }
  });
});
