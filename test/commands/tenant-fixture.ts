/** A single node with real commands and real Lua, without sockets, for tests of tenants and limits. */
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import type { Plan } from "../../src/commands/plan.ts";
import type { ServerPort } from "../../src/commands/server-port.ts";
import { planCommand } from "../../src/commands/table.ts";
import { databaseOf } from "../../src/machine/access/tenants.ts";
import { elementOperation } from "../../src/machine/locks/pops/elements.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { evalOperation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { decodeGroupMeta, encodeGroupMeta } from "../../src/wire/state-codec.ts";
import { Disk, Rig } from "../machine/machine-fixture.ts";
import { newEngine } from "../machine/script/script-fixture.ts";
import type { FakeSession } from "./fakes.ts";
import { fakeServer, fakeSession, textOf, words } from "./fakes.ts";

export const engine = await newEngine();

/** The client that sends blocking pops. */
const ASKER = { session: "a session", node: 1, boot: 1, request: 1, address: "somewhere:1" };

/** A single group, and a node that plans commands using the group's state. */
export class Cluster extends Rig {
  readonly server: ServerPort;
  #disk = new Disk();

  constructor(options: ConstructorParameters<typeof Rig>[0] = {}) {
    super({ commands: machineCommands, scripts: engine, ...options });
    this.server = fakeServer({
      groups: 1,
      nodes: () => 1,
      user: (name) => this.machine.inspect.user(name),
      featureLevel: () => this.level,
      sha1: HASHES.sha1,
      tenants: {
        ...fakeServer().tenants,
        database: (name) => {
          const record = this.machine.inspect.tenant(name);
          return record === null ? null : databaseOf(record);
        },
        rate: (db) => {
          const { inspect } = this.machine;
          const name = inspect
            .tenantNames()
            .find((one) => this.server.tenants.database(one) === db);
          return name === undefined ? null : { name, rate: Infinity };
        },
        usage: (db) => {
          const { keys: locks, waiters, bytes } = this.machine.inspect.counts(db);
          return { ...fakeServer().tenants.usage(db), locks, waiters, bytes };
        },
      },
    });
  }

  /** Returns a node at the current feature level, or that of `options`, that is restored from an encoded checkpoint of this node. */
  restarted(options: { readonly level?: number } = {}): Cluster {
    const { meta } = this.#disk.write(this.machine);
    const bytes = encodeGroupMeta({ machine: meta, members: [] });
    this.#disk.meta = decodeGroupMeta(bytes)?.machine ?? null;
    const machine = this.#disk.restore({ commands: machineCommands, scripts: engine });
    const again = Object.assign(new Cluster(options), { machine, nowMs: this.nowMs });
    again.#disk = this.#disk;
    return again;
  }

  run(line: string | readonly string[], session: FakeSession = fakeSession()): Reply {
    const args = typeof line === "string" ? words(line) : line;
    return this.#carryOut(planCommand(args, session, this.server), session);
  }

  /** Runs a command and returns its reply as text. */
  text(line: string | readonly string[], session?: FakeSession): string {
    return String(textOf(this.run(line, session)));
  }

  /** A connection of a new user of a new tenant. */
  tenant(name: string, limits = ""): FakeSession {
    assert.is(this.text(`TENANT SET ${name}${limits === "" ? "" : ` ${limits}`}`), "OK");
    assert.is(this.text(`ACL SETUSER ${name}-user on >x ~* &* +@all tenant=${name}`), "OK");
    return this.login(`${name}-user`);
  }

  login(user: string): FakeSession {
    const session = fakeSession({ authenticated: false });
    assert.is(this.text(["AUTH", user, "x"], session), "OK");
    return session;
  }

  #carryOut(plan: Plan, session: FakeSession): Reply {
    if (plan.kind === "reply") return plan.reply;
    if (plan.kind === "alone") return this.#carryOut(plan.plan(), session);
    if (plan.kind === "steps") {
      return this.#carryOut(plan.next(this.#carryOut(plan.first, session)), session);
    }
    if (plan.kind === "every-group") return plan.merge([this.#execute(plan.operation)]);
    if (plan.kind === "script") {
      return this.#execute(evalOperation({ ...plan, db: session.db }));
    }
    if (plan.kind === "element-wait") {
      return this.#execute(elementOperation(plan.operation, ASKER));
    }
    if (plan.kind !== "group" && plan.kind !== "operation" && plan.kind !== "lock-wait") {
      throw new Error(plan.kind);
    }
    const reply = this.#execute(plan.operation);
    return plan.finish === undefined ? reply : plan.finish(reply);
  }

  #execute(operation: Operation): Reply {
    return isWrite(operation) ? this.apply(operation) : this.read(operation);
  }
}
