/** ACL users: replicated state, authentication and permission checks. */
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { USER_BYTES_MAX, USERS_MAX } from "../../../src/base/limits.ts";
import type { MapReply, Reply } from "../../../src/base/reply.ts";
import { Access, accessOf } from "../../../src/commands/access/access.ts";
import { findUser } from "../../../src/commands/access/acl-user.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import type { Plan } from "../../../src/commands/plan.ts";
import type { ServerPort } from "../../../src/commands/server-port.ts";
import { commandNamed, planCommand } from "../../../src/commands/table.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { evalOperation } from "../../../src/machine/operation.ts";
import { isWrite } from "../../../src/machine/operations/table.ts";
import { Disk, Rig } from "../../machine/machine-fixture.ts";
import { newEngine } from "../../machine/script/script-fixture.ts";
import { suite } from "../../support/suite.ts";
import type { FakeSession } from "../fakes.ts";
import { fakeServer, fakeSession, textOf, words } from "../fakes.ts";
import { ALL_EVENTS, eventsOf } from "../../support/events.ts";

const WRONG_PASS = "WRONGPASS invalid username-password pair or user is disabled.";
const NOT_THIS_KEY =
  "NOPERM this user has no permissions to access one of the keys used as arguments";

const engine = await newEngine();

/** A single group, and a node that plans commands using the group's state. */
class Users extends Rig {
  server: ServerPort;
  /** The last operation written to the log. */
  logged: Operation | null = null;

  constructor(options: ConstructorParameters<typeof Rig>[0] = {}, password = "") {
    super({ commands: machineCommands, scripts: engine, ...options });
    this.server = fakeServer({
      groups: 1,
      nodes: () => 3,
      password: () => password,
      user: (name) => this.machine.inspect.user(name),
    });
  }

  run(line: string | readonly string[], session: FakeSession = fakeSession()): Reply {
    const args = typeof line === "string" ? words(line) : line;
    return this.#carryOut(planCommand(args, session, this.server), session);
  }

  /** Returns a new session that has logged in as the user. */
  login(name: string, password = "x"): FakeSession {
    const session = fakeSession({ authenticated: false });
    assert.is(textOf(this.run(["AUTH", name, password], session)), "OK");
    return session;
  }

  #carryOut(plan: Plan, session: FakeSession): Reply {
    if (plan.kind === "reply") return plan.reply;
    if (plan.kind === "alone") return this.#carryOut(plan.plan(), session);
    if (plan.kind === "script") {
      return this.#execute(evalOperation({ ...plan, db: session.db }));
    }
    if (plan.kind !== "group" && plan.kind !== "operation") throw new Error(plan.kind);
    const reply = this.#execute(plan.operation);
    return plan.finish === undefined ? reply : plan.finish(reply);
  }

  #execute(operation: Operation): Reply {
    this.logged = operation;
    return isWrite(operation) ? this.apply(operation) : this.read(operation);
  }
}

