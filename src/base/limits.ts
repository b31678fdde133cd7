/**
 * Every bound of the system, in one place, each with its reason.
 *
 * Past a bound a client gets an error of the registry or its input waits; nothing is dropped in
 * silence and no memory grows without end. Relations between bounds are asserted at the end.
 */
import { assert } from "./assert.ts";

// --- the log ------------------------------------------------------------------------------------

/** Estimated bytes after which a batch takes no further operation: keeps one apply and one frame short. */
export const ENTRY_BYTES_MAX = 1024 * 1024;

/** Operations in one batch: some 5 ms of applying, so that one slot never stalls the loop. */
export const ENTRY_OPERATIONS_MAX = 4096;

/**
 * Open slots of a group with several nodes: on all but the fastest links an entry need not wait until the one before it has
 * been to the others and back. Where a round trip takes 40 ms, half of 50 clients wait 41 ms at most; 78 with
 * one open slot, 46 with four, and sixteen bring nothing more.
 */
export const WINDOW_SLOTS = 8;

/**
 * How often a leader sends entries to the followers that it does not need for a majority. So long they lag behind,
 * and once or twice as long requests wait when a follower that is needed stalls.
 */
export const RELAY_INTERVAL_MS = 4;

/**
 * Fewer operations wait while a slot is open that is not overdue: an entry costs a cluster as much processor time as
 * some forty operations in it.
 */
export const GATHERED_OPERATIONS = 64;

/** Operations gather only where a slot takes no longer at its best: that is what it may add to their time. */
export const GATHERING_SLOT_MS_MAX = 1.5;

/** Records of chosen entries, for which nobody waits, go to the disk with the next tick or when they are so many. */
export const UNHURRIED_LOG_BYTES_MAX = 256 * 1024;

/**
 * Open slots of a group of one node. The disk takes one commit at a time; a second slot gathers while
 * the first is being written, and more would only make smaller batches.
 */
export const LONE_WINDOW_SLOTS = 2;

/** Connections to the HTTP port, past which the one that has been still for the longest is closed for a new one. */
export const HTTP_CONNECTIONS_MAX = 1_024;

/**
 * Requests to the HTTP port that wait for locks. Their connections are not closed for others, so there have to be some
 * left for probes, and for those who release what is waited for.
 */
export const HTTP_WAITS_MAX = 768;

/**
 * Bytes of the first line of a request to the HTTP port and its headers: a key travels in the URL, where each byte of it may
 * take three characters, and 16 KB are left for all else. The connections of the port may hold 208 MB of them.
 */
export const HTTP_HEAD_BYTES_MAX = 208 * 1024;

/** Writes of all clients between being read and being answered; past it they are told to retry. */
export const OPERATIONS_IN_FLIGHT_MAX = 1_000_000;

/** Their bytes, so that large values wait in the clients' sockets and not in this process. */
export const BYTES_IN_FLIGHT_MAX = 256 * 1024 * 1024;

// --- groups ---------------------------------------------------------------------------------------

/** Groups of a cluster: each has a log and leases of its own, and a SCAN cursor names one. */
export const GROUPS_MAX = 1024;

/** Rows after which a packet of moving hash slots takes no more: requests for these slots wait while it travels. */
export const PACKET_ROWS = 1_000;

/** Bytes after which a packet takes no more slots. */
export const PACKET_BYTES = 512 * 1024;

/** Rows of one hash slot, with those that must move with it: 16,000 waiters with their sessions. A larger one stays. */
export const PACKET_ROWS_MAX = 32_768;

/** Bytes of one hash slot in a packet, which is one operation of a log. A larger one stays. */
export const PACKET_BYTES_MAX = 7 * 1024 * 1024;

/** How long no hash slots leave a group for a command over all groups that has met a packet on its way. */
export const MOVES_PAUSE_MS = 100;

/** Moves that may be open at once: the cluster map is written as a whole. */
export const MOVES_OPEN_MAX = 64;

/** Keys, ranges and options of one PAXOS.MOVE. */
export const MOVE_PARTS_MAX = 64;

/** Moves that have ended and are still shown by PAXOS.MOVES. */
export const MOVES_KEPT_MAX = 32;

/** How often a script is undone and run again because it touched a key of another group that it had not named. */
export const SCRIPT_RERUNS_MAX = 16;

/** Where the upper 16 bits of tokens stop rising with moves: so tokens stay below 2^53, which JavaScript and Lua hold exactly. */
export const TOKEN_EPOCH_MAX = 31;

// --- nodes ----------------------------------------------------------------------------------------

/** The highest number of a node: one byte in ballots and handshakes. */
export const NODE_ID_MAX = 255;

/**
 * Nodes of a cluster. Every node has a link to every other, and each voter more makes each write
 * wait for more disks: five survive two failures, and seven are as many as anyone should have.
 */
export const CLUSTER_NODES_MAX = 16;

/**
 * Bytes of one body between nodes. A message with the largest operation, or a page of entries and
 * one more, is far smaller; whoever has more to say in one turn sends several bodies. The receiver
 * holds one in memory per link before it looks at it.
 */
export const PEER_BODY_BYTES_MAX = 64 * 1024 * 1024;

/** Bytes of a handshake between nodes, the list of initial members included. */
export const PEER_HANDSHAKE_BYTES_MAX = 16 * 1024;

