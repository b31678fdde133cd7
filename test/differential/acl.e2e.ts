/** Compares ACL commands and permission errors with a real Redis, reply by reply, on matching connections. */
import * as assert from "uvu/assert";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withBothServers } from "./both-servers.ts";

/**
 * A command as space-separated arguments, with `''` for an empty argument, or as a list if an argument contains
 * spaces. The prefix `user:password >` selects a connection, which logs in as that user on first use.
 */
type Line = string | readonly [connection: string, ...args: readonly string[]];

/** Rules from public ACL files. Redis 7.0 rewrites command rules when it lists them, so the effects are compared. */
const REAL_RULES: readonly Line[] = [
  "ACL SETUSER app on >x ~* +@all -debug -save -replicaof -module -client|pause -cluster|reset",
  "ACL SETUSER exporter on >x ~* -@all +@connection +memory -readonly +strlen +config|get +xinfo +pfcount -quit " +
    "+zcard +type +xlen -readwrite -command +client -wait +scard +llen +hlen +get +eval +slowlog +cluster|info " +
    "+cluster|slots +cluster|nodes -hello -echo +info +latency +scan -reset -auth -asking",
  ...["app:x > SET k 1", "exporter:x > GET k", "exporter:x > SET k 2", "exporter:x > ECHO a"],
  ...[
    ...["-debgu", "+latency|lastest", "-client|pasue", "-cluster|rest", "-debug|sleep", "+debug|"],
    ...["+debug|sleep", "+LATENCY|LATEST", "+memory|usage|k", "+@jsno", "skip-sanitize-payload"],
  ].map((rule) => `ACL SETUSER scratch ${rule}`),
  "ACL SETUSER split on >x +@all %R~a:* ~b %W~c %W~a:* %R~b",
  ...["ACL GETUSER split", "ACL SETUSER split %R~c", "ACL GETUSER split"],
  ...["split:x > SET a:1 v", "split:x > GETDEL a:1"],
  ["split:x", "EVAL", "return redis.call('getset', KEYS[1], 'v')", "1", "a:1"],
  ...["ACL SETUSER split resetkeys %R~* %W~*", "ACL GETUSER split", "split:x > GETDEL a:1"],
];

const RULES: readonly Line[] = [
  ...["ACL LIST", "ACL USERS", "ACL WHOAMI", "ACL GETUSER default", "ACL GETUSER nosuch"],
  ...["ACL SETUSER a", "ACL GETUSER a", "ACL SETUSER a on >x ~foo:* +get", "ACL GETUSER a"],
  ...["ACL SETUSER a -@all +config -config|set", "ACL LIST", "ACL SETUSER a +select|0 +select|1"],
  ...["ACL SETUSER a -select|0", "ACL SETUSER a +@all", "ACL SETUSER a -@dangerous", "ACL LIST"],
  ...["ACL SETUSER a +@nosuch", "ACL SETUSER a +nosuch", "ACL SETUSER a +config|nosuch"],
  ...["ACL SETUSER a nosuch", "ACL SETUSER a >a <b", "ACL SETUSER a #123", "ACL SETUSER a !abc"],
  ...["ACL SETUSER a ~", "ACL SETUSER a ~*", "ACL SETUSER a ~foo", "ACL SETUSER a &*"],
  ...["ACL SETUSER a resetkeys ~foo ~foo ~bar", "ACL SETUSER a %R~r %W~w %RW~rw %WR~wr %r~low"],
  ...["ACL SETUSER a %RR~x", "ACL SETUSER a %~x", "ACL SETUSER a &c1", "ACL GETUSER a"],
  ...["ACL SETUSER a resetchannels &c1", "ACL GETUSER a", "ACL LIST", "ACL SETUSER a nopass"],
  ...["ACL GETUSER a", "ACL SETUSER a >n1 >n1", "ACL LIST", "ACL SETUSER a <n1", "ACL LIST"],
  ...["ACL SETUSER a +get|", "ACL SETUSER a +get|a|b", "ACL SETUSER a +config|get|b"],
  ...["ACL SETUSER a +config|", "ACL SETUSER a +|x", "ACL SETUSER a +@read|x", "ACL SETUSER a +"],
  ...["ACL SETUSER a -@", "ACL SETUSER a ''", "ACL SETUSER", "ACL", "ACL NOSUCH", "ACL WHOAMI x"],
  ["", "ACL", "SETUSER", "a", "+get set"],
  ["", "ACL", "SETUSER", "a", "~a b"],
  ["", "ACL", "SETUSER", "a b", "on"],
  ...["ACL SETUSER '' on", "ACL USERS", "ACL DELUSER ''", "ACL DELUSER nosuch default"],
  ...["ACL DELUSER nosuch a a", "ACL GENPASS 0", "ACL GENPASS 5000", "ACL GENPASS x"],
  ...["ACL GENPASS 1 2", "ACL CAT", "ACL CAT nosuch", "ACL CAT a b", "ACL LOG x", "ACL LOG 1 2"],
];