suite("commands/acl", (test) => {
  test("ACL LIST returns a user's rules, and only the password's hash is logged", () => {
    const users = new Users();
    users.run("ACL SETUSER ann on >secret ~orders:* %R~prices:* &news +@read -@dangerous +set");

    assert.not.match(JSON.stringify(users.logged), "secret");
    assert.equal(users.run("ACL LIST"), [
      "user ann on #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b " +
        "~orders:* %R~prices:* resetchannels &news -@all +@read -@dangerous +set",
      "user default on nopass ~* &* +@all",
    ]);
    assert.equal(users.run("ACL USERS"), ["ann", "default"]);
    assert.is(users.run("ACL GETUSER nobody"), null);
  });

  test("commands that list locks require read permission for the keys", () => {
    const users = new Users({});
    users.run("SET bob:k secret");
    users.run("ACL SETUSER ann on >x ~ann:* %W~bob:* ~o?d:* +@all");
    const ann = users.login("ann");

    for (const call of ["", "MATCH *", "MATCH bob:*", "MATCH a*", "MATCH ann", "MATCH ond:*"]) {
      assert.is(textOf(users.run(`LOCK.LIST ${call}`.trim(), ann)), NOT_THIS_KEY, call);
    }
    assert.is(textOf(users.run("LOCK.DEADLOCKS", ann)), NOT_THIS_KEY);
    const script = ["EVAL", "return redis.call('lock.list')", "0"];
    assert.match(String(textOf(users.run(script, ann))), "can't access at least one of the keys");
    for (const pattern of ["ann:*", "ann:1*", "o?d:*"]) {
      assert.equal(users.run(`LOCK.LIST MATCH ${pattern}`, ann), ["0", []]);
    }
  });

  test("a denied subcommand of CLUSTER is refused, and the last rule decides", () => {
    const users = new Users();
    const allowed = (rules: string): string[] => {
      assert.is(textOf(users.run(`ACL SETUSER ann reset ${rules}`)), "OK");
      const isAllowed = (sub: string): boolean =>
        textOf(users.run(`ACL DRYRUN ann cluster ${sub}`)) === "OK";
      return ["NODES", "slots"].filter(isAllowed);
    };

    assert.equal(allowed("+@all -cluster|nodes"), ["slots"]);
    assert.equal(allowed("-@all -cluster|nodes"), []);
    assert.equal(allowed("+@all -cluster|nodes +cluster"), ["NODES", "slots"]);
    assert.equal(allowed("+@all -cluster|nodes +cluster|nodes"), ["NODES", "slots"]);
    assert.equal(allowed("-@all +cluster|nodes +cluster|slots -cluster|nodes"), ["slots"]);
  });

  test("read and write rules for one pattern merge ", () => {
    const users = new Users();
    users.run("ACL SETUSER ann %R~p ~q");
    users.run("ACL SETUSER ann %W~p %R~q");

    assert.is(findUser("ann", users.server)?.access.keys, "~p ~q");
  });

  test("random rules keep their meaning when they are formatted and parsed again", () => {
    const rule = fc.constantFrom(
      ...["allkeys", "resetkeys", "~a*", "%R~b", "%W~b", "%RW~c", "allchannels", "resetchannels"],
      ...[
        "&x*",
        "&y",
        "+@all",
        "-@all",
        "+@read",
        "-@write",
        "+get",
        "-get",
        "+config",
        "-config|set",
      ],
      ...["+select|1", "+select|2", "-select"],
    );
    fc.assert(
      fc.property(fc.array(rule, { maxLength: 12 }), (rules) => {
        const access = new Access();
        for (const each of rules) access.change(each);
        const again = Access.from(access.text);

        assert.is(again.text, access.text);
        for (const call of ["get a1", "set b v", "mget b c", "config set a b", "select 1"]) {
          const args = words(call);
          const spec = commandNamed(args[0] === "config" ? "config|set" : (args[0] ?? ""))?.spec;
          if (spec === undefined) throw new Error(call);
          assert.equal(again.denial(spec, args), access.denial(spec, args), call);
        }
      }),
    );
  });

  test("each change of a rule also applies to the commands that were checked before it", () => {
    for (const [rules, call, reason] of [
      ["resetkeys", "get k", "key"],
      ["resetkeys %R~*", "del k", "key"],
      ["resetkeys ~a*", "lock.list", "key"],
      ["resetchannels &d", "publish c m", "channel"],
      ["-@read", "get k", "command"],
      ["-select +select|1", "select 2", "command"],
    ] as const) {
      const args = words(call);
      const spec = present(commandNamed(args[0] ?? ""), call).spec;
      const access = Access.from("~* &* +@all -flushall");
      assert.is(access.denial(spec, args), null, call);
      for (const rule of words(rules)) access.change(rule);
      assert.is(access.denial(spec, args)?.reason, reason, call);
    }
  });

  test("a native script skips permission checks only if all of its commands are allowed", () => {
    const rule = fc.constantFrom(
      ...["~*", "resetkeys", "~a*", "%R~a", "%W~a", "%R~b", "%W~b"],
      ...["+@all", "-@all", "+@read", "+@write", "-get", "-exists", "-set", "+del", "-pttl"],
    );
    const calls = ["get K", "del K", "exists K", "set K v px 1", "pexpire K 1", "pttl K"];
    let allowed = 0;
    fc.assert(
      fc.property(fc.array(rule, { minLength: 2, maxLength: 8 }), (rules) => {
        const access = new Access();
        for (const each of rules) access.change(each);
        for (const keys of [["a"], ["b"], ["a", "b"]]) {
          if (machineCommands.mayCallDirectly?.(access.text, keys) !== true) continue;
          allowed += 1;
          for (const line of keys.flatMap((key) => calls.map((call) => call.replace("K", key)))) {
            const args = words(line);
            const spec = commandNamed(args[0] ?? "")?.spec;
            assert.is(spec && access.denial(spec, args), null, `${access.text}: ${line}`);
          }
        }
      }),
      { numRuns: 1000 },
    );
    assert.ok(allowed > 50, `${allowed} calls were allowed`);
  });

  test("ACL SETUSER applies no rule if one is invalid", () => {
    const users = new Users();
    users.run("ACL SETUSER ann on +get");

    for (const [rules, why] of [
      ["~a +nosuch", "'+nosuch': Unknown command or category name in ACL"],
      ["~a +@nosuch", "'+@nosuch': Unknown command or category name in ACL"],
      ["~a <old", "'<old': The password you are trying to remove from the user does not exist"],
      ["~a (+get", "'(+get': selectors are not supported"],
      ["~a requirepass", "'requirepass': Syntax error"],
    ] as const) {
      const reply = String(textOf(users.run(`ACL SETUSER ann ${rules}`)));
      assert.ok(reply.startsWith(`ERR Error in ACL SETUSER modifier ${why}`), reply);
      assert.is(findUser("ann", users.server)?.access.text, "resetchannels -@all +get");
    }
  });

  test("a node applies rules for commands that only a newer one knows", () => {
    const users = new Users();
    const args = ["acl", "setuser", "ann", "+newer", "-config|newer"];
    assert.is(textOf(users.apply({ kind: "command", db: 0, args, keys: [], write: true })), "OK");
    assert.match(String(textOf(users.run("ACL LIST"))), "-@all +newer -config|newer");
  });

  test("users survive checkpoints and FLUSHALL", () => {
    const users = new Users();
    const disk = new Disk();
    users.run("ACL SETUSER ann on nopass allkeys +@all");
    users.run("ACL SETUSER bob on");
    users.apply({ kind: "flush", db: null });
    disk.write(users.machine);
    users.run("ACL DELUSER bob nobody");
    disk.write(users.machine);

    const restored = disk.restore({ commands: machineCommands });

    assert.equal(restored.inspect.userNames(), ["ann"]);
    assert.equal(restored.inspect.user("ann"), users.machine.inspect.user("ann"));
    assert.is(restored.digest(), users.machine.digest());
  });

  test("clients that track keys are not told the names of users", () => {
    const users = new Users();
    const told: string[] = [];
    users.machine.buildEventsFor(ALL_EVENTS);
    for (const line of [
      "ACL SETUSER ann on",
      "ACL SETUSER ann off",
      "ACL DELUSER ann",
      "SET k v",
    ]) {
      users.run(line);
      told.push(...eventsOf(users.machine, "key-changed").map(({ key }) => key));
    }
    assert.equal(told, ["k"]);
  });

  test("the number of users and the size of each are bounded", () => {
    const users = new Users();
    for (let count = 0; count < USERS_MAX; count += 1) users.run(`ACL SETUSER u${count}`);

    assert.match(String(textOf(users.run("ACL SETUSER more"))), /^LIMIT a cluster has 4096 users/);
    assert.is(textOf(users.run("ACL SETUSER u1 on")), "OK");
    assert.is(users.run("ACL DELUSER u2"), 1);
    const long = `~${"k".repeat(USER_BYTES_MAX)}`;
    assert.match(
      String(textOf(users.run(`ACL SETUSER more ${long}`))),
      /^LIMIT a user of \d+ bytes/,
    );
    assert.is(textOf(users.run("ACL SETUSER more")), "OK");
  });

  test("an enabled user can log in with any of its passwords, and failed logins appear in ACL LOG", () => {
    const users = new Users();
    users.run("ACL SETUSER ann on >one >two");
    users.login("ann", "one");
    users.login("ann", "two");
    users.run("ACL SETUSER ann <one");

    const stranger = fakeSession({ authenticated: false });
    for (const line of ["AUTH ann one", "AUTH nobody two", "HELLO 3 AUTH ann one"]) {
      assert.is(textOf(users.run(line, stranger)), WRONG_PASS);
    }
    users.run("ACL SETUSER ann off");
    assert.is(textOf(users.run("AUTH ann two", stranger)), WRONG_PASS);
    assert.not(stranger.authenticated);
    assert.is(stranger.protocol, 2);
    assert.equal(shown(users.run("ACL LOG")), [
      "2 auth toplevel AUTH ann",
      "1 auth toplevel HELLO ann",
      "1 auth toplevel AUTH nobody",
    ]);
  });

  test("the login of a user unknown to this node is checked against group 0", () => {
    const users = new Users();
    users.run("ACL SETUSER ann on >x -@all +ping");
    users.server = { ...users.server, user: () => null };

    const session = fakeSession({ authenticated: false });
    const reply = users.run("HELLO 3 AUTH ann x SETNAME me", session);

    assert.is(typeof reply === "object" && reply !== null && "kind" in reply && reply.kind, "map");
    assert.equal([session.user, session.protocol, session.name], ["ann", 3, "me"]);
    assert.is(
      textOf(users.run("GET k", session)),
      "NOPERM this user has no permissions to run the 'get' command",
    );
  });

  test("AUTH in a transaction uses the node's local copy of the users", () => {
    const users = new Users();
    users.run("ACL SETUSER ann on >x ~* +@all");
    const session = fakeSession();
    for (const line of ["MULTI", "AUTH ann wrong", "AUTH ann x"]) users.run(line, session);
    assert.equal((users.run("EXEC", session) as readonly Reply[]).map(textOf), [WRONG_PASS, "OK"]);
    assert.is(session.user, "ann");
  });

  test("the default user has the password of the node until it is given others", () => {
    const users = new Users({}, "node");
    users.run("ACL SETUSER default -@dangerous");
    users.login("default", "node");
    users.run("ACL SETUSER default >other");
    users.login("default", "node");
    users.run("ACL SETUSER default resetpass >third");

    assert.is(textOf(users.run("AUTH node")), WRONG_PASS);
    users.login("default", "third");
    assert.is(
      textOf(users.run("GET k", fakeSession({ authenticated: false }))),
      "NOAUTH Authentication required.",
    );
    assert.match(String(textOf(users.run("CONFIG SET requirepass new"))), /ACL SETUSER default/);
    assert.is(textOf(users.run("ACL DELUSER default")), "ERR The 'default' user cannot be removed");
  });

  test("commands, keys and channels that no rule allows are refused", () => {
    const users = new Users();
    users.run("ACL SETUSER ann on >x ~mine:* %R~read:* %W~write:* &news +@all -@admin");
    const ann = users.login("ann");

    for (const line of [
      ...["GET yours", "SET read:1 v", "GET write:1", "MGET mine:1 yours", "DEL mine:1 read:1"],
      ...["LOCK.ACQUIRE yours me 100", "LOCK.RELEASE read:1 me", "LOCK.WATCH yours 1"],
      ...["BLPOP mine:1 yours 0", "WATCH yours", "EVAL x 1 yours", "COPY write:1 mine:1"],
    ]) {
      assert.is(textOf(users.run(line, ann)), NOT_THIS_KEY, line);
    }
    for (const line of ["PUBLISH old x", "SUBSCRIBE news old", "PSUBSCRIBE n*", "SSUBSCRIBE old"]) {
      assert.match(String(textOf(users.run(line, ann))), /^NOPERM .* one of the channels/, line);
    }
    assert.match(String(textOf(users.run("CONFIG GET *", ann))), /^NOPERM .* the 'config\|get'/);
    assert.is(textOf(users.run("SET mine:1 v", ann)), "OK");
    assert.is(users.run("GET mine:1", ann), "v");
    assert.is(textOf(users.run("SET write:1 v", ann)), "OK");
    assert.is(users.run("GET read:1", ann), null);
  });

  test("a script has its user's permissions on every replica, also when it runs natively", () => {
    const [one, other] = [new Users(), new Users()];
    const release =
      "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";
    for (const users of [one, other]) {
      users.run("ACL SETUSER ann on >x ~mine %R~read +@all");
      users.run("SET read me");
      const ann = users.login("ann");

      const foreign = users.run(
        ["EVAL", "redis.call('set','mine','1') redis.call('set','yours','1')", "0"],
        ann,
      );
      assert.match(
        String(textOf(foreign)),
        /^ERR The user executing the script can't access at least one of the keys/,
      );
      assert.is(users.run("GET mine"), "1");
      assert.is(users.run("GET yours"), null);
      // This script runs natively, without Lua, if the user has all the permissions that it needs.
      assert.is(textOf(users.run(["EVAL", release, "1", "read", "me"], ann)), NOT_THIS_KEY);
      users.run("ACL SETUSER ann -del ~read");
      const late = { ...ann, access: findUser("ann", users.server)?.bounds ?? null };
      assert.match(
        String(textOf(users.run(["EVAL", release, "1", "read", "me"], late))),
        /^ERR The user executing the script can't run this command/,
      );
      assert.is(users.run("GET read"), "me");
      assert.is(users.run(["EVAL", release, "1", "read", "me"]), 1);
      assert.not.ok(
        "access" in (users.logged ?? {}),
        "a script of whom nothing is refused has no rules",
      );
    }
    assert.is(one.machine.digest(), other.machine.digest());
  });

  test("a command rule overrides earlier category rules", () => {
    const access = accessOf("~* &* -@all +@read -get +config -config|set +select|1");
    const may = (line: string): boolean => {
      const args = words(line);
      const spec = commandNamed(
        line.startsWith("config") ? line.split(" ", 2).join("|") : (args[0] ?? ""),
      )?.spec;
      if (spec === undefined) throw new Error(line);
      return access.denial(spec, args) === null;
    };

    assert.equal(
      [
        "mget k",
        "get k",
        "set k v",
        "config get x",
        "config set x y",
        "select 1",
        "select 2",
        "auth x",
      ].map(may),
      [true, false, false, true, false, true, false, true],
    );
  });

  test("ACL LOG groups identical denials, and RESET clears it", () => {
    const users = new Users();
    users.run("ACL SETUSER ann on >x ~mine +get +multi");
    const ann = users.login("ann");
    for (const line of ["GET a", "GET a", "PING", "MULTI", "PING"]) users.run(line, ann);

    assert.equal(shown(users.run("ACL LOG")), [
      "1 command multi ping ann",
      "1 command toplevel ping ann",
      "2 key toplevel a ann",
    ]);
    assert.is(shown(users.run("ACL LOG 1")).length, 1);
    assert.is(textOf(users.run("ACL LOG RESET")), "OK");
    assert.equal(users.run("ACL LOG"), []);
  });

  test("GENPASS makes as many bits as it is asked for", () => {
    const users = new Users();

    assert.match(String(users.run("ACL GENPASS")), /^[0-9a-f]{64}$/);
    assert.match(String(users.run("ACL GENPASS 5")), /^[0-9a-f]{2}$/);
  });
});

/** Formats the ACL LOG entries, without their times and client details. */
function shown(reply: Reply): readonly string[] {
  return (reply as readonly Reply[]).map((entry) => {
    if (!isMap(entry)) throw new Error("no map");
    return entry.entries
      .slice(0, 5)
      .map(([, value]) => String(value))
      .join(" ");
  });
}

function isMap(reply: Reply): reply is MapReply {
  return typeof reply === "object" && reply !== null && "kind" in reply && reply.kind === "map";
}
