/**
 * Client-side caching: a key that changes after a read must be invalidated, in whatever order the reply, the
 * change and this node's log entry arrive. The fake connections record their output.
 */
import * as assert from "uvu/assert";
import { ENTRY_INVALIDATIONS_MAX } from "../../../src/base/limits.ts";
import { nameIn } from "../../../src/machine/namespace.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { errorReply, OK } from "../../../src/base/reply.ts";
import type { TrackingOptions } from "../../../src/commands/session.ts";
import type { Frame } from "../../../src/server/messages/subscriber.ts";
import type {
  TrackedCommand,
  Tracker,
  TrackingClient,
} from "../../../src/server/messages/tracker.ts";
import { Tracking } from "../../../src/server/messages/tracking.ts";
import { suite } from "../../support/suite.ts";
import { Subscriptions } from "../../../src/group/subscriptions.ts";

const PLAIN: TrackingOptions = {
  redirect: 0,
  broadcast: false,
  prefixes: [],
  optIn: false,
  optOut: false,
  noLoop: false,
};

/** A connection with tracking enabled, which records its pushes and replies. */
class Client implements TrackingClient {
  readonly session: {
    readonly id: number;
    protocol: 2 | 3;
    readonly db: number;
    channels: number;
    patterns: number;
    shardChannels: number;
    tracking: Tracker | null;
  };
  readonly #tracking: Tracking;
  readonly #sent: Reply[] = [];

  constructor(
    tracking: Tracking,
    id: number,
    options: Partial<TrackingOptions> | null = {},
    db = 0,
  ) {
    const subscribed = { db, channels: 0, patterns: 0, shardChannels: 0 };
    this.session = { id, protocol: 3, ...subscribed, tracking: null };
    this.#tracking = tracking;
    if (options !== null) tracking.turnOn(this, { ...PLAIN, ...options });
  }

  push(frame: Frame): void {
    this.#sent.push(frame.reply.items);
  }

  /** Sends a command whose reply comes later. */
  send(): TrackedCommand {
    const command = this.session.tracking?.command(this.#tracking);
    if (command === undefined) throw new Error("it does not track");
    command.waits();
    return command;
  }

  /** Sends a read, whose keys are registered before it is dispatched. */
  sendRead(...keys: readonly string[]): TrackedCommand {
    const command = this.send();
    command.keysRead(keys);
    return command;
  }

  receive(command: TrackedCommand, reply: Reply): void {
    this.#sent.push(reply);
    command.answered(reply);
  }

  read(...keys: readonly string[]): void {
    this.receive(this.sendRead(...keys), "value");
    this.#sent.pop();
  }

  /** Returns the output since the last call. */
  take(): readonly Reply[] {
    return this.#sent.splice(0);
  }
}

const told = (...keys: readonly string[]): Reply => ["invalidate", keys];
const ALL: Reply = ["invalidate", null];

function stage(itemsMax?: number): {
  readonly tracking: Tracking;
  readonly clients: Map<number, TrackingClient>;
  readonly table: Subscriptions;
} {
  const clients = new Map<number, TrackingClient>();
  const table = new Subscriptions();
  const tracking = new Tracking((id) => clients.get(id), itemsMax);
  tracking.connect(table);
  return { tracking, clients, table };
}

/** Applies an entry in which `by`, or by default another client, changes the keys. */
function change(tracking: Tracking, keys: readonly string[], by?: TrackedCommand): void {
  for (const key of keys) (by ?? tracking).changed(key);
  tracking.sendPending();
}

suite("server/tracking", (test) => {
  test("a key is invalidated only for its readers, and only once until it is read again", () => {
    const { tracking } = stage();
    const one = new Client(tracking, 1);
    const two = new Client(tracking, 2);
    one.read("a", "b");
    two.read("b");

    change(tracking, ["a", "a", "c"]);
    change(tracking, ["a"]);
    assert.equal(one.take(), [told("a")]);
    assert.equal(two.take(), []);

    one.read("a");
    change(tracking, ["b", "a"]);
    assert.equal(one.take(), [told("b"), told("a")]);
    assert.equal(two.take(), [told("b")]);
    assert.equal(tracking.statistics, { clients: 2, keys: 0, items: 0, prefixes: 0 });
  });

  test("a script's read is invalidated if its key may have changed in another group before this node applied it", () => {
    const place = { group: 1, index: 1, position: 1 };
    for (const isAnswered of [false, true]) {
      const { tracking, table } = stage();
      const client = new Client(tracking, 1);
      const script = client.send();
      table.deliver("invalidate", [{ ...place, kind: "document", name: "ownership" }]);
      change(tracking, ["k"]);

      if (isAnswered) client.receive(script, "old");
      script.keysRead(["k"]);
      if (!isAnswered) client.receive(script, "old");
      assert.equal(client.take(), ["old", told("k")]);

      client.read("k");
      assert.equal(client.take(), []);
    }
  });

  test("a full table evicts the keys of the tenant that has the most", () => {
    const { tracking } = stage(4);
    const [quiet, loud] = [new Client(tracking, 1, {}, 34), new Client(tracking, 2, {}, 35)];
    quiet.read(nameIn(34, "oldest"));
    for (const key of "abcde") loud.read(nameIn(35, key));
    assert.equal([quiet.take(), loud.take()], [[], [told("a"), told("b")]]);
  });

  test("too many invalidations in one entry flush the caches of that tenant only", () => {
    const { tracking, table } = stage();
    const quiet = new Client(tracking, 1, { broadcast: true, prefixes: [""] });
    const loud = Array.from(
      { length: 64 },
      (_, id) => new Client(tracking, 2 + id, { broadcast: true, prefixes: [""] }, 34),
    );
    const reader = new Client(tracking, 100, {}, 34);
    const read = reader.send();
    const event = { kind: "key-changed", group: 0, index: 1, position: 1, operation: 0 } as const;
    const flood = Array.from({ length: ENTRY_INVALIDATIONS_MAX / 32 }, (_, n) => ({
      ...event,
      db: 34,
      key: `${n}`,
    }));

    table.deliver("invalidate", [...flood, { ...event, db: 0, key: "last" }]);

    assert.equal(quiet.take(), [told("last")]);
    for (const client of loud) assert.equal(client.take(), [ALL]);
    reader.receive(read, "perhaps old");
    assert.equal(reader.take(), [ALL, "perhaps old", ALL]);
  });

  test("a change during a pending read sends its invalidation after the reply", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1);

    const read = client.sendRead("k");
    change(tracking, ["k"]);
    change(tracking, ["k"]);
    assert.equal(client.take(), []);
    client.receive(read, "perhaps old");

    assert.equal(client.take(), ["perhaps old", told("k")]);
  });