/** Dialers whose handshake is not over; one more is closed. Each has a deadline of its own. */
export const PEER_HANDSHAKES_MAX = 64;

// --- between nodes -------------------------------------------------------------------------------

/**
 * Operations of one node for one group led elsewhere, from the oldest that waits for its answer to the
 * youngest that was sent; past it clients are told to retry. Ten thousand clients of one node that all
 * wait for one group. The group keeps as many answers for the node, in case they get lost.
 */
export const FORWARDED_OPERATIONS_MAX = 16_384;

/**
 * How long a request waits at a node that knows of no cluster it is a member of, before
 * its client is told so: who was just added hears it with a link and the next heartbeat, and clients that
 * were sent to a node that waits to be added or was removed are to go on at another one soon.
 */
export const STRANGER_WAIT_MS = 1_000;

/**
 * Bytes of the answers that a group keeps for one node: full when all that the node may have on the way
 * get 64 bytes each, and some lists of a script among them. Every replica has them in memory, and a
 * checkpoint writes those of a node anew when one has come. An answer that does not fit is not kept;
 * should it get lost, its client is told that the command was executed.
 */
export const REPLY_WINDOW_BYTES_MAX = 1024 * 1024;

/**
 * Messages that a node puts into one body for another: four for each forwarded operation that a group
 * may have on the way, so that only a body of nonsense has more. A message takes a hundred times its
 * bytes as an object.
 */
export const PEER_BODY_MESSAGES_MAX = 65_536;

/**
 * Bytes after which a node's messages for another go on in a further body of the same turn: the other
 * node takes in one body at a time, and everything else of its turn waits.
 */
export const PEER_BODY_SPLIT_BYTES = 4 * 1024 * 1024;

/** Bytes of one answer between nodes: with what wraps it, it fits into a body. */
export const PEER_REPLY_BYTES_MAX = 48 * 1024 * 1024;

/** Bytes of all operations of a node that are with other nodes or wait for one to lead. */
export const FORWARDED_BYTES_MAX = 128 * 1024 * 1024;

/** All operations of a node that are with other nodes or wait for one to lead, in all groups. */
export const FORWARDED_NODE_OPERATIONS_MAX = 131_072;

/**
 * Bytes of applied entries that a node keeps in memory and on disk, over all its groups, for others
 * that were away for a short while. Who missed more gets a snapshot.
 */
export const CATCH_UP_BYTES_MAX = 32 * 1024 * 1024;

/** Applied entries of a group that are kept for others: a minute of a busy group. */
export const CATCH_UP_SLOTS_MAX = 8_192;

/**
 * Bytes of records that wait for the disk, past which a node takes no more of its leaders: a disk
 * that has stopped must not fill the memory.
 */
export const DISK_BACKLOG_BYTES_MAX = 128 * 1024 * 1024;

/** Bytes of rows in one chunk of a snapshot, so that heartbeats are not held up behind it. */
export const SNAPSHOT_CHUNK_BYTES = 256 * 1024;

/** Chunks of a snapshot on their way: fills a link of 1 Gbit/s with a round trip of 8 ms. */
export const SNAPSHOT_CHUNKS_IN_FLIGHT = 4;

/** Snapshots that a node sends at once. Each holds a read view of the storage open. */
export const SNAPSHOTS_SENT_MAX = 4;

/** Snapshots that a node takes in at once. Each holds a second copy of a group's state in memory. */
export const SNAPSHOTS_RECEIVED_MAX = 2;

/** PAXOS commands of a node's clients that wait for other nodes or for a change to take effect. */
export const ADMIN_REQUESTS_MAX = 256;

/**
 * How deep replies nest between nodes: those of scripts, with room for what wraps them. Reading one
 * calls itself for each level.
 */
export const REPLY_DEPTH_MAX = 160;

/**
 * Bytes of a segment of the log on disk. A node keeps what its groups need and two or three segments
 * more; each is filled with zeros ahead of its use, beside the commits, so a shorter one would make the
 * commits that find none ready more frequent, and a longer one costs space for nothing.
 */
export const LOG_SEGMENT_BYTES = 16 * 1024 * 1024;

/**
 * Bytes of old log that are written again with one commit, so that the segment they lie in can be
 * deleted: a group that is seldom written would hold it for ever. Costs that commit a few milliseconds.
 */
export const LOG_CARRIED_BYTES_MAX = 1024 * 1024;

// --- checkpoints ---------------------------------------------------------------------------------

/**
 * Changed rows after which a group is checkpointed. More rows share one flush, and a lock that comes and
 * goes in between costs no row at all; fewer hold up the event loop, which takes the rows, for a shorter
 * time: 4,096 stop it for 3 ms.
 */
export const CHECKPOINT_ROWS = 4096;

/**
 * Bytes of a hash, list or set that stand for a row in `CHECKPOINT_ROWS`: it is written as a whole
 * whatever has changed in it. 4 MB of them hold up the event loop for some 40 ms.
 */
export const CHECKPOINT_ROW_BYTES = 1024;

/**
 * How many removed rows stand for a changed one in `CHECKPOINT_ROWS`. Nothing of them is encoded: 4,096
 * stop the event loop for 0.3 ms.
 */
export const CHECKPOINT_REMOVED_PER_ROW = 4;

/**
 * Log bytes of a group after which it is checkpointed even if little of it is still alive: such a
 * checkpoint is short, and it bounds what a start reads and applies again.
 */
