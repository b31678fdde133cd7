/** Push messages about locks for RESP3 clients: their recipients, triggers and contents. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import type { LockEvent, LockEventKind } from "../../../src/machine/events.ts";
import { LockSession } from "../../../src/router/lock-session.ts";
import type { LockConnection } from "../../../src/server/locks/lock-connection.ts";
import { LockPushes } from "../../../src/server/locks/lock-pushes.ts";
import type { Frame } from "../../../src/server/messages/subscriber.ts";
import { suite } from "../../support/suite.ts";
import { lockEvent } from "../../support/events.ts";
import { Subscriptions } from "../../../src/group/subscriptions.ts";

/** A feed whose events the test makes. */
class HeldFeed extends Subscriptions {
  emit(kind: LockEventKind, changes: Partial<LockEvent> = {}): void {
    this.deliver("notify", [lockEvent({ kind, session: "s1", ...changes })]);
  }
}

interface Client {
  readonly connection: LockConnection;
  readonly told: (readonly Reply[])[];
  protocol: 2 | 3;
}

function client(protocol: 2 | 3 = 3): Client {
  const told: (readonly Reply[])[] = [];
  const made: Client = { told, protocol, connection: undefined as unknown as LockConnection };
  const connection = {
    session: {
      get protocol() {
        return made.protocol;
      },
    },
    pushAfterReplies: ({ reply }: Frame) => {
      told.push(reply.items);
    },
  };
  return Object.assign(made, { connection: connection as unknown as LockConnection });
}

const session = (id = "s1"): LockSession => new LockSession(id, "somewhere");

suite("server/lock-events", (test) => {
  test("a client gets a push when its lock expires, or is lost, broken or revoked", () => {
    const feed = new HeldFeed();
    const pushes = new LockPushes(feed);
    const { connection, told } = client();
    pushes.joined(connection, session());
    for (const kind of ["acquired", "queued", "renewed", "released"] as const) feed.emit(kind);
    assert.equal(told, []);

    feed.emit("expired");
    feed.emit("lost", { key: "\xff", token: "13" });
    feed.emit("broken", { reason: "over" });
    feed.emit("broken");
    feed.emit("revoked", { reason: "please" });
    feed.emit("revoked");
    assert.equal(told, [
      ["lock-lost", "k", "me", "12", "expired", "", 0],
      ["lock-lost", "\xff", "me", "13", "lost", "", 0],
      ["lock-lost", "k", "me", "12", "broken", "over", 0],
      ["lock-lost", "k", "me", "12", "broken", "", 0],
      ["lock-revoked", "k", "me", "12", "revoked", "please", 0],
      ["lock-revoked", "k", "me", "12", "revoked", "", 0],
    ]);
  });

  test("a push has separate fields for the event, the reason and the database", () => {
    const feed = new HeldFeed();
    const pushes = new LockPushes(feed);
    const { connection, told } = client();
    pushes.joined(connection, session());
    feed.emit("broken", { reason: "expired", db: 3 });
    assert.equal(told, [["lock-lost", "k", "me", "12", "broken", "expired", 3]]);
  });

  test("a client gets pushes only for the locks of its own session", () => {
    const feed = new HeldFeed();
    const pushes = new LockPushes(feed);
    const [one, two] = [client(), client()];
    pushes.joined(one.connection, session("s1"));
    pushes.joined(two.connection, session("s2"));
    feed.emit("lost", { session: "s2" });
    feed.emit("lost", { session: "s3" });
    feed.emit("lost", { session: "" });
    assert.equal(one.told, []);
    assert.is(two.told.length, 1);
  });

  test("events are built only while a RESP3 client has a session", () => {
    const feed = new HeldFeed();
    const pushes = new LockPushes(feed);
    const [old, one, two] = [client(2), client(), client()];
    pushes.joined(old.connection, session("s0"));
    assert.not(feed.demand.lost);
    pushes.joined(one.connection, session("s1"));
    pushes.joined(two.connection, session("s2"));
    assert.ok(feed.demand.lost);
    pushes.left(one.connection, session("s1"));
    pushes.left(old.connection, session("s0"));
    assert.ok(feed.demand.lost);
    pushes.left(two.connection, session("s2"));
    assert.not(feed.demand.lost);
    pushes.joined(one.connection, session("s1"));
    assert.ok(feed.demand.lost);
    feed.emit("lost");
    assert.is(one.told.length, 1);
  });

  test("pushes go to the connection that resumed a session, even if the old one closes later", () => {
    const feed = new HeldFeed();
    const pushes = new LockPushes(feed);
    const [before, after] = [client(), client()];
    pushes.joined(before.connection, session());
    pushes.joined(after.connection, session());
    pushes.left(before.connection, session());
    feed.emit("lost");
    assert.equal(before.told, []);
    assert.is(after.told.length, 1);
    pushes.left(after.connection, session());
    assert.not(feed.demand.lost);
  });

  test("a client that switches back to RESP2 gets no pushes", () => {
    const feed = new HeldFeed();
    const pushes = new LockPushes(feed);
    const one = client();
    pushes.joined(one.connection, session());
    one.protocol = 2;
    feed.emit("lost");
    assert.equal(one.told, []);
    pushes.joined(one.connection, session());
    assert.not(feed.demand.lost);
  });
});
