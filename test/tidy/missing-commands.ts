/**
 * The Redis 7.0 commands that Paxlock lacks, by purpose. Implemented commands are filtered out, so adding a command
 * needs no change here. `test/commands/table.e2e.ts` checks against a real Redis that the list is complete.
 */
import { commandNamed } from "../../src/commands/table.ts";

export interface MissingCommands {
  readonly what: string;
  /** In lower case; subcommands as `parent|sub`. */
  readonly names: readonly string[];
  /** The alternative in Paxlock, or an empty string. */
  readonly instead: string;
}

const LATER_COMMANDS = [
  {
    what: "Streams",
    names:
      "xack xadd xautoclaim xclaim xdel xgroup xinfo xlen xpending xrange xread xreadgroup xrevrange " +
      "xsetid xtrim",
    instead: "",
  },
  {
    what: "Bitmaps, geospatial indexes, HyperLogLog",
    names:
      "bitcount bitfield bitfield_ro bitop bitpos getbit setbit geoadd geodist geohash geopos " +
      "georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch geosearchstore pfadd " +
      "pfcount pfdebug pfmerge pfselftest",
    instead: "",
  },
  {
    what: "Strings and keys",
    names: "lcs dump migrate move restore restore-asking sort sort_ro swapdb",
    instead: "",
  },
  { what: "Functions", names: "fcall fcall_ro function", instead: "`EVALSHA`" },
  {
    what: "Administration",
    names: "acl|load acl|save bgrewriteaof bgsave save debug latency lolwut memory module monitor",
    instead:
      "Paxlock saves ACL users and data automatically. For backups, use `paxlock backup`. For diagnostics, use `SLOWLOG` and `INFO`.",
  },
  {
    what: "Replication",
    names: "failover psync replconf replicaof slaveof sync",
    instead: "`PAXOS.STATUS`, `PAXOS.HANDOVER`",
  },
];

export const MISSING_COMMANDS: readonly MissingCommands[] = LATER_COMMANDS.map((row) => ({
  ...row,
  names: row.names.split(" ").filter((name) => commandNamed(name) === null),
})).filter(({ names }) => names.length > 0);