export const CHECKPOINT_LOG_BYTES = 4 * 1024 * 1024;

/**
 * Runs of changed rows over those that were merged last, past which they are merged again. Whoever reads
 * the rows of a group has 16 KB of each run in memory.
 */
export const STATE_RUNS_MAX = 1024;

// --- time ----------------------------------------------------------------------------------------

/**
 * The shortest time between two entries that only carry time forward: a busy second of expiries
 * costs at most a hundred disk commits, and a key is listed at most so much longer than it lives.
 */
export const EXPIRY_INTERVAL_MS = 10;

/**
 * How often a group with leases stamps its time without traffic: after a crash a lease may be longer
 * by the outage and this. Each stamp is a small disk commit.
 */
export const TIME_CARRIED_INTERVAL_MS = 5_000;

/** How long a write waits for a failing disk before its client is told that the outcome is unknown. */
export const STORAGE_PATIENCE_MS = 5_000;

/** How long a failed disk commit waits before it is tried again. */
export const STORAGE_RETRY_MS = 500;

// --- what a command may carry --------------------------------------------------------------------

/** Databases that a client may choose, as in an untouched Redis. */
export const DATABASES = 16;

/**
 * Databases behind those, which clients see on the Redlock ports, each node's its own, see `redlockDatabase`; nodes
 * whose numbers differ by 16 have one together.
 */
export const REDLOCK_DATABASES = 16;

/** The database that holds the users, which no client can choose, see `machine/users.ts`. */
export const USERS_DATABASE = DATABASES + REDLOCK_DATABASES;

/** The database that holds the tenants, which no client can choose, see `machine/tenants.ts`. */
export const TENANTS_DATABASE = USERS_DATABASE + 1;

/** The first database of a tenant: each has one, which its users see as database 0. */
export const FIRST_TENANT_DATABASE = TENANTS_DATABASE + 1;

/**
 * Tenants of a cluster. The log names a database in one byte, of which 255 stands for all: so there is room for 221, and
 * some of it is left for what is to come.
 */
export const TENANTS_MAX = 200;

/** Bytes of the name of a tenant, which errors repeat. */
export const TENANT_NAME_BYTES_MAX = 64;

/** The highest limit of a tenant: what is so much is without a limit, and sums of it stay exact. */
export const TENANT_LIMIT_MAX = 1_000_000_000_000;

/**
 * Connections of a node that tenants cannot take, so that administrators and monitoring can always log in. A low
 * `maxclients` reserves fewer, see {@link RESERVED_CLIENTS_PARTS}.
 */
export const RESERVED_CLIENTS_MAX = 64;

/** At most one in this many connections is reserved, so that a small node still has room for its tenants. */
export const RESERVED_CLIENTS_PARTS = 10;

/** Bytes of a request or reply that count as one more request against a tenant's RATE. Lock commands are far smaller. */
export const TENANT_REQUEST_BYTES = 4096;

/**
 * The longest time for which a tenant pays off one expensive request. Without it, one mistake could lock out a tenant
 * with a low RATE for hours.
 */
export const TENANT_DEBT_MS_MAX = 30_000;

/** A node reads a tenant's requests at this multiple of its RATE at most, plus {@link TENANT_PACE_EXTRA}. */
export const TENANT_PACE_FACTOR = 2;

/** Further requests per second that a node reads from a tenant, only to reject them: a few percent of a core. */
export const TENANT_PACE_EXTRA = 2_000;

/** Script steps that count as one more request against a tenant's RATE: about as much CPU time as a request takes. */
export const TENANT_REQUEST_STEPS = 1_000;

/**
 * One request of a tenant may take as many steps as its RATE pays for in this time in one group, and at most
 * {@link SCRIPT_STEPS_MAX}. The tenant can start one such request in every group before it is charged.
 */
export const TENANT_REQUEST_MS_MAX = 2_000;

/** One request may take this many steps whatever the RATE: some 10 ms, or thousands of commands in a script. */
export const TENANT_REQUEST_STEPS_LEAST = 1_000_000;

/** Steps that every request includes. The scripts of lock libraries need fewer. */
export const TENANT_FREE_STEPS = 2_000;

/** Steps that a tenant may owe a group before its costly requests are rejected: a few milliseconds of work. */
export const TENANT_BURST_STEPS = 500_000;

/**
 * A request longer than {@link TENANT_BURST_STEPS} is paid off at this RATE at most. Such requests then take less than
 * one percent of the time, and stay out of the other tenants' p99.
 */
export const TENANT_LONG_RATE_MAX = 500;

/** Scripts that a group keeps for one tenant's SCRIPT LOAD; the oldest is evicted. Redisson has a few hundred in all. */
export const TENANT_LOADED_SCRIPTS_MAX = 1_024;

/** Bytes of these scripts. The newest script is always kept. */
export const TENANT_LOADED_SCRIPT_BYTES_MAX = 1024 * 1024;

/** Scripts that a group keeps for one tenant's EVAL; the oldest is evicted. */
export const TENANT_EVALUATED_SCRIPTS_MAX = 256;

/** Bytes of these scripts. The newest script is always kept. */
export const TENANT_EVALUATED_SCRIPT_BYTES_MAX = 256 * 1024;

