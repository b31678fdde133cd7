/**
 * Known bugs of consensus, leases, sessions and replicas, as changes of the production sources: each
 * replaces one piece of text, which must be there exactly once. The simulator must catch each of them.
 */

export interface Mutant {
  /** What is wrong then. */
  readonly title: string;
  /** Below `src`. */
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  /** Within so many runs. @default 60 */
  readonly runs?: number;
  /** Letters; one whose first runs come to it saves time, as long as runs are drawn as they are now. */
  readonly seed?: string;
  /** The seed of a run that has come to it, tried first: the others are for when runs are drawn otherwise. */
  readonly known?: string;
  /**
   * Flags that make the situation likely in which it matters. Many groups make it so for what a single
   * node does wrong: each fault meets all of their leases at once.
   */
  readonly flags?: readonly string[];
  /** Where runs hardly come to it: the test that makes the situation by hand, and a part of its title. */
  readonly scenario?: { readonly file: string; readonly title: string };
}

/** Clients that do nothing but wait for one another. */
const CIRCLES = ["--lock-clients=12", "--cycles", "--clients=1"] as const;

/** Small runs with clients that poll under `--nx-wait`. */
const POLLING = ["--polling", "--lock-clients=3", "--short", "--no-moves", "--faults=none"];

/** Clients that wait for elements of lists. */
const ELEMENTS = ["--lock-clients=0", "--element-clients=8"] as const;

/** Small runs in which slots move; `--lock-clients` is 0 unless it is named. */
const MOVES = ["--moves", "--short"] as const;

/** Small runs in which nodes restart with an empty disk. */
const EMPTY_DISKS = ["--empty-disks", "--clients=2", "--groups=1"] as const;

/** The same, with pipelines of scripts that use undeclared keys. */
const SCRIPTS = [...MOVES, "--scripts", "--faults=none", "--clients=1", "--element-clients=0"];

/** Small runs in which some nodes have no replica of a group. */
const REMOTE = [
  "--placement=bootstrap",
  "--nodes=5",
  "--groups=2",
  "--clients=1",
  "--lock-clients=8",
  "--ticks=2000",
];

/** Small runs in which replicas move between four nodes. */
const PLACED = ["--placement=bootstrap", "--nodes=4", "--groups=2", "--ticks=1500"] as const;

/** Small runs in which Redlock clients vote while members change. */
const REDLOCK = ["--redlock", "--clients=1", "--groups=1", "--nodes=3", "--faults=none"] as const;

/** Runs in which a group is abandoned, or the cluster is restored. */
const ABANDON = ["--recovery=abandon", "--moves", "--faults=none"] as const;
const RESTORE = ["--recovery=restore", "--faults=none"] as const;

/** Runs in which nodes are rolled back, emptied and removed. */
const MISHAPS = ["--recovery=mishaps", "--faults=none"] as const;

/** Runs in which programs use `paxlock/client`. */
const CLIENTS = ["--real-clients"] as const;

