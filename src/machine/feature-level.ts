/**
 * The features by number: every change of what a log entry does since commit 7fc2ca5.
 *
 * An old log must replay alike, and nodes of two releases apply the same entries. So each entry names
 * the feature level that its leader goes by, the state keeps the highest that it has met, and what runs
 * inside `Machine.apply` does the new thing from that level on and the old thing before it:
 *
 *     if (keyspace.level >= FEATURES.someFeature) … the new way … else … as it was …
 *
 * Locks ask `host.level`; script engines have it in `ScriptRun`, parsers of script commands as an
 * argument. What 7fc2ca5 wrote has level 0. A leader names a level once all members of the group know
 * it, and it never falls.
 *
 * To add a feature: a line below, with what changes. Its number is that of the release in the making:
 * one above the last that was released. Both ways stay, each with a test (`new Rig({ level })`). Numbers
 * that were released never change.
 *
 * A new kind of operation, or of message between nodes, belongs to a feature, too. A node sends it only to
 * those that know the feature, see `Outbound.featureLevelOf`, and refuses the command until then.
 */

export const FEATURES = {
  // Level 1: the first release after 7fc2ca5.
  /** Entries and states name their level; nothing that a client can tell. */
  featureLevel: 1,
  /**
   * A bound lock ends with the last session that was granted it, a session with its last connection; a request to
   * read from elsewhere does not end the writing.
   */
  sharedSessions: 1,
  /** Entries may name a bound for the bytes of the state, which else is that of the largest node. */
  stateBytesMax: 1,
  /** A script that calls an unknown command is told its name; and that UNWATCH is one, but not for scripts. */
  namedUnknownCommands: 1,
  /** The log may carry a command as it was sent, and transactions; SUBSTR and INCRBYFLOAT are commands. */
  commandsInLog: 1,

  // Level 2: the next release.
  /** Clients may wait for an element of a list or a sorted set: BLPOP and its kin. */
  elementWaits: 2,
  /** A client that gives a wait up ends all requests of its owner that stand in the same place. */
  givenUpTogether: 2,
  /** There are databases for the Redlock ports of the nodes. */
  redlockDatabases: 2,
  /** HRANDFIELD, SPOP, SRANDMEMBER, ZINTER and others are commands; ZRANK takes WITHSCORE. */
  moreOfContents: 2,
  /** SENTINEL and others are commands, but not for scripts. */
  serverCommands: 2,
  /** SPUBLISH is a command, for scripts and between nodes, too. */
  shardChannels: 2,
  /** Scripts have `cmsgpack` and `struct`. */
  packing: 2,
  /** Group 0 keeps users, and scripts may only do what theirs may. */
  users: 2,
  /** Users may belong to a tenant, which has a database and channels of its own. */
  tenants: 2,
  /** The leader answers who waits; before, each node found out for its clients as it applied the log. */
  leaderAnswers: 2,
  /** NOSCRIPT is kept as any answer to a forwarded operation: its client sends EVAL, so no late copy may run. */
  keptNoScript: 2,
  /** The bound that an entry names for the bytes of the state is kept with it. */
  keptStateBytesMax: 2,
  /** A list has a bound for its elements and one for their own bytes; before, one for the memory that they count. */
  longLists: 2,
  /** Each element or key that a command searches, combines or copies is a step of the script that calls it. */
  scriptsPayForScans: 2,

  // Level 3.
  /**
   * Hash slots move between groups, and groups are founded; a script that touches a key of another group is undone;
   * the version that WATCH sees of a key outlasts a move.
   */
  moves: 3,
  /** Leaders answer SCRIPT EXISTS; before, each node did by what it had applied. */
  leaderKnowsScripts: 3,

  // Level 4.
  /** A request for several locks that its owner came to share while its session was away is granted as that returns. */
  sharedWhileAway: 4,

  // Level 5.
  /** PAXOS.HEALTH exists: a script that calls it gets "not allowed" instead of "unknown command". */
  healthCommand: 5,
  /** ACL SETUSER merges `%R~p` and `%W~p`, and accepts rules that deny a subcommand of CLUSTER or SENTINEL. */
  redisAclRules: 5,
  /** Scripts may call LOCK.TOKEN with OWNER. */
  tokenOfOwner: 5,
  /** After a membership change, Redlock databases reject votes that could form a second majority. */
  voteFence: 5,
  /** A group remembers the sessions that lost bound locks, and LOCK.SESSION RESUME reports the loss. */
  lostSessions: 5,
  /** A script may be confined to a list of hash slots, and is rolled back if it touches another one. */
  confinedScripts: 5,
  /** The cluster map records the memory limit of the smallest member. */
  memoryInMap: 5,
  /** The reply to a blocking pop is also kept if it found an element at once, so that a lost reply loses no element. */
  keptImmediatePops: 5,
  /** A script or transaction is rolled back when one of Paxlock's own limits rejects one of its commands. */
  limitRollback: 5,
  /** Each tenant has its own part of the script cache. */
  tenantScripts: 5,
  /** The work of scripts and other costly operations counts against a tenant's RATE. */
  tenantWork: 5,

  // Level 6.
  /** Internal operations, such as the steps of a move, have a binary encoding instead of being JSON commands. */
  binaryInternalOperations: 6,
} as const;

/** The highest level that this build knows. */
export const FEATURE_LEVEL: number = Math.max(...Object.values(FEATURES));

/** The level that every node linked with this one knows: older ones are refused, see `handshake.ts`. */
export const LEAST_FEATURE_LEVEL = 1;

/** Why a node that knows `known` can do nothing with `subject`, and what to do. */
export function levelRefusal(subject: string, level: number, known: number): string {
  return `${subject} has feature level ${level}, and this release of Paxlock knows levels up to ${known}; start the newest release that the cluster has run`;
}