/** All databases of the state. */
export const STATE_DATABASES = FIRST_TENANT_DATABASE + TENANTS_MAX;

/** Bits of a password that ACL GENPASS makes, as in Redis. */
export const PASSWORD_BITS_MAX = 4096;

/** Users of a cluster: each node has all of them in memory, and looks through them when one has changed. */
export const USERS_MAX = 4096;

/**
 * Bytes of a user's name, passwords and rules. A script that the user runs carries the rules through the log, and each
 * of its commands is held against them.
 */
export const USER_BYTES_MAX = 8 * 1024;

/**
 * Bytes of a key. Lock names are short; a key is repeated in the log, in its state row and in each
 * answer of SCAN, so a long one costs several times its size.
 */
export const KEY_BYTES_MAX = 64 * 1024;

/**
 * Bytes of a pattern of SCAN and KEYS. Matching costs up to pattern × key, for each key looked at,
 * and everybody waits for it.
 */
export const PATTERN_BYTES_MAX = 1024;

/**
 * Bytes of a name that a client gives itself or its library. CLIENT LIST repeats it for each
 * connection, and each connection keeps it.
 */
export const CLIENT_NAME_BYTES_MAX = 1024;

/** Bytes of the values that one script replaces or deletes: they are kept until it has ended. */
export const SCRIPT_REPLACED_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Elements of sets that one command puts together, each time a key is named: all of them are looked at, and nobody
 * else is served meanwhile.
 */
export const COMBINED_ELEMENTS_MAX = 100_000;

/** Bytes that a field of a hash, or an element of a list or set, counts beside its own, for the memory it takes. */
export const ELEMENT_OVERHEAD_BYTES = 100;

/**
 * Bytes of a value, a compared value, or a script. A value is an owner or a small document; it
 * travels through the log of its group and holds up every lock behind it while it does.
 */
export const VALUE_BYTES_MAX = 1024 * 1024;

/**
 * Elements of a list, of which only their own bytes count for `VALUE_BYTES_MAX`. `redis-benchmark` pushes 200,000, and
 * a checkpoint encodes all of them when one has changed: so a database has one list at most past `LIST_SCANNED_MAX`.
 */
export const LIST_ELEMENTS_MAX = 250_000;

/**
 * Elements of a list that one command may search, copy or return as a range: as many as a hash or set can have. A
 * script or a pipeline may repeat the command thousands of times while everybody waits.
 */
export const LIST_SCANNED_MAX = Math.floor(VALUE_BYTES_MAX / ELEMENT_OVERHEAD_BYTES);

/**
 * Bytes of all keys and values of one command together (MSET, EVAL). One slot of the log carries
 * it whole, and so does one frame between nodes.
 */
export const OPERATION_BYTES_MAX = 8 * 1024 * 1024;

/**
 * The longest lease and the latest moment of the wall clock, in milliseconds: 2^52, some 142,000
 * years. A deadline is a sum of two such numbers and must stay an exact integer, below 2^53.
 */
export const EXPIRE_MS_MAX = 2 ** 52;

// --- the lock state ------------------------------------------------------------------------------

/**
 * Bytes that a key counts beside its own and those of its value: the item with its boxed numbers, and its
 * places in the indexes. Measured, rounded up; a constant, for all replicas of a group must refuse the
 * same operation.
 */
export const ITEM_OVERHEAD_BYTES = 256;

/**
 * Bytes of all keys of a node, counted with their values and {@link ITEM_OVERHEAD_BYTES} each: three
 * million locks, or a thousand values of a megabyte. A node whose heap has less room takes less, and so
 * does its cluster: the leader names the lowest bound of all nodes in the log.
 */
export const NODE_STATE_BYTES_MAX = 1024 * 1024 * 1024;

/**
 * The share of the heap that keys may take as they are counted, {@link HEAP_BASE_BYTES} left out. On the
 * heap they take 0.7 to 1.0 of that: a lock by SET 281 bytes of 312, one with BIND 917 of 957, a waiter
 * 500 of 723, a value of 64 KB as much as it is counted. While a snapshot comes in there are two copies,
 * and the rest is for the collector. Node bounds the heap at 4 GB on a machine of 16, which has room for
 * {@link NODE_STATE_BYTES_MAX}; with less, `NODE_OPTIONS=--max-old-space-size=4096` makes room.
 */
export const STATE_HEAP_SHARE = 0.4;

/** Heap of a node without keys: code, clients and what is on its way. */
export const HEAP_BASE_BYTES = 64 * 1024 * 1024;

/**
 * Memory that a node takes beside its heap: code, threads, buffers, scripts.
 */
export const OUTSIDE_HEAP_BYTES = 128 * 1024 * 1024;

/**
 * Keys of one group in one database. The bytes of a group end before that unless it is alone and
 * its keys are short; the indexes are built for no more.
 */
export const DATABASE_KEYS_MAX = 4 * 1024 * 1024;

/**
 * Due keys that one entry takes away unasked. One costs about a microsecond, so an entry stays at a
 * millisecond or two and, with eight groups in one turn, nobody waits 50 ms even when a million keys
 * are due at once. The leader proposes further entries while any are due.
 */
export const EXPIRED_PER_ENTRY_MAX = 1_000;

/** Scripts kept because EVAL brought them, oldest evicted first: Redis 7.4 keeps 500. */
export const EVALUATED_SCRIPTS_MAX = 512;