const BOB =
  "on >pw ~foo:* %R~ro:* %W~wo:* &ch:* -@all +@read +@write +@pubsub +@scripting +multi +exec +select +client -getdel";

const RELEASE =
  "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) else return 0 end";

const PERMISSIONS: readonly Line[] = [
  `ACL SETUSER bob ${BOB}`,
  ...["GET x", "GET foo:1", "PING", "NOSUCH", "GET", "SUBSCRIBE x", "config get x", "AUTH x"].map(
    (call) => `ACL DRYRUN bob ${call}`,
  ),
  ...["exists ro:1", "exists wo:1", "copy ro:1 wo:1", "copy wo:1 ro:1", "rename ro:1 foo:1"].map(
    (call) => `ACL DRYRUN bob ${call}`,
  ),
  ...[
    "set wo:1 x get",
    "publish ch:1 x",
    "psubscribe ch:*",
    "psubscribe ch:1*",
    "blpop foo:1 x 0",
  ].map((call) => `ACL DRYRUN bob ${call}`),
  ...["ACL DRYRUN nosuch PING", "ACL DRYRUN default get x", "ACL DRYRUN bob config nosuch"],
  ...[
    "GET x",
    "GET foo:1",
    "GET ro:1",
    "SET ro:1 x",
    "GET wo:1",
    "SET wo:1 x",
    "SET wo:1 x GET",
  ].map((call) => `bob:pw > ${call}`),
  ...["GETDEL foo:1", "PING", "CONFIG GET x", "CONFIG NOSUCH x", "CONFIG SET a", "ACL WHOAMI"].map(
    (call) => `bob:pw > ${call}`,
  ),
  ...["PUBLISH x y", "PUBLISH ch:1 y", "MGET foo:1 x"].map((call) => `bob:pw > ${call}`),
  ...[
    "get','x",
    "ping",
    "publish','x','y",
    "getdel','foo:1",
    "config','get','x",
    "acl','whoami",
  ].map((call): Line => ["bob:pw", "EVAL", `return redis.call('${call}')`, "0"]),
  ["bob:pw", "EVAL", "return redis.call('get','x')", "1", "x"],
  ["bob:pw", "EVAL", "return {pcall(redis.call,'get','x')}", "0"],
  ["bob:pw", "EVAL", "return redis.call('set','foo:1','5')", "1", "foo:1"],
  ["bob:pw", "EVAL", RELEASE, "1", "foo:1", "5"],
  ["bob:pw", "EVAL", RELEASE, "1", "x", "5"],
  ["bob:pw", "EVAL_RO", "return redis.call('set','x','1')", "0"],
  ...["bob:pw > MULTI", "bob:pw > GET x", "bob:pw > EXEC", "bob:pw > MULTI", "bob:pw > GET foo:1"],
  ["bob:pw", "EVAL", "return redis.pcall('get','x')", "0"],
  ["bob:pw", "EVAL", "return redis.call('set','foo:9','1')", "0"],
  ...["ACL SETUSER bob -get", "bob:pw > EXEC", "bob:pw > GET foo:1"],
  ...["ACL SETUSER bob +get resetkeys", "bob:pw > GET foo:1", "bob:pw > SUBSCRIBE x"],
  // A disabled user stays connected. A subscriber that loses permission for its channels is disconnected.
  ...["ACL SETUSER bob off", "bob:pw > SELECT 1", "bob:pw > PSUBSCRIBE ch:*"],
  ...["ACL SETUSER bob resetchannels", "bob:pw > SELECT 1"],
  ...["AUTH", "AUTH x", "AUTH bob x", "AUTH nosuch x", "AUTH a b c d", "AUTH bob pw"],
  ...["HELLO 3 AUTH bob x", "ACL SETUSER bob on", "AUTH bob pw", "ACL LIST", "AUTH default x"],
  ...["ACL SETUSER c on nopass +@all ~* &*", "c:z > ACL WHOAMI", "CLIENT KILL USER nosuch"],
  ...["c:z > CLIENT KILL USER c", "c:y > CLIENT KILL USER c", "c:z > PING", "ACL DELUSER c bob"],
  ...["c:y > PING", "ACL SETUSER default >secret", "default:secret > ACL WHOAMI", "new > PING"],
  ...["new > AUTH secret", "new > PING", "ACL SETUSER default off", "newest > AUTH secret"],
];

