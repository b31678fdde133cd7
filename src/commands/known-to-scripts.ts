/**
 * The commands that scripts know, with the arity that they see. A script can store any reply, so even the difference
 * between "unknown command" and "not allowed" is replicated state.
 *
 * A new command that scripts cannot call stays out of this list, and then needs no feature level. Add a command that
 * they can call, and give its definition a `level`. Never change or remove a released item.
 */

// prettier-ignore
const NAMES_BY_ARITY: readonly (readonly [arity: number, names: string])[] = [
  [1, `
    asking dbsize discard exec lastsave lock.deadlocks lock.help lock.routes monitor multi paxos.health
    paxos.moves randomkey readonly readwrite reset role time unwatch`],
  [2, `
    acl|help acl|list acl|users acl|whoami client|getname client|getredir client|help client|id client|info
    client|trackinginfo client|unpause command|count command|help config|help config|resetstat config|rewrite
    decr echo expiretime get getdel hgetall hkeys hlen hvals incr keys llen lock.cancel lock.getoptions
    lock.info object|help paxos.cancel paxos.newid persist pexpiretime pttl pubsub|help pubsub|numpat scard
    script|help script|kill select slowlog|help slowlog|len slowlog|reset smembers strlen tenant|help
    tenant|list ttl type zcard`],
  [3, `
    acl|getuser append client|caching client|no-evict client|no-touch client|reply client|setname decrby delifeq
    getset hexists hget hstrlen incrby incrbyfloat lindex lock.check object|encoding object|freq object|idletime
    object|refcount paxos.addnode paxos.handover paxos.updatenode paxos.verify publish rename renamenx rpoplpush
    script|debug script|load setnx sismember spublish tenant|del tenant|get wait zscore`],
  [4, `
    brpoplpush client|setinfo getrange hincrby hincrbyfloat hsetnx lrange lrem lset ltrim psetex setex setrange
    smove substr waitaof zcount zincrby zlexcount zremrangebylex zremrangebyrank zremrangebyscore`],
  [5, `
    linsert lmove`],
  [6, `
    blmove`],
  [-1, `
    command flushall flushdb hello info lock.history lock.list lock.session paxos.abandon paxos.balance
    paxos.groups paxos.prefer paxos.replicas paxos.restore paxos.split paxos.status paxos.steplimit
    paxos.upgrade ping punsubscribe quit shutdown sunsubscribe unsubscribe`],
  [-2, `
    acl acl|cat acl|genpass acl|log auth client client|list cluster command|docs command|info command|list
    config del delex exists getex hrandfield lock.break lock.queue lock.revoke lock.ticket lock.token lpop mget
    object paxos.backup paxos.removenode psubscribe pubsub pubsub|channels pubsub|numsub pubsub|shardchannels
    pubsub|shardnumsub rpop scan script script|flush sdiff sentinel sinter slowlog slowlog|get spop srandmember
    ssubscribe subscribe sunion tenant tenant|usage touch unlink watch zpopmax zpopmin zrandmember`],
  [-3, `
    acl|deluser acl|setuser blpop brpop bzpopmax bzpopmin client|kill client|pause client|tracking
    client|unblock config|get copy eval eval_ro evalsha evalsha_ro expire expireat hdel hmget hscan lock.release
    lock.watch lpos lpush lpushx mset msetnx paxos.move pexpire pexpireat rpush rpushx sadd script|exists
    sdiffstore set sintercard sinterstore smismember srem sscan sunionstore tenant|set zdiff zinter zintercard
    zmscore zrank zrem zrevrank zscan zunion`],
  [-4, `
    acl|dryrun command|getkeys command|getkeysandflags config|set hmset hset lmpop lock.acquire lock.renew
    lock.setoptions tenant|call zadd zdiffstore zinterstore zmpop zrange zrangebylex zrangebyscore zrevrange
    zrevrangebylex zrevrangebyscore zunionstore`],
  [-5, `
    blmpop bzmpop hexpiretime hgetdel hgetex hpersist hpexpiretime hpttl httl lock.acquireall zrangestore`],
  [-6, `
    hexpire hexpireat hpexpire hpexpireat hsetex`],
];

/** The arity of each command that scripts know, by name. A subcommand is named `parent|sub`. */
export const SCRIPT_ARITIES: ReadonlyMap<string, number> = new Map(
  NAMES_BY_ARITY.flatMap(([arity, names]) =>
    names
      .trim()
      .split(/\s+/)
      .map((name) => [name, arity] as const),
  ),
);