/** Bytes of scripts kept because EVAL brought them. */
export const EVALUATED_SCRIPT_BYTES_MAX = 4 * 1024 * 1024;

/** Scripts kept by SCRIPT LOAD in one group; past it SCRIPT LOAD is refused, for nothing evicts them. */
export const LOADED_SCRIPTS_MAX = 4_096;

/** Bytes of scripts kept by SCRIPT LOAD in one group; every group has its copy. */
export const LOADED_SCRIPT_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Bytes of an owner that LOCK.ACQUIRE takes; SET takes any value. Each waiter has one in memory, in
 * the log and in its row, and each answer of LOCK.QUEUE repeats it.
 */
export const LOCK_OWNER_BYTES_MAX = 1024;

/** Bytes of DATA: a note for those who look, such as a host name and a job, and no document. */
export const LOCK_DATA_BYTES_MAX = 4096;

/** Bytes of a REASON: a sentence, kept with the lock and sent to all who listen. */
export const LOCK_REASON_BYTES_MAX = 1024;

/**
 * The longest WAIT, DELAY and CLAIM in milliseconds: 24 days, what a timer of Node takes. Who waits
 * longer asks again.
 */
export const LOCK_WAIT_MS_MAX = 2 ** 31 - 1;

/** How long a grant to a ticket stays unclaimed where the client does not say, in milliseconds. */
export const LOCK_CLAIM_MS_DEFAULT = 10_000;

/** How long LOCK.WATCH waits where the client does not say: below the patience of proxies. */
export const LOCK_WATCH_MS_DEFAULT = 30_000;

/** The lowest and the highest PRIORITY differ by so much. */
export const LOCK_PRIORITY_MAX = 9;

/**
 * The most permits that a lock has. Every permit may have a holder of its own, and LOCK.INFO lists
 * them all.
 */
export const LOCK_PERMITS_MAX = 65_536;

/**
 * Keys of one LOCK.ACQUIREALL. They are granted in one step, and a request stands in the queues of
 * all of them.
 */
export const LOCK_KEYS_MAX = 1_024;

/**
 * Waiters of one lock, where its option MAXWAITERS is not lower. A queue that grows past any hope is
 * better refused; at half a kilobyte each so many take 128 MB of every node.
 */
export const LOCK_WAITERS_MAX = 262_144;

/**
 * Holders of one lock, each with one permit or reading. LOCK.INFO lists them all, and whoever frees the
 * lock at once frees each of them.
 */
export const LOCK_HOLDERS_MAX = 10_000;

/**
 * Requests of one owner over several connections that wait in one place: each is looked at when another comes, and
 * the oldest makes room for one more.
 */
export const LOCK_TOGETHER_MAX = 16;

/** A request that would end so much sooner than an older one in its place is meant to end that one. */
export const LOCK_TOGETHER_MARGIN_MS = 1_000;

/** How often its owner may hold a reentrant lock: a million holds are a program that never releases. */
export const LOCK_HOLDS_MAX = 1_000_000;

/**
 * A waiter that came so much earlier is not overtaken by one whose priority is higher by one: with priorities
 * from 0 to 9 no waiter is behind one that came more than 90 s later.
 */
export const LOCK_PRIORITY_AGE_MS = 10_000;

/** For how long of group time a ticket is kept that has come to its end: a minute to ask for it. */
export const LOCK_TICKET_KEPT_MS = 60_000;

/**
 * How long, in group time, the reply to a blocking pop is kept: the leader that would send it may be
 * gone, and the client's node asks the next one, at the latest when it can reach one again.
 */
export const ELEMENT_ANSWER_KEPT_MS = 30_000;

/** Bytes of such answers in one group; the oldest go. Some 40,000 of short elements. */
export const ELEMENT_ANSWERS_BYTES_MAX = 16 * 1024 * 1024;

/**
 * How long, in group time, a group remembers that a session lost bound locks, so that LOCK.SESSION RESUME can report a
 * partial loss. Another group keeps the session beyond its grace period only while that group has no leader.
 */
export const LOST_SESSION_KEPT_MS = 3_600_000;

/** Lost sessions that one group remembers; the oldest are dropped. Enough for all clients of several failed nodes. */
export const LOST_SESSIONS_MAX = 50_000;

/** Tickets of one group that have come to their end; the oldest go. */
export const LOCK_TICKETS_KEPT_MAX = 100_000;

/** For how long of group time LOCK.INFO shows the last LOCK.BREAK. */
export const LOCK_BREAK_KEPT_MS = 3_600_000;

/** Deadlocks of a group that LOCK.DEADLOCKS shows; they go with each checkpoint. */
export const LOCK_DEADLOCKS_KEPT_MAX = 16;

/**
 * FLUSHDB tells subscribers of the locks it frees, but of no more than these: it frees a million at
 * once, and each would be a message.
 */
export const LOCK_FLUSH_EVENTS_MAX = 10_000;

/**
 * Bytes that a holder counts beside its strings; like {@link ITEM_OVERHEAD_BYTES} measured, rounded up, and
 * the same on all replicas.
 */
export const LOCK_HOLDER_OVERHEAD_BYTES = 320;

/**
 * Bytes that a waiter counts beside its strings: measured, rounded up. No fewer than a holder's, so that a
 * waiter that leaves the queue makes room enough for its own grant; the key itself has its room kept once
 * for each lock, since one holds it or many share it.
 */