/** Each list runs on its own connection, between MULTI and EXEC. */
const LOGINS: readonly (readonly string[])[] = [
  ["AUTH ann x", "ACL WHOAMI", "SET own:k 1", "SET other 1", "GET own:k"],
  ["SET other 1", "AUTH ann x", "SET other 2", "AUTH default any", "GET other"],
  ["AUTH ann wrong", "SET other 3", "ACL WHOAMI"],
  ["AUTH nosuch x", "AUTH a b c d", "AUTH x", "ACL WHOAMI"],
  ["AUTH", "ACL WHOAMI"],
  ["HELLO 2 AUTH ann wrong", "HELLO 4", "HELLO 2 AUTH ann", "SET other 4"],
  ["SELECT 1", "AUTH ann x", "SET own:k 5", "SELECT 0", "GET own:k"],
  ["AUTH reader x", "SET own:k 6", "GET own:k", "AUTH ann x", "SET own:k 7"],
];

const LOGINS_IN_TRANSACTIONS: readonly Line[] = [
  "ACL SETUSER ann on >x ~own:* +@all",
  "ACL SETUSER reader on >x ~own:* +@read +auth +multi +exec +acl",
  ...LOGINS.flatMap((calls, index) =>
    ["MULTI", ...calls, "EXEC", "ACL WHOAMI", "GET other", "GET own:k"].map(
      (call) => `${index} > ${call}`,
    ),
  ),
  // A command is checked against the permissions of the user who queues it.
  ...["MULTI", "SET own:k 8", "AUTH ann x", "EXEC", "ACL WHOAMI"].map(
    (call) => `reader:x > ${call}`,
  ),
  // AUTH has no effect in an aborted transaction.
  ...["WATCH own:k", "SET own:k 9", "MULTI", "AUTH ann x", "EXEC", "ACL WHOAMI"].map(
    (call) => `watcher > ${call}`,
  ),
  ...["ACL SETUSER default >secret", "new > MULTI", "new > AUTH ann x", "new > MULTI"],
  ...["new > AUTH default secret", "new > EXEC", "new > ACL WHOAMI"],
];

/** The connections of one server by name. */
class Connections {
  readonly #port: number;
  readonly #clients = new Map<string, RespClient>();

  constructor(port: number) {
    this.#port = port;
  }

  /** Returns the raw reply, or a marker if the connection is closed. */
  async answer(name: string, args: readonly string[]): Promise<string> {
    let client = this.#clients.get(name);
    if (client === undefined) {
      client = await RespClient.connect({ port: this.#port });
      this.#clients.set(name, client);
      if (name.includes(":")) await client.call("AUTH", ...name.split(":"));
    }
    client.takeRaw();
    try {
      await client.call(...args);
    } catch (error) {
      if (!client.isClosed) throw error;
      return "closed";
    }
    return client.takeRaw();
  }

  close(): void {
    for (const client of this.#clients.values()) client.close();
  }
}

async function compare(lines: readonly Line[]): Promise<void> {
  await withBothServers({}, async ({ ports }) => {
    const [redis, paxlock] = [new Connections(ports.redis), new Connections(ports.paxlock)];
    const found: string[] = [];
    for (const line of lines) {
      const [name = "", ...args] = typeof line === "string" ? parse(line) : line;
      const theirs = await redis.answer(name, args);
      const ours = await paxlock.answer(name, args);
      if (ours !== theirs) found.push(`${String(line)}\n  Redis ${theirs}\n  here  ${ours}`);
    }
    redis.close();
    paxlock.close();
    assert.equal(found, []);
  });
}

function parse(line: string): readonly string[] {
  const [, name = "", call = ""] = /^(?:(\S+) > )?(.*)$/.exec(line) ?? [];
  return [name, ...call.split(" ").map((word) => (word === "''" ? "" : word))];
}

suite(
  "differential/acl",
  (test) => {
    test("rules and users are taken, refused and shown as Redis does", async () => {
      await compare(RULES);
    });

    test("rules of real ACL files work, typos are rejected, and read and write patterns merge", async () => {
      await compare(REAL_RULES);
    });

    test("a rule may name any command, subcommand or category of Redis", async () => {
      await withBothServers({}, async ({ ports }) => {
        const redis = await RespClient.connect({ port: ports.redis });
        const paxlock = await RespClient.connect({ port: ports.paxlock });
        const commands = (await redis.call("COMMAND", "LIST")) as string[];
        const categories = (await redis.call("ACL", "CAT")) as string[];
        const names = [...commands, ...categories.map((category) => `@${category}`)];
        assert.ok(names.includes("latency|doctor"));
        for (const sign of ["+", "-"]) {
          const rules = names.map((name) => sign + name);
          assert.is(await paxlock.call("ACL", "SETUSER", "all", "reset", ...rules), "OK");
        }
        redis.close();
        paxlock.close();
      });
    });

    test("a login in a transaction applies to the commands after it", async () => {
      await compare(LOGINS_IN_TRANSACTIONS);
    });

    test("users are let in, refused and closed as in Redis", async () => {
      await compare(PERMISSIONS);
    });
  },
  { needs: "redis-server", timeoutMs: 60_000 },
);
