/**
 * The names of Redis commands (up to Redis 8.4) that Paxlock does not implement but accepts in ACL rules.
 *
 * Accepting them lets existing ACL files work unchanged. A rule with any other unknown name is rejected as a
 * typo.
 */

function words(text: string): readonly string[] {
  return text.trim().split(/\s+/);
}

const COMMANDS = words(`
  bgrewriteaof bgsave debug failover lolwut psync replconf replicaof save slaveof swapdb sync
  digest dump lcs migrate move msetex restore restore-asking sort sort_ro
  bitcount bitfield bitfield_ro bitop bitpos getbit setbit
  fcall fcall_ro
  geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore
  pfadd pfcount pfdebug pfmerge pfselftest
  vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrem vsetattr vsim
  xack xackdel xadd xautoclaim xclaim xdel xdelex xlen xpending xrange xread xreadgroup xrevrange xsetid xtrim
`);

/** CLUSTER and SENTINEL are listed in full, because the table has each as one command without subcommands. */
const SUBCOMMANDS: ReadonlyMap<string, readonly string[]> = new Map([
  ["acl", words("load save")],
  [
    "cluster",
    words(`
      addslots addslotsrange bumpepoch count-failure-reports countkeysinslot delslots delslotsrange failover flushslots
      forget getkeysinslot help info keyslot links meet migration myid myshardid nodes replicas replicate reset
      saveconfig set-config-epoch setslot shards slaves slot-stats slots syncslots
    `),
  ],
  ["function", words("delete dump flush help kill list load restore stats")],
  ["latency", words("doctor graph help histogram history latest reset")],
  ["memory", words("doctor help malloc-stats purge stats usage")],
  ["module", words("help list load loadex unload")],
  [
    "sentinel",
    words(`
      ckquorum config debug failover flushconfig get-master-addr-by-name help info-cache is-master-down-by-addr master
      masters monitor myid pending-scripts remove replicas reset sentinels set simulate-failure slaves
    `),
  ],
  ["xgroup", words("create createconsumer delconsumer destroy help setid")],
  ["xinfo", words("consumers groups help stream")],
]);

/** The categories of the data types that Redis 8 added. */
const CATEGORIES = words("@bloom @cms @cuckoo @json @search @tdigest @timeseries @topk");

const NAMES: ReadonlySet<string> = new Set([
  ...COMMANDS,
  ...CATEGORIES,
  ...[...SUBCOMMANDS].flatMap(([name, subs]) => [name, ...subs.map((sub) => `${name}|${sub}`)]),
]);

/** True for a listed `command`, `command|subcommand` or `@category`, in lower case. */
export function isRedisName(name: string): boolean {
  return NAMES.has(name);
}

/** True for a listed command that has no subcommands in Redis. */
export function isPlainRedisCommand(name: string): boolean {
  return COMMANDS.includes(name);
}