export const LOCK_WAITER_OVERHEAD_BYTES = 352;

/** Bytes that a lock counts if it has waiters, several holders, options, a delay, or a notice. */
export const LOCK_RECORD_OVERHEAD_BYTES = 384;

/** Bytes that a session counts beside its id. */
export const LOCK_SESSION_OVERHEAD_BYTES = 256;

/** Bytes that a ticket counts beside its strings, also while its request waits. */
export const LOCK_TICKET_OVERHEAD_BYTES = 256;

/** Waiters that LOCK.QUEUE answers where the client does not say how many. */
export const LOCK_QUEUE_COUNT_DEFAULT = 100;

/** The most waiters that one LOCK.QUEUE answers: a tenth of a second and more in which others wait. */
export const LOCK_QUEUE_COUNT_MAX = 10_000;

/** Locks that one LOCK.LIST looks at where the client does not say how many. */
export const LOCK_LIST_COUNT_DEFAULT = 100;

/** The highest COUNT of LOCK.LIST. */
export const LOCK_LIST_COUNT_MAX = 10_000;

/**
 * Locks that one LOCK.LIST looks at, whatever its COUNT, as COUNT of SCAN is a wish too: each is answered
 * with more than fifty fields, and others wait meanwhile, some three milliseconds. With 10,000 they
 * waited for a tenth of a second and more. Each further holder of a lock counts as one more.
 */
export const LOCK_LIST_LOOKED_MAX = 250;

/**
 * Memory that a waiter or a lock takes in an answer, about. So much of the connection's room is kept for
 * each that is asked for: the answers to a pipeline of LOCK.QUEUE are not all made at once.
 */
export const LOCK_SHOWN_BYTES = 1_024;

/**
 * Requests for locks of the clients of one node that wait for their turn; past it clients are told to
 * retry or to ask another node. Each takes half a kilobyte here beside its place in the queue.
 */
export const LOCK_REQUESTS_MAX = 200_000;

/** About so many of them the groups are asked with each tick: 50 KB of names, and a few milliseconds of the leader. */
export const LOCK_REQUESTS_ASKED_MAX = 1_000;

/** Those of one connection: as many as its pipeline takes. */
export const LOCK_REQUESTS_CONNECTION_MAX = 10_000;

/**
 * Ended sessions and withdrawn requests that a node has not got through to their groups yet, while
 * those have no leader; past it no session is begun, as nobody could promise its end.
 */
export const LOCK_CLEANUPS_MAX = 400_000;

/** LOCK.WATCH and LOCK.TICKET that wait at one node. */
export const LOCK_WATCHERS_MAX = 100_000;

/**
 * Locks of a group whose newest change a node remembers, oldest forgotten first. A LOCK.WATCH that asks
 * from an earlier version is answered at once, which it may always be.
 */
export const LOCK_CHANGES_KEPT_MAX = 16_384;

/**
 * Edges of one group that one look for deadlocks takes: some milliseconds in which others wait. Cycles
 * among more are found as queues become shorter.
 */
export const LOCK_EDGES_LOOKED_MAX = 20_000;

/**
 * How long a look for deadlocks waits for the leaders of other groups, which answer
 * within a few, before it is given up and the next one begins: with the quarter of a second between two
 * looks it leaves a deadlock to be found within its second. It doubles with each look that is given up,
 * up to the time of a request, so that a slow cluster gets through with one, and few are asked in vain.
 */
export const DEADLOCK_ANSWER_MS = 500;

/**
 * Time that a node may spend on looks for deadlocks as requests are queued, beside the periodic ones. It earns as much
 * again in half a second: programs that nest locks all the time cost a fiftieth of the processor at most.
 */
export const DEADLOCK_EARLY_CREDIT_MS = 10;

/** Edges that LOCK.DEADLOCKS answers of one group: more would tell nobody anything. */
export const LOCK_EDGES_SHOWN_MAX = 1_000;

/**
 * Rows of flushed databases that one checkpoint clears away. They lie under a watermark and are
 * ignored already, so the rest waits for the next checkpoint instead of stalling this one. As many
 * as call for a checkpoint, so that they go on until all are gone.
 */
export const CHECKPOINT_LEFTOVERS_MAX = CHECKPOINT_ROWS;

// --- publish and subscribe ------------------------------------------------------------------------

/** Bytes of the name of a channel: that of the channel of the longest key, with what is put before it. */
export const CHANNEL_BYTES_MAX = KEY_BYTES_MAX + 16;

/**
 * Channels and patterns of one connection. Redisson takes 5 for each connection and a client of many
 * locks some hundreds; `UNSUBSCRIBE` of all is answered with a frame for each.
 */
export const CONNECTION_SUBSCRIPTIONS_MAX = 16_384;

/** Bytes that a subscription counts beside its name: its places in two sets. Measured, rounded up. */
export const SUBSCRIPTION_OVERHEAD_BYTES = 256;

/**
 * Bytes of all subscriptions of a node, {@link SUBSCRIPTION_OVERHEAD_BYTES} each included: some 400,000
 * with names of 64 bytes.
 */
export const SUBSCRIPTIONS_BYTES_MAX = 128 * 1024 * 1024;

/**
 * Patterns that differ, of all connections of a node. Each message is held against each of them, some
 * 120 ns a time for short ones, and everybody waits for it.
 */