  test("a client that is rereading a cached key gets an invalidation before and after the reply", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1);
    client.read("k");

    const read = client.sendRead("k");
    change(tracking, ["k"]);
    assert.equal(client.take(), [told("k")]);
    client.receive(read, "perhaps old");

    assert.equal(client.take(), ["perhaps old", told("k")]);
  });

  test("a reply from a leader that is ahead is invalidated when this node applies the change", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1);

    client.receive(client.sendRead("k"), "new");
    change(tracking, ["k"]);

    assert.equal(client.take(), ["new", told("k")]);
  });

  test("with several pending reads, an invalidation follows the last reply", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1);

    const [first, second] = [client.sendRead("k"), client.sendRead("k")];
    change(tracking, ["k"]);
    client.receive(first, 1);
    client.receive(second, 2);

    assert.is(JSON.stringify(client.take().at(-1)), JSON.stringify(told("k")));
  });

  test("a script's reads are tracked whether its reply arrives before or after it is applied", () => {
    for (const isAnsweredFirst of [true, false]) {
      const { tracking } = stage();
      const client = new Client(tracking, 1);
      const script = client.send();

      // This change precedes the script in the log, so the script's reply already reflects it.
      change(tracking, ["k"]);
      if (isAnsweredFirst) client.receive(script, "value");
      script.keysRead(["k"]);
      tracking.sendPending();
      if (!isAnsweredFirst) client.receive(script, "value");
      assert.equal(client.take(), ["value"]);

      change(tracking, ["k"]);
      assert.equal(client.take(), [told("k")]);
    }
  });

  test("a change after a script in the same entry sends its invalidation after the script's reply", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1);
    const script = client.send();

    script.keysRead(["k"]);
    change(tracking, ["k"]);
    client.receive(script, "value");

    assert.equal(client.take(), ["value", told("k")]);
  });

  test("a script's own change is invalidated after its reply, and its later reads stay tracked", () => {
    for (const isAnsweredFirst of [true, false]) {
      const { tracking } = stage();
      const client = new Client(tracking, 1);
      client.read("lock");
      const extend = client.send();

      if (isAnsweredFirst) client.receive(extend, 1);
      extend.keysRead(["lock"]);
      extend.changed("lock");
      extend.keysRead(["lock"]);
      tracking.sendPending();
      if (!isAnsweredFirst) client.receive(extend, 1);
      assert.equal(client.take(), [1, told("lock")]);

      change(tracking, ["lock"]);
      assert.equal(client.take(), [told("lock")]);
    }
  });

  test("NOLOOP suppresses a client's own changes, unless their outcome is unknown", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1, { noLoop: true });
    client.read("k");
    const write = client.send();
    change(tracking, ["k"], write);
    client.receive(write, OK);
    assert.equal(client.take(), [OK]);

    const unknown = errorReply("UNKNOWN nobody knows");
    for (const isAnsweredFirst of [true, false]) {
      client.read("k");
      const lost = client.send();
      if (isAnsweredFirst) client.receive(lost, unknown);
      change(tracking, ["k"], lost);
      if (!isAnsweredFirst) client.receive(lost, unknown);
      assert.equal(client.take(), [unknown, told("k")]);
    }
  });

  test("a read after the client's own write stays tracked, even if the write is applied later", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1, { noLoop: true });
    const write = client.send();
    const read = client.sendRead("k");
    client.receive(write, OK);
    client.receive(read, "own");

    change(tracking, ["k"], write);
    change(tracking, ["k"]);

    assert.equal(client.take(), [OK, "own", told("k")]);
  });

  test("a flush invalidates all keys, even with NOLOOP", () => {
    const { tracking } = stage();
    const one = new Client(tracking, 1, { noLoop: true });
    const two = new Client(tracking, 2);
    const read = two.sendRead("k");
    const flush = one.send();

    flush.flushed("");
    one.receive(flush, OK);
    two.receive(read, "old");

    assert.equal(one.take(), [OK, ALL]);
    assert.equal(two.take(), [ALL, "old", ALL]);
  });

  test("a snapshot invalidates all keys and all pending replies", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1);
    client.read("k");
    const script = client.send();

    tracking.invalidateAll();
    client.receive(script, "read in an entry that is not applied here");

    assert.equal(client.take(), [ALL, "read in an entry that is not applied here", ALL]);
  });

  test("at the tracking limit, the oldest keys are invalidated", () => {
    const { tracking } = stage(3);
    const client = new Client(tracking, 1);
    client.read("a", "b", "c");
    client.read("a");
    assert.equal(client.take(), []);

    client.read("d", "e");

    // The reply to the read that exceeded the limit is still in flight.
    assert.equal(client.take().slice(0, 2), [told("a"), told("b")]);
    assert.is(tracking.statistics.items, 3);
  });

  test("with OPTIN or OPTOUT, CLIENT CACHING decides whether the next command is tracked", () => {
    for (const [options, read, expected] of [
      [{ optIn: true }, ["a", "b"], [told("a")]],
      [{ optOut: true }, ["a", "b"], [told("b")]],
    ] as const) {
      const { tracking } = stage();
      const client = new Client(tracking, 1, options);
      const tracker = client.session.tracking;
      assert.ok(tracker !== null);
      tracker.caching = true;
      tracker.commandEnds({ transaction: null, lastCommand: "client|caching" });
      for (const key of read) {
        client.read(key);
        tracker.commandEnds({ transaction: null, lastCommand: "get" });
      }
      change(tracking, ["a", "b"]);
      assert.equal(client.take(), expected);
    }
  });

  test("BCAST invalidates every key with a matching prefix, and again after a pending read", () => {
    const { tracking } = stage();
    const client = new Client(tracking, 1, { broadcast: true, prefixes: ["a:", "b:"] });
    const all = new Client(tracking, 2, { broadcast: true, prefixes: [""], noLoop: true });
    const read = client.sendRead("a:1");

    change(tracking, ["a:1", "c:1", "b:1", "a:1"]);
    client.receive(read, "old");
    assert.equal(client.take(), [told("a:1", "b:1"), "old", told("a:1")]);
    assert.equal(all.take(), [told("a:1", "c:1", "b:1")]);

    change(tracking, ["a:1"], all.send());
    assert.equal(all.take(), []);
    assert.equal(client.take(), [told("a:1")]);
    assert.is(tracking.statistics.prefixes, 3);
  });

  test("REDIRECT sends invalidations to another connection, and reports when that one has closed", () => {
    const { tracking, clients } = stage();
    const listener = new Client(tracking, 2, null);
    listener.session.protocol = 2;
    clients.set(2, listener);
    const client = new Client(tracking, 1, { redirect: 2 });

    client.read("k");
    change(tracking, ["k"]);
    assert.equal(listener.take(), [], "no subscriber takes a message for a reply");
    listener.session.channels = 1;
    client.read("k");
    change(tracking, ["k"]);
    assert.equal(listener.take(), [["message", "__redis__:invalidate", ["k"]]]);

    clients.delete(2);
    client.read("k");
    change(tracking, ["k"]);
    assert.equal(client.take(), [["tracking-redir-broken", 2]]);
    assert.ok(client.session.tracking?.isRedirectBroken);
  });

  test("key events are built only while a client is tracking, and turning it off frees all state", () => {
    const { tracking, table } = stage();
    assert.is(table.demand["key-changed"], 0);
    const one = new Client(tracking, 1);
    const two = new Client(tracking, 2, { broadcast: true, prefixes: ["a"] });
    one.read("a", "b");
    const late = one.send();
    tracking.turnOff(one);
    assert.is(table.demand["key-changed"], 1);
    late.keysRead(["c"]);
    one.receive(late, 1);
    tracking.turnOff(two);
    tracking.turnOff(two);

    assert.is(table.demand["key-changed"], 0);
    assert.equal(tracking.statistics, { clients: 0, keys: 0, items: 0, prefixes: 0 });
  });
});
