/** Plans of the pub/sub commands, and the commands allowed on a subscribed connection. */
import * as assert from "uvu/assert";
import {
  CHANNEL_BYTES_MAX,
  CONNECTION_SUBSCRIPTIONS_MAX,
  KEY_BYTES_MAX,
  PATTERN_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { matchesChannel, subscriptionsReply } from "../../../src/commands/redis/pubsub.ts";
import type { PubSubPort, Subscriptions } from "../../../src/commands/server-port.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import { suite } from "../../support/suite.ts";
import type { FakeServer } from "../fakes.ts";
import { fakeServer, fakeSession, plan, replyOf, textOf } from "../fakes.ts";

interface Heard {
  readonly published: (readonly [string, string])[];
  readonly left: number[];
}

function withChannels(channels: ReadonlyMap<string, number>): FakeServer & Heard {
  const published: (readonly [string, string])[] = [];
  const left: number[] = [];
  const pubsub: PubSubPort = {
    channelCount: () => channels.size,
    patternCount: () => 3,
    shardChannelCount: () => 5,
    publish: (channel, message, sharded) => {
      published.push([sharded ? `shard ${channel}` : channel, message]);
      return 4;
    },
    leaveAll: ({ id }) => {
      left.push(id);
    },
  };
  return { ...fakeServer({ pubsub }), published, left };
}

/** Fakes a node's subscriptions. Each shard channel has one more subscriber than the plain channel of the same name. */
function subscribed(
  channels: ReadonlyMap<string, number>,
  patterns: readonly string[],
): Subscriptions {
  return {
    channels: () => channels.keys(),
    patterns: () => patterns,
    subscribers: (channel) => channels.get(channel) ?? 0,
    shardChannels: () => channels.keys(),
    shardSubscribers: (channel) => (channels.get(channel) ?? -1) + 1,
  };
}

const SOME = new Map([
  ["a", 2],
  ["ab", 1],
  ["\xff", 5],
]);

suite("commands/pubsub", (test) => {
  test("subscription commands are passed to the server with their channel names unchanged", () => {
    assert.equal(plan("Subscribe a \xff a"), {
      kind: "subscription",
      verb: "subscribe",
      names: ["a", "\xff", "a"],
    });
    assert.equal(plan("psubscribe ''"), { kind: "subscription", verb: "psubscribe", names: [""] });
    assert.equal(plan("unsubscribe"), { kind: "subscription", verb: "unsubscribe", names: [] });
    assert.equal(plan("punsubscribe x"), {
      kind: "subscription",
      verb: "punsubscribe",
      names: ["x"],
    });
    assert.match(String(textOf(replyOf("subscribe"))), /^ERR wrong number .* 'subscribe' command$/);
    for (const verb of ["ssubscribe", "sunsubscribe"]) {
      assert.equal(plan(`${verb} a b`), { kind: "subscription", verb, names: ["a", "b"] });
    }
  });

  test("a RESP2 subscriber may run only subscription commands, PING, QUIT and RESET", () => {
    for (const counts of [{ channels: 1 }, { patterns: 1 }, { shardChannels: 1 }]) {
      const session = fakeSession(counts);
      assert.is(
        textOf(replyOf("client list", session)),
        "ERR Can't execute 'client|list': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
      );
      assert.match(String(textOf(replyOf("set k v", session))), /^ERR Can't execute 'set'/);
      assert.match(String(textOf(replyOf("hello 3", session))), /^ERR Can't execute 'hello'/);
      assert.match(String(textOf(replyOf("nosuch", session))), /^ERR unknown command/);
      assert.match(String(textOf(replyOf("set k", session))), /^ERR wrong number/);
      assert.equal(replyOf("ping", session), ["pong", ""]);
      assert.equal(replyOf("ping \xff", session), ["pong", "\xff"]);
      assert.match(String(textOf(replyOf("ping a b", session))), /^ERR wrong number/);
      assert.is(plan("quit", session).kind, "close");
      for (const prefix of ["", "p", "s"]) {
        assert.is(plan(`${prefix}subscribe x`, session).kind, "subscription");
        assert.is(plan(`${prefix}unsubscribe x`, session).kind, "subscription");
      }
      assert.is(textOf(replyOf("reset", session)), "RESET");
    }
  });

  test("in RESP3 a subscriber may run everything, and PING answers as ever", () => {
    const session = fakeSession({ channels: 1, protocol: 3 });
    assert.is(plan("set k v", session).kind, "operation");
    assert.is(textOf(replyOf("ping", session)), "PONG");
    assert.is(replyOf("ping x", session), "x");
  });

  test("an unauthenticated subscriber gets NOAUTH before any other error", () => {
    const server = fakeServer({ password: () => "secret" });
    const stranger = fakeSession({ authenticated: false, channels: 1 });
    assert.match(String(textOf(replyOf("get k", stranger, server))), /^NOAUTH/);
    assert.match(String(textOf(replyOf("subscribe a", stranger, server))), /^NOAUTH/);
  });

  test("RESET ends all subscriptions", () => {
    const server = withChannels(SOME);
    replyOf("reset", fakeSession(), server);
    assert.equal(server.left, [7]);
  });

  test("PUBLISH returns the number of receivers, and rejects the reserved lock channels", () => {
    const server = withChannels(SOME);
    const me = fakeSession();
    assert.is(replyOf("publish a \xff", me, server), 4);
    assert.is(replyOf("publish '' ''", me, server), 4);
    assert.is(replyOf("publish __keyspace@0__:a x", me, server), 4);
    for (const channel of ["__lock@0__:a", "__lock@"]) {
      assert.match(
        String(textOf(replyOf(["publish", channel, "x"], me, server))),
        /^ERR channels that begin with __lock@ /,
      );
    }
    assert.equal(server.published, [
      ["a", "\xff"],
      ["", ""],
      ["__keyspace@0__:a", "x"],
    ]);
  });

  test("SPUBLISH accepts any channel, because no shard channel is reserved", () => {
    const server = withChannels(SOME);
    assert.is(replyOf("spublish a \xff", fakeSession(), server), 4);
    assert.is(replyOf("spublish __lock@0__:a x", fakeSession(), server), 4);
    assert.equal(server.published, [
      ["shard a", "\xff"],
      ["shard __lock@0__:a", "x"],
    ]);
  });

  test("scripts can PUBLISH like clients, but cannot call PUBSUB or subscribe", () => {
    const parse = (...args: readonly string[]): unknown => {
      const command = machineCommands.parse(args, 0, FEATURE_LEVEL);
      return command.kind === "reply" ? textOf(command.reply) : command;
    };
    assert.equal(parse("PUBLISH", "a", "\xff"), { kind: "publish", channel: "a", message: "\xff" });
    assert.equal(parse("publish", "", ""), { kind: "publish", channel: "", message: "" });
    const sharded = { kind: "publish", channel: "a", message: "m", sharded: true };
    assert.equal(parse("spublish", "a", "m"), sharded);

    assert.match(
      String(parse("publish", "__lock@0__:a", "x")),
      /^ERR channels that begin with __lock@ /,
    );
    assert.match(
      String(parse("publish", "x".repeat(CHANNEL_BYTES_MAX + 1), "x")),
      /^LIMIT a channel of/,
    );
    assert.match(
      String(parse("publish", "a", "x".repeat(VALUE_BYTES_MAX + 1))),
      /^LIMIT a message of/,
    );
    assert.match(String(parse("publish", "a")), /^ERR Wrong number of args/);
    for (const line of ["pubsub numpat", "subscribe a", "psubscribe a", "ssubscribe a"]) {
      assert.match(
        String(parse(...line.split(" "))),
        /^ERR This Redis command is not allowed from script/,
      );
    }
  });

  test("PUBLISH returns TRYAGAIN if there is no room to forward the message", () => {
    const { pubsub } = withChannels(SOME);
    const server = fakeServer({ pubsub: { ...pubsub, publish: () => null } });
    assert.match(
      String(textOf(replyOf("publish a x", fakeSession(), server))),
      /^TRYAGAIN .*nobody/,
    );
  });

  test("names, patterns, messages and the subscriptions of a connection are bounded", () => {
    const server = withChannels(SOME);
    const error = (...args: readonly string[]): string =>
      String(textOf(replyOf(args, fakeSession(), server)));
    const long = "x".repeat(CHANNEL_BYTES_MAX + 1);
    assert.match(error("subscribe", "a", long), /^LIMIT a channel of \d+ bytes/);
    assert.match(error("publish", long, "x"), /^LIMIT a channel of/);
    assert.match(
      error("publish", "a", "x".repeat(VALUE_BYTES_MAX + 1)),
      /^LIMIT a message of 1048577 bytes/,
    );
    const pattern = "x".repeat(PATTERN_BYTES_MAX + 1);
    assert.match(error("psubscribe", pattern), /^LIMIT a pattern of/);
    assert.match(error("pubsub", "channels", pattern), /^LIMIT a pattern of/);
    assert.equal(server.published, []);
    // The channel name of the longest key is within the limit.
    const longest = `__lock@15__:${"k".repeat(KEY_BYTES_MAX)}`;
    assert.is(plan(["subscribe", longest]).kind, "subscription");

    const full = {
      channels: CONNECTION_SUBSCRIPTIONS_MAX - 3,
      patterns: 1,
      shardChannels: 1,
      protocol: 3,
    } as const;
    assert.is(plan("subscribe a", fakeSession(full)).kind, "subscription");
    for (const verb of ["subscribe", "psubscribe", "ssubscribe"]) {
      assert.match(
        String(textOf(replyOf(`${verb} a b`, fakeSession(full)))),
        /^LIMIT a connection has at most 16384 subscriptions/,
      );
    }
    assert.is(plan("unsubscribe a b", fakeSession(full)).kind, "subscription");
  });

  test("only the empty pattern matches the empty channel name", () => {
    assert.not(matchesChannel("*", ""));
    assert.not(matchesChannel("?", ""));
    assert.ok(matchesChannel("", ""));
    assert.ok(matchesChannel("*", "\0"));
    assert.not(matchesChannel("", "a"));
  });

  test("PUBSUB reports the channels, subscribers and patterns of all nodes", () => {
    const server = withChannels(SOME);
    const ask = (line: string): unknown => textOf(replyOf(line, fakeSession(), server));
    const nodes = [
      subscribed(SOME, ["x*"]),
      subscribed(new Map([["b", 1]]), []),
      subscribed(new Map([["a", 1]]), ["x*", "y"]),
    ];
    const gather = (line: string): unknown => {
      const planned = plan(line);
      if (planned.kind !== "subscriptions") throw new Error(`planned as ${planned.kind}`);
      return planned.merge(nodes.map((node) => subscriptionsReply(planned.question, node)));
    };
    assert.equal(gather("pubsub channels"), ["a", "ab", "\xff", "b"]);
    assert.equal(gather("PUBSUB Channels a*"), ["a", "ab"]);
    assert.equal(gather("pubsub numsub"), []);
    assert.equal(gather("pubsub numsub \xff b c a a"), ["\xff", 5, "b", 1, "c", 0, "a", 3, "a", 3]);
    assert.is(gather("pubsub numpat"), 2);
    assert.equal(gather("pubsub shardchannels a*"), ["a", "ab"]);
    assert.equal(gather("PUBSUB SHARDNUMSUB a b c"), ["a", 5, "b", 2, "c", 0]);
    assert.equal(gather("pubsub shardnumsub"), []);
    assert.match(
      String(ask("pubsub channels a b")),
      /^ERR unknown subcommand or wrong number of arguments for 'channels'\. Try PUBSUB HELP\.$/,
    );
    assert.match(String(ask("pubsub numpat x")), /^ERR wrong number .* 'pubsub\|numpat'/);
    assert.match(String(ask("pubsub shardchannels a b")), /^ERR unknown subcommand or wrong/);
    assert.match(
      String(ask("info stats")),
      /\r\npubsub_channels:3\r\npubsub_patterns:3\r\npubsubshard_channels:5\r\n/,
    );
  });

  test("CLIENT LIST and KILL tell subscribers from other connections", () => {
    const me = fakeSession();
    const subscriber = fakeSession({
      id: 8,
      channels: 2,
      patterns: 1,
      shardChannels: 3,
      noEvict: true,
    });
    const server = fakeServer({}, [me, subscriber]);
    const ids = (line: string): unknown =>
      [...String(textOf(replyOf(line, me, server))).matchAll(/^id=(\d)/gm)].map(([, id]) => id);

    assert.equal(ids("client list type pubsub"), ["8"]);
    assert.equal(ids("client list type normal"), ["7"]);
    assert.match(
      String(textOf(replyOf("client list id 8", me, server))),
      / flags=Pe db=0 sub=2 psub=1 ssub=3 /,
    );
    assert.match(String(textOf(replyOf("info clients", me, server))), /\r\npubsub_clients:1\r\n/);
    assert.is(replyOf("client kill type pubsub", me, server), 1);
    assert.equal(server.killed, [8]);
  });
});