export const PATTERNS_MAX = 4_096;

/**
 * Master names that a node remembers for `+switch-master`, besides `sentinel-master`. Each leader change sends one
 * message per name to each subscriber. The least recently requested name is dropped first.
 */
export const SENTINEL_NAMES_MAX = 128;

/** Bytes of a master name that is remembered for `+switch-master`. Longer names still resolve to the master. */
export const SENTINEL_NAME_BYTES_MAX = 253;

/**
 * Memory for all subscriptions on a Sentinel port that needs no login. It is separate from the limit for the other
 * ports, so that anonymous clients cannot exhaust that one.
 */
export const SENTINEL_SUBSCRIPTIONS_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Bytes that a node's clients may publish to other nodes in one tick, counted once for each node. At
 * 50 ms a tick some 80 MB a second: they share the links with the groups' consensus.
 */
export const PUBLISHED_BYTES_PER_TICK_MAX = 4 * 1024 * 1024;

/** Questions of PUBSUB that wait for other nodes, of all connections of a node. */
export const SUBSCRIPTION_QUERIES_MAX = 65_536;

/** Bytes of these questions: on their way they share the links with the groups' consensus. */
export const SUBSCRIPTION_QUERIES_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Messages that one script may publish; past it, it is aborted and undone. One that frees a lock publishes
 * one; each is held against all patterns while the group waits.
 */
export const SCRIPT_MESSAGES_MAX = 256;

/** Bytes of these messages and the names of their channels: the largest message, and others. */
export const SCRIPT_MESSAGES_BYTES_MAX = 2 * 1024 * 1024;

/** Bytes that a message of a script counts in an entry, beside its own and those of its channel's name. */
export const SCRIPT_MESSAGE_OVERHEAD_BYTES = 256;

/**
 * Bytes that all scripts of one entry may publish: they are held until the entry is applied. Some
 * 30,000 messages of unlocked locks; past it a script is undone and its client told to try again.
 */
export const ENTRY_MESSAGES_BYTES_MAX = 8 * 1024 * 1024;

/**
 * Messages of one entry that tell of keys (`notify-keyspace-events`), two for most events; further ones are lost. A
 * command may delete a million keys, and everybody waits until subscribers are told.
 */
export const ENTRY_KEY_EVENTS_MAX = 65_536;

// --- client side caching --------------------------------------------------------------------------

/**
 * Keys that a node tracks for clients that cache, once for each such client; past it the oldest are told to
 * be changed and forgotten, as with Redis's `tracking-table-max-keys`. Each takes some 400 bytes.
 */
export const TRACKED_KEYS_MAX = 262_144;

/** Bytes of the names of these keys. */
export const TRACKED_NAMES_BYTES_MAX = 64 * 1024 * 1024;

/** Bytes of the prefixes of one connection that tracks by them, {@link SUBSCRIPTION_OVERHEAD_BYTES} each included. */
export const TRACKED_PREFIXES_BYTES_MAX = 256 * 1024;

// --- requests on the wire ------------------------------------------------------------------------

/**
 * Bytes one argument may announce: Redis's default of `proto-max-bulk-len`, so that the same header
 * is a protocol error here and there. It bounds what may be said; what is held is bounded by
 * {@link REQUEST_BYTES_MAX}, and what is stored by {@link VALUE_BYTES_MAX}.
 */
export const REQUEST_BULK_BYTES_MAX = 512 * 1024 * 1024;

/**
 * Bytes of the answers to one transaction together: the state makes all of them before the first leaves. What goes
 * beyond is answered with an error in its place.
 */
export const TRANSACTION_REPLY_BYTES_MAX = 8 * 1024 * 1024;

/** Bytes of the keys that one connection watches. */
export const WATCHED_BYTES_MAX = 1024 * 1024;

/**
 * Arguments of one request, as in Redis 6 (Redis 7 takes any `int`): a million keys in one DEL is
 * more than a lock client ever sends, and an empty argument costs memory too.
 */
export const REQUEST_ARGUMENTS_MAX = 1024 * 1024;

/**
 * Bytes of one request, headers included; stands for Redis's `client-query-buffer-limit` of 1 GB. A
 * request has to be in memory as a whole before it runs, once per connection. Far above
 * {@link OPERATION_BYTES_MAX}, so that a command somewhat too big gets its error and not a closed
 * connection.
 */
export const REQUEST_BYTES_MAX = 64 * 1024 * 1024;

/** Bytes of an inline command or of a header line: Redis's `PROTO_INLINE_MAX_SIZE`. */
export const REQUEST_LINE_BYTES_MAX = 64 * 1024;

/** Arguments of a request before authentication, as in Redis: enough for AUTH and HELLO. */
export const UNAUTHENTICATED_ARGUMENTS_MAX = 10;

/** Bytes of one argument before authentication, as in Redis: enough for any password. */
export const UNAUTHENTICATED_BULK_BYTES_MAX = 16 * 1024;

/**
 * Bytes of one reply with several values (MGET, KEYS, SCAN); past it the client gets an error. A
 * reply has to be in memory as a whole, and a key named a thousand times is sent a thousand times.
 */
export const REPLY_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Bytes of the requests of one connection that wait for their answers; past it its input waits. One
 * request may be larger and is then alone.
 */