export const MUTANTS: readonly Mutant[] = [
  {
    title: "a late shared request of the client downgrades its lock",
    file: "machine/locks/numbered-requests.ts",
    find: "  const { db, key, owner, token } = operation;\n",
    replace:
      "  const { db, key, owner, token, sequence, mode, reentrant } = operation;\n" +
      "  const record = keyspace.locks.sequences.find({ db, key, owner, id: sequence.id });\n" +
      '  if (mode === "shared" && !reentrant && record?.token && record.number > sequence.number)\n' +
      "    return acquire(keyspace, { ...operation, sequence: undefined, token: undefined });\n",
    known: "mutant-45",
    runs: 400,
    flags: CLIENTS,
  },
  {
    title: "the client lets a late renewal shorten a lease",
    file: "client/renewal.ts",
    find: "acquisition.command([key], args);",
    replace: "args;",
    known: "mutant-27",
    runs: 400,
    flags: CLIENTS,
  },
  {
    title: "the client completes an upgrade after a break",
    file: "client/mode-changes.ts",
    find: "        await verify();\n        startLease();",
    replace: "        startLease();",
    known: "mutant-51",
    runs: 400,
    flags: CLIENTS,
  },
  {
    title: "the client's cleanup frees a newer hold of the same owner",
    file: "client/owner-ledger.ts",
    find: "while (ids.some((id) => this.#cleanups.has(id))) {",
    replace: "while (false) {",
    known: "mutant-119",
    runs: 400,
    flags: CLIENTS,
  },
  {
    title: "the client renews a lock beyond its maximum hold",
    file: "client/lease.ts",
    find: "clock.nowMs() + options.maxHoldMs;",
    replace: "Infinity;",
    known: "mutant-4",
    flags: CLIENTS,
  },
  {
    title: "the client misses the break of a bound lock without a lease",
    file: "client/session-keeper.ts",
    find: '    if (replies.includes(0)) this.#lose("not-holder");\n',
    replace: "",
    known: "mutant-11",
    runs: 400,
    flags: CLIENTS,
  },
  {
    title: "a history event is skipped on resume",
    file: "cluster/history/stream-export.ts",
    find: "outbox.read(cursor, HISTORY_BATCH_EVENTS) : null;",
    replace:
      "outbox.read(cursor + Number(this.#retryMs > RETRY_MIN_MS), HISTORY_BATCH_EVENTS) : null;\n" +
      "    if (batch !== null) Object.assign(batch, { after: cursor });",
    flags: ["--history", "--short", "--clients=2", "--faults=none"],
  },
  {
    title: "events that a database loses in a failover are not counted",
    file: "machine/history/outbox.ts",
    find: "confirmed: sequence }, lost,",
    replace: "confirmed: sequence }, 0,",
    flags: ["--history", "--clients=2", "--faults=none"],
  },
  {
    title: "a slot move gives the holders of a collection new tokens",
    file: "machine/moves/take-out.ts",
    find: "if (record instanceof Item) return toItemRow(record);",
    replace:
      'if (record instanceof Item) return { ...toItemRow(record), kind: record.content ? "content" : "string" };',
    flags: [...MOVES, "--collections", "--clients=1", "--faults=none"],
  },
  {
    title: "Redlock votes do not count after a membership change",
    file: "machine/machine.ts",
    find: "if (now.length !== before.length) fenceVotes(this.#keyspace, before.length, now.length);",
    replace: "",
    known: "mutant-3",
    flags: REDLOCK,
  },
  {
    title: "a Redlock lock keeps its token when another value gets the quorum",
    file: "machine/keyspace/vote-tally.ts",
    find: "votes.filter(({ value }) => value === lock.value);",
    replace: "votes;",
    known: "mutant-1",
    flags: REDLOCK,
  },
  {
    title: "an event that nobody wants takes no position",
    file: "machine/event-recorder.ts",
    find: "this.position += 1;\n    return this.demand.anyLock",
    replace: "if (this.demand[kind] > 0) this.position += 1;\n    return this.demand.anyLock",
    flags: ["--short"],
  },
  {
    title: "a feature is used before all nodes know it",
    file: "replica/proposer.ts",
    find: "if (id !== self) level = Math.min(level, outbound.featureLevelOf(id));",
    replace: "if (id === self) level = Math.max(level, outbound.featureLevelOf(id));",
  },
  {
    title: "an emptied node bootstraps without waiting for the cluster to dial it",
    file: "transport/bootstrap-check.ts",
    find: "this.#leftMs = options.joins ? 0 : options.waitMs;",
    replace: "this.#leftMs = 0;",
    flags: [...EMPTY_DISKS, "--nodes=1"],
    runs: 200,
    known: "mutant-27",
  },
  {
    title: "an emptied node ignores a peer that knew its earlier disk",
    file: "transport/verdict.ts",
    find: '["incarnation", { kind: "emptied", identifiesSender: false }],',
    replace: "",
    flags: [...EMPTY_DISKS, "--nodes=3"],
  },
  {
    title: "only the nodes that have met a member know its data directory",
    file: "transport/admission.ts",
    find: "incarnation: recorded?.id ?? start?.incarnation ?? null,",
    replace: "incarnation: start?.incarnation ?? null,",
    flags: MISHAPS,
  },
  {
    title: "a rollback is detected only by the boot counter",
    file: "transport/handshake.ts",
    find: "if ((logEnd ?? Infinity) < (known.logEnd ?? 0)) {",
    replace: "if (false) {",
    flags: MISHAPS,
  },
  {
    title: "a restarted node makes links before it has asked all of its peers",
    file: "transport/admission.ts",
    find: "if (unasked.size > 0) this.#asking",
    replace: "if (false) this.#asking",
    flags: MISHAPS,
    runs: 200,
  },
  {
    title: "a removed node is never stopped",
    file: "transport/handshake.ts",
    find: "if (known.isRetired === true) {",
    replace: "if (false) {",
    flags: MISHAPS,
  },
  {
    title: "the nodes of a restored cluster serve although they reach its successor",
    file: "transport/handshake.ts",
    find: "if (known.isReplaced === true) {",
    replace: "if (false) {",
    flags: ["--recovery=restore", "--faults=none"],
  },
  {
    title: "a node that restarts with an unchanged log counts as rolled back",
    file: "transport/handshake.ts",
    find: "(logEnd ?? Infinity) < (known.logEnd ?? 0)",
    replace: "(logEnd ?? Infinity) <= (known.logEnd ?? 0)",
    flags: ["--recovery=mishaps"],
  },
  {
    title: "the hosts of an abandoned group serve it when they come back",
    file: "core/inbox.ts",
    find: "if (node.restartGate.blocks(message.group)) return;",
    replace: "",
    flags: ["--recovery=abandon", "--faults=none"],
    known: "mutant-3",
  },
  {
    title: "a script that a limit rejects keeps its earlier writes",
    file: "machine/running-script.ts",
    find: "if (isLimitError(reply)) this.limitError ??= reply;",
    replace: "if (isLimitError(reply)) this.limitError ??= null;",
    flags: ["--tenant", "--short"],
  },
  {
    title: "a restart forgets what tenants owe",
    file: "machine/checkpoints.ts",
    find: "tenantWork.restore(meta.tenantDebts ?? []);",
    replace: "tenantWork.restore([]);",
    flags: ["--tenant", "--faults=crash"],
  },
  {
    title: "a transaction is done though a watched key has changed",
    file: "machine/transaction.ts",
    find: "if (watched.some(hasChanged)) return NIL_ARRAY;",
    replace: "if (watched.length > 1) return NIL_ARRAY;",
  },
  {
    title: "an element goes to whoever has come last",
    file: "machine/locks/pops/elements.ts",
    find: "for (const waiter of queue.queue ?? []) {",
    replace: "for (const waiter of [...(queue.queue ?? [])].reverse()) {",
    flags: ELEMENTS,
  },
  {
    title: "an element goes to a client whose node is lost",
    file: "machine/locks/pops/elements.ts",
    find: "    if (!isReachable(keyspace, waiter)) continue;\n",
    replace: "",
    flags: ELEMENTS,
    known: "mutant-3",
  },
  {
    title: "an answer leaves before its record is on disk",
    file: "group/outbound.ts",
    find: "if (send.after <= (this.#stored[group] ?? 0)) {",
    replace: "if (send.after >= 0) {",
  },
  {
    title: "the promise is forgotten on restart",
    file: "node/recovery.ts",
    find: "promised: recovery.promise(id)",
    replace: "promised: 0",
  },
  {
    title: "accepted values are forgotten on restart",
    file: "node/recovery.ts",
    find: "accepted: [...accepted.values()],",
    replace: "accepted: [],",
  },
  {
    title: "what a start has read counts as flushed",
    file: "../test/sim/host/disk.ts",
    find: "    this.#writeAgain();\n    const recovery",
    replace: "    const recovery",
    flags: ["--faults=disk,crash"],
    known: "mutant-43",
  },
  {
    title: "a flush that failed is tried again without writing",
    file: "../test/sim/host/page-cache.ts",
    find: "    this.#writes.get(write.place)?.takeBack();",
    replace: "    if (this.#writes.has(write.place)) return;",
    flags: ["--faults=disk,crash"],
    known: "mutant-8",
  },
  {
    title: "a hash that has changed is left out of checkpoints",
    file: "machine/keyspace/keyspace.ts",
    find: "    this.#issueFencingToken(item);\n    item.writtenMs = this.nowMs;\n    database.touch(item);\n    this.events",
    replace:
      "    this.#issueFencingToken(item);\n    item.writtenMs = this.nowMs;\n    this.events",
  },
  {
    title: "a restarted acceptor does not wait out the lease",
    seed: "b",
    file: "paxos/group.ts",
    find: "if (isFirst && !this.#isAlone) this.#bond.restarted(nowMs);",
    replace: "if (isFirst && nowMs < -1e15) this.#bond.restarted(nowMs);",
    runs: 400,
    flags: ["--faults=network,crash", "--nodes=3", "--groups=16", "--clients=2"],
    known: "b-2",
  },
  {
    title: "an acceptance that comes twice counts twice",
    file: "paxos/leadership.ts",
    find: "    entry.votes |= this.#membership.only(voter);\n    if (!this.#membership.isQuorum(entry.votes)) return;",
    replace:
      "    const bit = this.#membership.only(voter);\n    entry.votes |= (entry.votes & bit) === 0 ? bit : entry.votes + 1;\n    if (!this.#membership.isQuorum(entry.votes)) return;",
    known: "mutant-2",
  },
  {
    title: "a minority is taken for a majority",
    file: "paxos/membership.ts",
    find: "this.quorum = Math.floor(this.voters.length / 2) + 1;",
    replace: "this.quorum = Math.floor((this.voters.length + 1) / 2);",
    flags: ["--nodes=4"],
  },
  {
    title: "a new leader takes the first promise's value, not that of the highest ballot",
    file: "paxos/candidacy.ts",
    find: "if (known === undefined || ballot > known.ballot) {",
    replace: "if (known === undefined) {",
    runs: 400,
    flags: ["--faults=network,crash", "--nodes=3", "--groups=4"],
    known: "mutant-33",
  },
  {
    title: "a new leader fills open log indexes with no-ops",
    file: "paxos/leadership.ts",
    find: "this.#offer(index, finding === undefined ? NO_OP : finding.value);",
    replace: "this.#offer(index, NO_OP);",
  },
  {
    title: "an acceptor takes part in ballots below its promise",
    file: "paxos/acceptor.ts",
    find: '    if (ballot < this.#promised) {\n      this.#nack(from, ballot, "ballot");\n      return false;\n    }\n    if (index',
    replace: "    if (index",
    known: "mutant-11",
  },
  {
    title: "a leader counts its lease from the answer, not from the question",
    file: "paxos/group.ts",
    find: "this.#state.leadership.acknowledged(from, message);",
    replace: "this.#state.leadership.acknowledged(from, { ...message, sentMs: this.#nowMs });",
    runs: 400,
    flags: ["--faults=network,pause,clock"],
    known: "mutant-20",
  },
  {
    title: "an acceptor promises to others while it is bound to a lease",
    file: "paxos/lease.ts",
    find: "if (nowMs >= this.#untilMs) return false;",
    replace: "if (nowMs >= this.#untilMs - this.#leaseMs / 2) return false;",
    runs: 200,
    flags: ["--faults=network,handover,pause", "--nodes=3", "--groups=16", "--clients=2"],
    known: "mutant-2",
  },
  {
    title: "reads are served without a lease",
    seed: "g",
    file: "replica/leader-reads.ts",
    find: "return this.hasLease() && !this.#sawExpiredKey ? reply : undefined;",
    replace: "return this.#sawExpiredKey ? undefined : reply;",
    known: "g-32",
  },
  {
    title: "a follower whose link closes votes during a lease that it granted",
    file: "paxos/lease.ts",
    find: "if (!this.#isLease && nodeOf(this.#ballot) === leader)",
    replace: "if (nodeOf(this.#ballot) === leader)",
    flags: ["--reads=mixed", "--faults=network", "--nodes=3", "--groups=4", "--clients=2"],
    known: "mutant-18",
  },
  {
    title: "a read is answered before a majority has confirmed its round",
    file: "replica/read-index.ts",
    find: "round.number > confirmedRound",
    replace: "round.number > confirmedRound + 1e9",
    flags: ["--reads=quorum", "--faults=network,pause", "--nodes=3", "--groups=1"],
    known: "mutant-27",
  },
  {
    title: "a read that joined an entry of an earlier term is confirmed in a later one",
    file: "replica/leader-reads.ts",
    find: "else if (this.#group.leads)",
    replace: "else if (this.#group.isLeader)",
    scenario: { file: "replica/quorum-reads.test.ts", title: "elected again" },
  },
  {
    title: "a leader that was suspended goes on by its lease",
    file: "replica/leader-reads.ts",
    find: "return this.#group.paxos.canRead(nowMs, clock.awakeSinceMs(nowMs));",
    replace: "return this.#group.paxos.canRead(nowMs, -Infinity);",
    scenario: { file: "replica/cluster.test.ts", title: "whose machine was suspended" },
  },
  {
    title: "an entry is executed without the one it builds on",
    file: "machine/machine.ts",
    find: "if (proposal === null || proposal.after === 0) return false;",
    replace: "if (proposal === null || proposal.after >= 0) return false;",
    runs: 200,
    flags: ["--faults=network,pause", "--nodes=3", "--groups=4"],
    known: "mutant-70",
  },
  {
    title: "group time follows the wall clock",
    file: "replica/group-time.ts",
    find: "return this.#baseMs + Math.floor(this.#clock.monotonicMs() - this.#startedAtMs);",
    replace: "return this.#baseMs + Math.floor(this.#clock.wallMs() - 1_800_000_000_000);",
  },
  {
    title: "a new leader's group time begins at its own clock, not at the last stamp",
    file: "replica/group-time.ts",
    find: "this.#baseMs = lastAppliedMs;",
    replace: "this.#baseMs = Math.max(lastAppliedMs, Math.floor(this.#clock.monotonicMs()));",
  },
  {
    title: "an overdue entry is relayed as chosen",
    file: "paxos/leadership.ts",
    find: 'this.#outbox.send(member, { kind: "accept", ballot, index, value, chosen }, 0);',
    replace:
      'this.#outbox.send(member, { kind: "accept", ballot, index, value, chosen: Math.max(chosen, index) }, 0);',
    known: "mutant-3",
  },
  {
    title: "what is sent again gets a new sequence",
    file: "router/forwarding.ts",
    find: "for (const item of this.#sentInOrder()) this.#send(leader, item);",
    replace:
      "for (const item of [...this.#sentInOrder()]) {\n        this.#sent.delete(item.sequence);\n        this.#assignSequence(item);\n        this.#send(leader, item);\n      }",
    known: "mutant-2",
  },
  {
    title: "a read that is sent again shows a later write of its pipeline",
    file: "router/forwarding.ts",
    find: "this.#queue.settle(this, isLost ? errors.READ_LOST : reply);",
    replace: "this.#queue.settle(this, reply);",
    runs: 400,
    flags: ["--moves", "--faults=network", "--clients=1", "--element-clients=0"],
    known: "mutant-72",
  },
  {
    title: "a forwarded operation is executed each time it comes",
    file: "machine/machine.ts",
    find: "if (known !== undefined) return known;\n    const reply = this.#executor.execute(operation);",
    replace:
      "const reply = this.#executor.execute(operation);\n    if (known !== undefined) return reply;",
    known: "mutant-2",
  },
  {
    title: "the floor of a window is not looked at",
    seed: "b",
    file: "machine/reply-window.ts",
    find: "} else if (boot < window.boot || sequence < window.floor) {",
    replace: "} else if (boot < window.boot) {",
    runs: 400,
    flags: ["--faults=network,pause"],
    known: "b-47",
  },
  {
    title: "the reply window is left out of checkpoints and snapshots",
    file: "machine/checkpoints.ts",
    find: "for (const window of replyWindows.takeChanged()) changed.push(window);",
    replace: "replyWindows.takeChanged();",
    known: "mutant-2",
  },
  {
    title: "a snapshot comes without its members",
    file: "replica/group-checkpoints.ts",
    find: "meta: encodeGroupMeta({ machine: checkpoint.meta, members }),",
    replace: "meta: encodeGroupMeta({ machine: checkpoint.meta, members: [] }),",
    flags: ["--faults=members,crash"],
  },
  {
    title: "the log is cut beyond what the checkpoint holds",
    file: "replica/group-checkpoints.ts",
    find: "cutThrough: this.#window.advance(keep),",
    replace: "cutThrough: this.#group.paxos.nextIndex - 1,",
    known: "mutant-2",
  },
  {
    title: "a change of membership is in force when it is proposed",
    file: "paxos/leadership.ts",
    find: "this.#change = { members, index: 0 };",
    replace:
      "this.#change = { members, index: 0 };\n    const Kind = this.#membership.constructor as new (of: readonly Member[]) => Membership;\n    this.#membership = new Kind(members);",
    flags: ["--faults=members,network"],
  },
  {
    title: "a leader takes another value that was chosen for its own",
    seed: "a",
    file: "replica/group-replica.ts",
    find: "if (bytes === value || sameBytes(bytes, value)) {",
    replace: "if (bytes.length > 0) {",
    runs: 400,
    flags: ["--faults=network,pause,crash"],
    known: "a-18",
  },
  {
    title: "a leader that hands over keeps its lease",
    seed: "d",
    file: "paxos/group.ts",
    find: '    this.#follow(leadership.ballot, null);\n    this.#outbox.send(to, { kind: "handover", ballot: leadership.ballot }, 0);',
    replace: '    this.#outbox.send(to, { kind: "handover", ballot: leadership.ballot }, 0);',
    runs: 400,
    flags: ["--faults=handover,network,pause"],
    known: "d-15",
  },
  {
    title: "clocks that drift are not allowed for",
    seed: "c",
    file: "paxos/lease.ts",
    find: "return (leaseMs * (MILLION - clockDriftPpm)) / (MILLION + clockDriftPpm);",
    replace: "return leaseMs;",
    runs: 600,
    flags: ["--faults=network,clock", "--nodes=3", "--groups=16", "--clients=2"],
    known: "c-165",
  },
  {
    title: "a newcomer passes those who wait",
    file: "machine/locks/acquire.ts",
    find: "return !locks.isDelayed(lock) && (upgrade || isFirst || !locks.hasWaiters(lock));",
    replace: "return !locks.isDelayed(lock);",
    flags: ["--lock-clients=12"],
  },
  {
    title: "a release forgets that an earlier request is still under way",
    file: "machine/locks/sequence-table.ts",
    find: "if (record.isActive || record.deadlineMs !== 0) this.#list(record);",
    replace: "if (record.isActive) this.#list(record);",
    flags: ["--numbered", "--lock-clients=6", "--clients=1", "--ticks=1500"],
  },
  {
    title: "the numbers of requests stay behind when their slot moves",
    file: "machine/moves/take-out.ts",
    find: "...tickets, ...sequences, ...elementWaiters",
    replace: "...tickets, ...elementWaiters",
    flags: [...MOVES, "--numbered", "--lock-clients=6"],
  },
  {
    title: "SET NX passes those who wait",
    file: "machine/locks/lock-table.ts",
    find: "if (!this.hasWaiters(lock)) return false;",
    replace: "if (lock !== null) return false;",
    flags: ["--lock-clients=12"],
    known: "mutant-3",
  },
  {
    title: "a waiter is granted after its deadline",
    file: "machine/locks/acquire.ts",
    find: "?? nowMs + operation.waitMs,",
    replace: "?? nowMs + operation.waitMs + 30,",
    flags: ["--lock-clients=12"],
  },
  {
    title: "one who reads passes a writer who waits",
    file: "machine/locks/acquire.ts",
    find: "(upgrade || isFirst || !locks.hasWaiters(lock))",
    replace: '(upgrade || isFirst || mode === "shared" || !locks.hasWaiters(lock))',
    flags: ["--lock-clients=12"],
  },
  {
    title: "the end of a session forgets what is bound to it",
    file: "machine/locks/sessions.ts",
    find: 'if (holder.boundTo !== null) locks.endHolder(holder, "lost");',
    replace: 'if (holder.boundTo === null) locks.endHolder(holder, "lost");',
    flags: ["--lock-clients=12"],
  },
  {
    title: "one session's end frees a lock that another one was granted",
    file: "machine/locks/grant.ts",
    find: "if (bind && boundTo !== null && keyspace.level >= FEATURES.sharedSessions) {",
    replace: "if (bind && boundTo === session) {",
    scenario: { file: "machine/locks/sessions.test.ts", title: "ends with the last session" },
  },
  {
    title: "a node that takes a session up late takes it away from the others",
    file: "machine/locks/sessions.ts",
    find: "if (session.deadlineMs === 0 && keyspace.level >= FEATURES.sharedSessions) {",
    replace: "if (session.deadlineMs < 0) {",
    scenario: { file: "router/connection-sessions.test.ts", title: "takes a session up late" },
  },
  {
    title: "RESUME succeeds although one group has freed a bound lock",
    file: "router/connection-sessions.ts",
    find: "if (losses.length === 0) {",
    replace: "if (losses.length === 0 || isKept) {",
    scenario: { file: "router/connection-sessions.test.ts", title: "one group has freed" },
  },
  {
    title: "a session goes on only where it was resumed",
    file: "machine/locks/sessions.ts",
    find: "if (session === null || (session.deadlineMs === 0 && session.isAt(asker))) return;",
    replace: "if (session === null || session.deadlineMs >= 0) return;",
    scenario: { file: "machine/locks/sessions.test.ts", title: "is asked in its name" },
  },
  {
    title: "an answer that got lost is not asked for",
    file: "router/lock-request.ts",
    find: "else this.ended({ ...found, reply });",
    replace: "",
    scenario: { file: "router/lock-waits.test.ts", title: "found in the snapshot" },
  },
  {
    title: "what comes after a pause counts as new",
    file: "router/lock-request-tracker.ts",
    find: "if (!request.isGrant(reply) || (isFromLeader && sinceMs === null))",
    replace: "if (!request.isGrant(reply) || isFromLeader)",
    scenario: { file: "router/lock-waits.test.ts", title: "while its node is frozen" },
  },
  {
    title: "a leader that leads no more tells of a grant as if it were new",
    file: "router/lock-request-tracker.ts",
    find: "if (!request.isGrant(reply) || (isFromLeader && sinceMs === null))",
    replace: "if (request.number > 0)",
    scenario: { file: "router/lock-waits.test.ts", title: "a leader that was frozen" },
  },
  {
    title: "an element goes back each time that its node hears of it",
    file: "router/lock-request.ts",
    find: "    this.#state = SETTLED;\n    table.removeWait(this);\n",
    replace: "",
    scenario: { file: "router/elements-left.test.ts", title: "whenever the client goes" },
  },
  {
    title: "the victim of a deadlock is refused without a second look",
    file: "cluster/deadlocks/deadlocks.ts",
    find: "if (cycles.length > 0) this.#fence(cycles);",
    replace:
      "const confirmed = cycles.flatMap(({ edges }) => edges);\n    this.#abortVictims({ number: 0, startMs: 0, unanswered: new Set(), confirmed });",
    scenario: { file: "cluster/deadlocks.test.ts", title: "edges of a node that lags" },
  },
  {
    title: "what undoes a request overtakes it",
    file: "router/lock-cleanups.ts",
    find: "behind === undefined ? send :",
    replace: "behind === undefined || group >= 0 ? send :",
    scenario: { file: "router/lock-order.test.ts", title: "comes before the end that follows it" },
  },
  {
    title: "the end of a session overtakes its resumption",
    file: "router/connection-sessions.ts",
    find: "      session.asked(group);\n",
    replace: "",
    scenario: { file: "router/lock-order.test.ts", title: "comes before the end that follows" },
  },
  {
    title: "each waiter of a cycle is refused",
    file: "cluster/deadlocks/deadlocks.ts",
    find: "for (const cycle of findCycles(confirmed, CYCLES_MAX)) {",
    replace:
      "const turned = (edges: readonly GroupEdge[], at: number) => [...edges.slice(at), ...edges.slice(0, at)];\n    const cycles = findCycles(confirmed, CYCLES_MAX).flatMap(({ edges }) =>\n      edges.map((victim, at) => ({ edges: turned(edges, at), victim })),\n    );\n    for (const cycle of cycles) {",
    flags: ["--lock-clients=12", "--faults=none"],
  },
  {
    title: "the oldest of a cycle is refused",
    file: "cluster/deadlocks/wait-graph.ts",
    find: "(isYounger(edge, youngest) ? edge : youngest)",
    replace: "(isYounger(edge, youngest) ? youngest : edge)",
    flags: [...CIRCLES, "--faults=none"],
  },
  {
    title: "nobody waits for the verdict on a cycle before looking again",
    file: "cluster/deadlocks/deadlocks.ts",
    find: "if (this.#abortsInFlight > 0) return;",
    replace: "",
    scenario: { file: "cluster/deadlocks.test.ts", title: "no look begins while a verdict" },
  },
  {
    title: "a node whose verdict was void looks again at once",
    file: "cluster/deadlocks/deadlocks.ts",
    find: "          else this.#backOff();\n",
    replace: "",
    scenario: { file: "cluster/deadlocks.test.ts", title: "another one has made void" },
  },
  {
    title: "a verdict on a cycle is carried out though somebody has looked again since",
    file: "machine/locks/deadlocks/deadlock-victim.ts",
    find: "  if (look !== locks.deadlockLook) return 0;\n",
    replace: "  if (look === 0) return 0;\n",
    scenario: {
      file: "cluster/deadlocks.test.ts",
      title: "a verdict of the leader before is void",
    },
  },
  {
    title: "what waits for a closed connection is left to the end of its session",
    seed: "a",
    file: "router/connection-sessions.ts",
    find: "      if (session.resumable) request.gone();\n      else request.abandon();",
    replace: "      request.gone();",
    flags: [...CIRCLES, "--groups=1", "--nodes=1", "--faults=none"],
    known: "a-3",
  },
  {
    title: "nobody looks for deadlocks of several groups",
    file: "cluster/deadlocks/deadlocks.ts",
    find: "if (this.#abortsInFlight > 0) return;",
    replace: "if (this.#abortsInFlight > 0 || this.#context.groups.length > 1) return;",
    flags: ["--lock-clients=12", "--groups=2", "--faults=none", "--ticks=1000"],
  },
  {
    title: "of two who wait the later one comes first",
    file: "machine/locks/wait-queue.ts",
    find: "  return a.place < b.place;",
    replace: "  return a.place > b.place;",
    flags: ["--lock-clients=12"],
  },
  {
    title: "nobody looks whose turn it is when a lease has run out",
    file: "machine/machine.ts",
    find: "expireDue(this.#keyspace, this.#expiredPerEntryMax);\n    this.#serveWaiters();",
    replace: "expireDue(this.#keyspace, this.#expiredPerEntryMax);",
    flags: ["--lock-clients=12"],
  },
  {
    title: "one who goes from reading to writing does not wait for another one who reads",
    file: "machine/locks/grant.ts",
    find: 'return others === 0 && lock.mode === "shared";',
    replace: 'return others <= 1 && lock.mode === "shared";',
    flags: ["--lock-clients=12"],
  },
  {
    title: "a ticket that is cancelled keeps its place",
    file: "machine/locks/tickets/tickets.ts",
    find: 'else if (operation.kind === "lock-cancel")\n      endWaitUngranted(keyspace, waiter, null, "cancelled");\n',
    replace: "",
    flags: ["--lock-clients=12"],
    known: "mutant-1",
  },
  {
    title: "a request that is withdrawn keeps its place",
    file: "machine/locks/release.ts",
    find: "    keyspace.locks.leave(waiter);\n    keyspace.locks.notifier",
    replace: "    keyspace.locks.notifier",
    flags: ["--lock-clients=12"],
  },
  {
    title: "who has its turn is not told",
    file: "router/wait-notifier.ts",
    find: "else context.outbound.add(event.node, message);",
    replace: "",
    scenario: { file: "router/lock-waits.test.ts", title: "without a heartbeat in between" },
  },
  {
    title: "LOCK.WATCH ignores a gap in the events of a remote group",
    file: "router/lock-changes.ts",
    find: 'const KINDS = ["lock-changed", "document", "gap"] as const;',
    replace: 'const KINDS = ["lock-changed", "document"] as const;',
    scenario: { file: "router/remote-groups.test.ts", title: "takes a gap in the feed" },
  },
  {
    // With a local replica the two are the same object, so only a remote node can show this bug.
    title: "the summary of a remote group is taken for the position of its events",
    file: "router/group-client.ts",
    find: "? local : feed.delivered;",
    replace: "? local : this.summary;",
    flags: [...REMOTE, "--faults=none"],
    known: "mutant-22",
  },
  {
    title: "the sessions of a node that starts anew live on",
    file: "cluster/members/lost-nodes.ts",
    find: "if (sessionBoot < boot) lost.set(",
    replace: "if (sessionBoot < 0) lost.set(",
    flags: ["--lock-clients=12", "--faults=crash"],
  },
  {
    title: "LOCK.LIST ends with the keys, and before those that only wait",
    file: "machine/locks/lock-list.ts",
    find: "const isOver = nextItem >= items.length && nextLock >= locks.length;",
    replace: "const isOver = nextItem >= items.length || nextLock >= locks.length;",
    flags: ["--lock-clients=12"],
    known: "mutant-2",
  },
  {
    title: "what an owner waits for is listed as held by it",
    file: "machine/locks/lock-list.ts",
    find: 'if (!isHolder && (which === "held" || ',
    replace: "if (!isHolder && (",
    flags: ["--lock-clients=12"],
  },
  {
    title: "permits that are taken are given once more",
    file: "machine/locks/grant.ts",
    find: "lock.used - (own?.permits ?? 0) + permits <= limitOf(lock);",
    replace: "lock.used - permits + permits <= limitOf(lock);",
    flags: ["--lock-clients=12"],
  },
  {
    title: "a grant to a client that is gone is not given back",
    file: "machine/locks/release.ts",
    find: 'keyspace.locks.endHolder(holder, "released");\n    found = 1;',
    replace: "found = 1;",
    flags: ["--lock-clients=12"],
  },
  {
    title: "a wait that others end goes on behind the answer",
    file: "router/lock-request.ts",
    find: "    this.#sendWithdrawal(givesUp",
    replace: "    this.#answer(null);\n    this.#sendWithdrawal(givesUp",
    flags: ["--lock-clients=12"],
  },
  {
    title: "a client has its turn while it is away",
    seed: "a",
    file: "machine/locks/grant-waiters.ts",
    find: "if ((waiter.belongsTo?.deadlineMs ?? 0) !== 0) return false;",
    replace: "",
    flags: ["--lock-clients=12"],
    known: "a-8",
  },
  {
    title:
      "a node reports that its proposals had no effect, although its new snapshot contains them",
    file: "replica/group-replica.ts",
    find: "batch.forget(errors.UNDECIDED_IN_TIME);",
    replace: "batch.forget(errors.NO_LEADER_IN_TIME);",
    scenario: {
      file: "router/lock-waits.test.ts",
      title: "a node that led as it was cut off finds its waiters",
    },
  },
  {
    title: "tokens of the new group are not raised above those of the old one",
    file: "machine/keyspace/keyspace.ts",
    find: "    this.#tokenEpoch = Math.max(this.#tokenEpoch, above);\n    this.#tokenCounter = Math.max(this.#tokenCounter, other.tokenCounter);\n",
    replace: "",
    flags: [...MOVES, "--faults=none"],
  },
  {
    title: "times are not shifted to the clock of the new group",
    file: "machine/moves/put-in.ts",
    find: "keyspace.nowMs - packet.nowMs + ROUNDING_MS;",
    replace: "ROUNDING_MS;",
    flags: [...MOVES, "--faults=none"],
  },
  {
    title: "a tie ignores open moves and goes to the lowest group",
    file: "router/ties.ts",
    find: "if (involved.has(group)) preferred.add(group);",
    replace: "",
    flags: [...MOVES, "--faults=none"],
    known: "mutant-3",
  },
  {
    title: "a group lets a node with a stale view take moved slots away",
    file: "machine/moves/move-steps.ts",
    find: "if (isStale(ownership, step.view)) return null;",
    replace: "",
    scenario: {
      file: "machine/moves/steps.test.ts",
      title: "a destination keeps its slots if the node that asks for them has missed a move",
    },
  },
  {
    title: "a packet enters after it was refused",
    file: "machine/moves/move-steps.ts",
    find: "if (last?.number === number) return last.isTaken ? TAKEN : REFUSED;",
    replace: "if (last?.number === number && last.isTaken) return TAKEN;",
    runs: 1_000,
    flags: [...MOVES, "--faults=network,pause", "--element-clients=0"],
    known: "mutant-286",
  },
  {
    title: "a packet is taken twice",
    file: "machine/moves/move-steps.ts",
    find: "if (last?.number === number) return last.isTaken ? TAKEN : REFUSED;",
    replace: "if (last?.number === number && !last.isTaken) return REFUSED;",
    runs: 200,
    flags: [...MOVES, "--faults=crash,handover"],
  },
  {
    title: "the old group serves on",
    file: "machine/moves/guard.ts",
    find: "return needsGuard(operation) || !slotsOf(operation).every((slot) => slots.has(slot));",
    replace: "return needsGuard(operation) || (slots.size < 0 && slotsOf(operation).length > 0);",
    flags: [...MOVES, "--faults=none"],
  },
  {
    title: "the answer that slots have moved is not kept in the reply window",
    file: "machine/machine.ts",
    find: "    if (reply !== SCRIPT_BODY_NEEDED || this.level",
    replace:
      '    if (reply?.cause?.type === "moved") return reply;\n    if (reply !== SCRIPT_BODY_NEEDED || this.level',
    scenario: { file: "machine/moves/steps.test.ts", title: "a late copy of a request" },
  },
  {
    title: "the end of a session is lost while its locks move",
    file: "router/lock-service.ts",
    find: "this.sessions.findMoved(group);",
    replace: "",
    flags: [...MOVES, "--faults=none", "--lock-clients=6"],
    known: "mutant-15",
  },
  {
    title: "a flush spares a packet on its way",
    file: "router/every-group.ts",
    find: "(job.version === routes.version || (routes.hasMoved && !routes.isWhole))",
    replace: '(job.version === routes.version || (operation.kind !== "flush" && !routes.isWhole))',
    known: "mutant-35",
    runs: 400,
    flags: [...MOVES, "--faults=none", "--clients=1", "--element-clients=0"],
  },
  {
    title: "a group makes promises before the map that founds it is on the disk",
    file: "core/group-founder.ts",
    find: "if (checkpoints.durableIndex < pending.index) {",
    replace: "if (checkpoints.durableIndex < 0) {",
    flags: [...MOVES, "--faults=crash"],
    known: "found-37",
  },
  {
    title: "a command overtakes one of its pipeline that waits for its slot",
    file: "router/router.ts",
    find: "if (isKnown && lane.parked.length === 0 && this.#canSend(request)) {",
    replace: "if (isKnown) {",
    flags: [...MOVES, "--faults=none"],
    known: "mutant-3",
  },
  {
    title: "a script that is run again overtakes a later command on a key that it did not declare",
    file: "router/lane.ts",
    find: "return [ANY_SLOT, ...slots].some((slot) => (this.#ranEarly",
    replace: "return slots.slice(0, 1).some((slot) => (this.#ranEarly",
    flags: SCRIPTS,
  },
  {
    title: "a group lets a confined script touch any of its keys",
    file: "machine/running-script.ts",
    find: "if (isAllowed && ownership.owns(this.#db, key)) {",
    replace: "if (ownership.owns(this.#db, key)) {",
    flags: SCRIPTS,
    known: "mutant-7",
  },
  {
    title: "a read that is sent again sees what a later script wrote to an undeclared key",
    file: "router/lane.ts",
    find: 'const isUnknown = request.reach === "any" || request.slots.length === 0;',
    replace: "const isUnknown = request.slots.length === 0;",
    scenario: { file: "router/script-order.test.ts", title: "a read that is sent again" },
  },
  {
    title: "rows that have moved may be behind the cursor of a SCAN",
    file: "machine/keyspace/keyspace.ts",
    find: "    this.#rows.next = Math.max(this.#rows.next, other.nextRow);\n",
    replace: "",
    runs: 400,
    flags: [...MOVES, "--faults=none", "--clients=1", "--element-clients=0"],
    known: "mutant-13",
  },
  {
    title: "a dropped group is bootstrapped again after a restart",
    file: "node/recovery.ts",
    find: "if (mark !== null && options.recovery.checkpoint(id) === null) return { id, mark };",
    replace: "",
    flags: [...PLACED, "--faults=crash"],
  },
  {
    title: "a joining replica answers prepares before it has a snapshot",
    file: "core/hosting.ts",
    find: "    if (!isCalled) return;\n",
    replace: `    if (!isCalled) return;
    const { members: announced } = this.#hooks.announced(group);
    if (mark.through === 0 && this.#isAmong(announced)) {
      this.#absent.delete(group);
      this.#hooks.attach({ id: group, members: announced });
      return;
    }
`,
    flags: [...PLACED, "--faults=none"],
  },
  {
    title: "a replica is deleted as soon as the map no longer lists its node",
    file: "core/hosting.ts",
    find: "const isNeeded = isOurs && !this.#isRemoved(group) && !this.#isUnused(group);",
    replace:
      "const isNeeded = hostsOf(this.#context.routes.map, group.id).includes(this.#context.self);",
    flags: [...PLACED, "--faults=none"],
  },
  {
    title: "an interrupted SET NX returns nil before it has left the queue",
    file: "router/nx-wait.ts",
    find: "    this.#request?.interrupt(null);\n",
    replace: "    this.#request?.withdraw(null);\n",
    flags: POLLING,
  },
  {
    title: "SET NX takes a free lock from any place in the queue",
    file: "machine/locks/lock-table.ts",
    find: "return place === null || !isFirst(lock, place);",
    replace: "return place === null;",
    flags: POLLING,
  },
  {
    title: "a place is granted while its client sleeps",
    file: "machine/locks/grant-waiters.ts",
    find: "if (waiter instanceof Place) {",
    replace: 'if (waiter instanceof Place && waiter.polling.phase !== "expected") {',
    flags: POLLING,
  },
  {
    title: "the turn of a sleeping client never starts",
    file: "machine/locks/polling/places.ts",
    find: "if (place.polling.turnMs > 0) return false;",
    replace: 'if (place.polling.phase !== "blocked") return false;',
    flags: POLLING,
  },
  {
    title: "a dropped replica forgets its promise",
    file: "core/hosting.ts",
    find: "promised: paxos.promised, through",
    replace: "promised: 0, through",
    flags: [...PLACED, "--faults=none"],
  },
  {
    title: "a node's reply window is closed when its replica is removed",
    file: "machine/machine.ts",
    find: "    if (this.inspect.clusterNodes.nodes.length > 0) return;\n",
    replace: "",
    flags: [...PLACED, "--faults=none"],
  },
  {
    title: "a quiet node without a replica is declared lost",
    file: "router/remote/remote-access.ts",
    find: 'this.#context.outbound.add(from, { kind: "summary-ack", group: message.group, needsSlots });',
    replace:
      'if (needsSlots) this.#context.outbound.add(from, { kind: "summary-ack", group: message.group, needsSlots });',
    flags: ["--placement=bootstrap", "--nodes=6", "--groups=2", "--ticks=500", "--faults=none"],
    known: "mutant-3",
  },
  {
    title: "an event is skipped when a feed resumes at another host",
    file: "router/remote/feed-client.ts",
    find: "    this.#host = host;\n",
    replace: "    this.#host = host;\n    if (this.cursor !== null) this.cursor += 1;\n",
    flags: [...PLACED, "--faults=none"],
  },
  {
    title: "preferred leaders pass a group back and forth",
    file: "cluster/leaders/leadership-policy.ts",
    find: "    if (first === self) return [];\n",
    replace: "    if (first === self) return named.slice(1);\n",
    known: "mutant-1",
    flags: ["--preference", "--short", "--nodes=3", "--faults=none", "--lock-clients=0"],
  },
  {
    title: "slots cross a seal",
    file: "machine/moves/move-steps.ts",
    find: "  if (ownership.facts.seal?.closed.includes(to) === true) return null;\n",
    replace: "",
    known: "mutant-7",
    flags: ["--split", "--short", "--faults=none", "--lock-clients=0"],
  },
  {
    title: "groups with placement ignore the memory limit",
    file: "cluster/memory-limit.ts",
    find: "return this.#placedShare(group);",
    replace: "return NODE_STATE_BYTES_MAX;",
    flags: [...PLACED, "--short", "--memory-limit", "--faults=none"],
  },
  {
    title: "the slots of an abandoned group get no token floor",
    file: "machine/abandon/steps.ts",
    find: "  keyspace.raiseCounters(load.floor);\n",
    replace: "",
    known: "mutant-16",
    flags: ABANDON,
  },
  {
    title: "the slots of an abandoned group get no write freeze",
    file: "machine/abandon/steps.ts",
    find: "    holds: [{ slots: load.slots, untilMs: nowMs + load.holdMs }],\n",
    replace: "",
    known: "mutant-3",
    flags: ABANDON,
  },
  {
    title: "a group is abandoned with a hold that is known to be too short",
    file: "cluster/abandon/abandon-plan.ts",
    find: "    if (holdMs < knownMs) {",
    replace: "    if (holdMs < 0) {",
    known: "mutant-19",
    flags: ABANDON,
  },
  {
    title: "a longer hold for an abandoned group is only recorded",
    file: "cluster/abandon/abandon-command.ts",
    find: 'const step = { name: "hold", slots, holdMs } as const;',
    replace: 'const step = { name: "hold", slots, holdMs: 0 } as const;',
    known: "mutant-27",
    flags: ABANDON,
  },
  {
    title: "a dry run abandons the group",
    file: "cluster/abandon/abandon-command.ts",
    find: "      else if (isDryRun) sink.resolve(this.#describePlan(plan));\n",
    replace: "",
    flags: ABANDON,
  },
  {
    title: "a healthy group can be abandoned",
    file: "cluster/abandon/abandon-plan.ts",
    find: "before === undefined ? this.#stateError(hosts, target) : null;",
    replace: "null;",
    flags: ABANDON,
  },
  {
    title: "one wrong clock sets the token floor of an abandoned group",
    file: "cluster/abandon/abandon-plan.ts",
    find: "const offsetMs = agreedOffset(offsetsMs);",
    replace: "const offsetMs = 0;",
    flags: ABANDON,
  },
  {
    title: "a mistyped token sets the token floor of an abandoned group",
    file: "cluster/abandon/abandon-plan.ts",
    find: "if (aheadMs <= CLOCK_TOLERANCE_MS) return floor;",
    replace: "return floor;",
    flags: ABANDON,
  },
  {
    title: "a restored cluster gets no token floor",
    file: "machine/keyspace/keyspace.ts",
    find: "    this.advanceCountersPast({ tokenEpoch: TOKEN_EPOCH_MAX, tokenCounter, nextRow });\n",
    replace: "",
    known: "mutant-1",
    flags: RESTORE,
  },
  {
    title: "the token floor does not rise with time",
    file: "machine/restore/clock-floor.ts",
    find: "const TOKENS_PER_MS = 200;",
    replace: "const TOKENS_PER_MS = 0;",
    known: "mutant-9",
    flags: RESTORE,
  },
  {
    title: "the token floor depends on the age of the copy instead of the date",
    file: "backup/restore-plan.ts",
    find: "nowMs, copiedMs }, tokensAbove",
    replace: "nowMs: 1.7e12 + nowMs - copiedMs, copiedMs: 1.7e12 }, tokensAbove",
    known: "mutant-23",
    runs: 150,
    flags: RESTORE,
  },
  {
    title: "a restore trusts a clock that is wrong",
    file: "backup/restore-plan.ts",
    find: "latestMs - earliestMs <= CLOCK_TOLERANCE_MS;",
    replace: "true;",
    known: "mutant-3",
    flags: RESTORE,
  },
  {
    title: "a restore takes over a serving cluster that holds no key",
    file: "machine/restore/steps.ts",
    find: "isGuarded(keyspace) ? isUnused(keyspace) : isEmpty(keyspace)",
    replace: "isEmpty(keyspace)",
    known: "mutant-13",
    runs: 150,
    flags: RESTORE,
  },
  {
    title: "a refused restore leaves other groups closed",
    file: "backup/restore-steps.ts",
    find: "    yield* cancelOne(id, yield* readAllSlots());\n",
    replace: "",
    known: "mutant-14",
    runs: 150,
    flags: RESTORE,
  },
  {
    title: "a restore accepts a hold that is known to be too short",
    file: "backup/restore-plan.ts",
    find: "holdMs < leaseMs && !order.forceFreeze",
    replace: "false",
    known: "mutant-5",
    flags: RESTORE,
  },
  {
    title: "a longer hold has no effect on a completed restore",
    file: "backup/restore-plan.ts",
    find: "remainingMs > Math.ceil(first.fullHoldMs ?? 0)",
    replace: "false",
    known: "mutant-23",
    runs: 150,
    flags: RESTORE,
  },
  {
    title: "a restored cluster gets no write freeze",
    file: "machine/restore/restore-state.ts",
    find: "    this.freeze(KeySlots.ALL, finished.holdMs);\n",
    replace: "    this.freeze(KeySlots.ALL, 0);\n",
    known: "mutant-1",
    flags: RESTORE,
  },
];
