/** Scripts in old log entries see the command table of the release that wrote them. */
import * as assert from "uvu/assert";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import type { CommandSpec } from "../../src/commands/spec.ts";
import { ALL } from "../../src/commands/table.ts";
import { suite } from "../support/suite.ts";
import { textOf } from "./fakes.ts";

/**
 * The commands that each released feature level added, with their arity, taken from commits 7fc2ca5 and
 * 2004d19. Append a level's commands when it is released. Never change existing entries.
 */
const RELEASED = [
  `
    append/3 decr/2 decrby/3 delex/-2 delifeq/3 get/2 getdel/2 getex/-2 getrange/4 getset/3
    incr/2 incrby/3 mget/-2 mset/-3 msetnx/-3 psetex/4 set/-3 setex/4 setnx/3 strlen/2 copy/-3
    del/-2 exists/-2 expire/-3 expireat/-3 expiretime/2 keys/2 persist/2 pexpire/-3 pexpireat/-3
    pexpiretime/2 pttl/2 randomkey/1 rename/3 renamenx/3 scan/-2 touch/-2 ttl/2 type/2 unlink/-2
    object/-2 object|encoding/3 object|freq/3 object|idletime/3 object|refcount/3 object|help/2
    wait/3 waitaof/4 lock.acquire/-4 lock.acquireall/-5 lock.break/-2 lock.cancel/2 lock.check/3
    lock.deadlocks/1 lock.getoptions/2 lock.help/1 lock.info/2 lock.list/-1 lock.queue/-2
    lock.release/-3 lock.renew/-4 lock.revoke/-2 lock.session/-1 lock.setoptions/-4
    lock.ticket/-2 lock.token/2 lock.watch/-3 eval/-3 evalsha/-3 eval_ro/-3 evalsha_ro/-3
    script/-2 script|load/3 script|exists/-3 script|flush/-2 script|kill/2 script|debug/3
    script|help/2 psubscribe/-2 publish/3 pubsub/-2 pubsub|channels/-2 pubsub|numpat/2
    pubsub|numsub/-2 pubsub|help/2 punsubscribe/-1 subscribe/-2 unsubscribe/-1 auth/-2 echo/2
    hello/-1 ping/-1 quit/-1 reset/1 select/2 client/-2 client|caching/3 client|getname/2
    client|getredir/2 client|help/2 client|id/2 client|info/2 client|kill/-3 client|list/-2
    client|no-evict/3 client|no-touch/3 client|reply/3 client|setinfo/4 client|setname/3
    client|tracking/-3 client|trackinginfo/2 client|unblock/-3 command/-1 command|count/2
    command|docs/-2 command|getkeys/-4 command|getkeysandflags/-4 command|help/2 command|info/-2
    command|list/-2 config/-2 config|get/-3 config|set/-4 config|resetstat/2 config|rewrite/2
    config|help/2 dbsize/1 flushall/-1 flushdb/-1 info/-1 lastsave/1 role/1 shutdown/-1
    slowlog/-2 slowlog|get/-2 slowlog|len/2 slowlog|reset/2 slowlog|help/2 time/1
    paxos.addnode/3 paxos.handover/3 paxos.removenode/2 paxos.status/-1 asking/1 cluster/-2
    readonly/1 readwrite/1
  `,
  `
    incrbyfloat/3 substr/4 hdel/-3 hexists/3 hget/3 hgetall/2 hincrby/4 hincrbyfloat/4 hkeys/2
    hlen/2 hmget/-3 hmset/-4 hscan/-3 hset/-4 hsetnx/4 hstrlen/3 hvals/2 lindex/3 linsert/5
    llen/2 lmove/5 lpop/-2 lpos/-3 lpush/-3 lpushx/-3 lrange/4 lrem/4 lset/4 ltrim/4 rpop/-2
    rpoplpush/3 rpush/-3 rpushx/-3 sadd/-3 scard/2 sdiff/-2 sdiffstore/-3 sinter/-2
    sinterstore/-3 sismember/3 smembers/2 smismember/-3 smove/4 srem/-3 sscan/-3 sunion/-2
    sunionstore/-3 zadd/-4 zcard/2 zcount/4 zincrby/4 zinterstore/-4 zlexcount/4 zmscore/-3
    zpopmax/-2 zpopmin/-2 zrange/-4 zrangebylex/-4 zrangebyscore/-4 zrank/3 zrem/-3
    zremrangebylex/4 zremrangebyrank/4 zremrangebyscore/4 zrevrange/-4 zrevrangebylex/-4
    zrevrangebyscore/-4 zrevrank/3 zscan/-3 zscore/3 zunionstore/-4 discard/1 exec/1 multi/1
    unwatch/1 watch/-2
  `,
];

const LENGTH_MAX = 8;
const UNKNOWN = "ERR Unknown Redis command called from script";
const WRONG_ARITY = "ERR Wrong number of args calling Redis command from script";

function answerTo(args: readonly string[], level: number): unknown {
  const command = machineCommands.parse(args, 0, level);
  return command.kind === "reply" ? textOf(command.reply) : command.kind;
}

/** Returns the error of a release that does not have the command. */
function unknown(args: readonly string[], level: number, isParentKnown: boolean): string {
  if (level === 0) return UNKNOWN;
  return `${UNKNOWN}: '${args.slice(0, isParentKnown ? 2 : 1).join(" ")}'`;
}

suite("commands/released-commands", (test) => {
  for (const level of RELEASED.keys()) {
    test(`scripts of level ${level} know the commands of its release, and no newer ones`, () => {
      const entries = RELEASED.slice(0, level + 1).flatMap((text) => text.trim().split(/\s+/));
      const arities = new Map(
        entries.map((entry) => [entry.split("/", 1)[0] ?? "", Number(entry.split("/")[1])]),
      );
      const specs = ALL.flatMap((spec): readonly CommandSpec[] => [
        spec,
        ...(spec.subcommands ?? []),
      ]);
      const names = new Set(specs.map(({ name }) => name));
      for (const name of arities.keys()) assert.ok(names.has(name), `${name} is gone`);

      for (const { name, subcommands } of specs) {
        const words = name.split("|");
        const arity = arities.get(name);
        // For a container command, any further argument would be read as a subcommand.
        const lengthMax = subcommands === undefined ? LENGTH_MAX : 1;
        for (let length = words.length; length <= lengthMax; length += 1) {
          const args = [...words, ...new Array<string>(length - words.length).fill("x")];
          const answer = answerTo(args, level);
          const call = `${args.join(" ")} at level ${level}`;
          if (arity === undefined) {
            assert.is(answer, unknown(args, level, arities.has(words[0] ?? "")), call);
          } else {
            const fits = arity < 0 ? length >= -arity : length === arity;
            assert.is(answer === WRONG_ARITY, !fits, call);
          }
        }
      }
    });
  }
});