export const CONNECTION_INPUT_BYTES_MAX = 16 * 1024 * 1024;

/**
 * Bytes of finished replies of one connection that wait for their turn; past it the connection is
 * closed. Only what scripts and scans make counts: other replies share the memory of the keys.
 */
export const CONNECTION_REPLY_BYTES_MAX = 256 * 1024 * 1024;

/**
 * Input that a node keeps for all clients that write on before they read their replies: some four million
 * short commands. Past it, the client with the most is disconnected. A node with little memory keeps less, see
 * {@link HELD_INPUT_PARTS}.
 */
export const CLIENTS_HELD_INPUT_BYTES_MAX = 128 * 1024 * 1024;

/** Such input takes this part of a node's memory at most: one in so many. */
export const HELD_INPUT_PARTS = 8;

/** The longest string V8 makes, 2^29 - 24 characters; a longer argument could not be held. */
export const STRING_BYTES_MAX = 2 ** 29 - 24;

// --- scripts -------------------------------------------------------------------------------------

/**
 * Steps of one script: Lua instructions, and what library functions and commands charge for their
 * work. Some 50 ms; a script runs inside of an entry, and every lock of its group waits for it.
 */
export const SCRIPT_STEPS_MAX = 5_000_000;

/** Steps a command called from a script costs, and one more for each element or key that it searches, combines or copies. */
export const SCRIPT_COMMAND_STEPS = 100;

/**
 * Bytes a script may ask the allocator for, frees not counted: bounds the time spent on copying long
 * strings, which takes few instructions. What lives at one time is bounded by the memory of the
 * virtual machine, 12 MB.
 */
export const SCRIPT_ALLOCATED_BYTES_MAX = 256 * 1024 * 1024;

/** Bytes of a script's answer: a table may name one long string many times. */
export const SCRIPT_REPLY_BYTES_MAX = 16 * 1024 * 1024;

/** Nesting of a script's answer; a table may contain itself. Redis stops near its C stack's end. */
export const SCRIPT_REPLY_DEPTH_MAX = 128;

/** Scripts of which an engine remembers what they are; clients that build bodies send ever new ones. */
export const SCRIPTS_KNOWN_MAX = 4096;

/**
 * Bytes of compiled scripts an engine keeps; one takes about 75 KB. A script that fell out is
 * compiled again when it runs, some 30 µs.
 */
export const SCRIPT_IMAGES_BYTES_MAX = 16 * 1024 * 1024;

assert(CHECKPOINT_ROWS <= ENTRY_OPERATIONS_MAX, "one entry may already call for a checkpoint");
assert(
  ENTRY_BYTES_MAX + 2 * OPERATION_BYTES_MAX < PEER_BODY_BYTES_MAX,
  "a page of catch-up with the largest entry fits into a body",
);
assert(HTTP_WAITS_MAX < HTTP_CONNECTIONS_MAX, "probes get through, however many wait");
assert(HTTP_HEAD_BYTES_MAX >= 3 * KEY_BYTES_MAX + 16 * 1024, "every key fits into a URL");
assert(KEY_BYTES_MAX <= VALUE_BYTES_MAX, "a key is never longer than a value may be");
assert(VALUE_BYTES_MAX + KEY_BYTES_MAX <= OPERATION_BYTES_MAX, "one SET fits into an operation");
assert(
  DATABASE_KEYS_MAX * ITEM_OVERHEAD_BYTES <= NODE_STATE_BYTES_MAX,
  "the keys that a database may have fit into memory",
);
assert(Number.isSafeInteger(EXPIRE_MS_MAX * 2 - 1), "the sum of two deadlines is exact");
assert(OPERATION_BYTES_MAX < REQUEST_BYTES_MAX, "an operation too big is still read and answered");
assert(REQUEST_LINE_BYTES_MAX < REQUEST_BYTES_MAX, "a line fits into a request");
assert(REQUEST_BYTES_MAX < STRING_BYTES_MAX, "an argument fits into a string");
assert(VALUE_BYTES_MAX <= EVALUATED_SCRIPT_BYTES_MAX, "a script that runs can be kept");
assert(
  SCRIPT_REPLY_BYTES_MAX * 2 < REPLY_BYTES_MAX,
  "what a script has done is never hidden by an error about its reply",
);
assert(
  VALUE_BYTES_MAX + CHANNEL_BYTES_MAX <= SCRIPT_MESSAGES_BYTES_MAX,
  "a script may publish what a client may",
);
assert(
  SCRIPT_MESSAGES_BYTES_MAX + SCRIPT_MESSAGES_MAX * SCRIPT_MESSAGE_OVERHEAD_BYTES <=
    ENTRY_MESSAGES_BYTES_MAX,
  "a script that is alone in its entry may publish all that it may",
);
assert(SCRIPT_REPLY_DEPTH_MAX < REPLY_DEPTH_MAX, "what a script answers passes between nodes");
assert(
  FORWARDED_OPERATIONS_MAX * 64 <= REPLY_WINDOW_BYTES_MAX,
  "the short answers of all forwarded operations are kept",
);
assert(PEER_REPLY_BYTES_MAX + PEER_BODY_SPLIT_BYTES < PEER_BODY_BYTES_MAX, "an answer fits");
assert(REPLY_BYTES_MAX < CONNECTION_REPLY_BYTES_MAX, "a single reply is never too much");
