package paxlock;

import static paxlock.Replies.element;
import static paxlock.Replies.text;
import static paxlock.Threads.FOREVER;
import static paxlock.Threads.now;

import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import paxlock.Paxlock.ClosedException;
import paxlock.Paxlock.DeadlockException;
import paxlock.Paxlock.NotAcquiredException;
import paxlock.Requester.Reply;

/** Waits for one lock on the caller's thread. See docs/writing-a-client.md for the rules. */
final class Acquisition {
  // After an error, a slower withdrawal continues in the background.
  private static final long WITHDRAW_TIME = 100;

  private final Paxlock client;
  private final LockRequest.Terms terms;
  private final Hold hold;
  private final boolean isInterruptible;
  private final long wait, end, limit;
  private int refusals;

  Acquisition(Hold hold, LockRequest.Terms terms, long wait, boolean isInterruptible) {
    client = hold.requester.client;
    this.terms = terms;
    this.hold = hold;
    this.isInterruptible = isInterruptible;
    this.wait = wait;
    end = now() + Math.max(wait, 0);
    limit = end + Requester.REQUEST_TIME;
  }

  Hold run() throws InterruptedException {
    try {
      if (!acquire()) {
        throw new NotAcquiredException(hold.name + " was not free within " + wait + " ms");
      }
      hold.keep();
      return hold;
    } catch (InterruptedException | RuntimeException error) {
      giveUp(error);
      if (Failures.isDeadlock(error)) throw new DeadlockException(error.getMessage(), error);
      throw error;
    }
  }

  /** Withdraws the request, unless every attempt was refused. */
  private void giveUp(Exception error) throws InterruptedException {
    hold.end(error.toString());
    if (hold.requester.number.get() == refusals) hold.finish(true);
    else hold.withdraw();
    // After a refusal, the process may exit next.
    await(hold.finished, error instanceof NotAcquiredException ? FOREVER : now() + WITHDRAW_TIME);
  }

  private boolean acquire() throws InterruptedException {
    do {
      if (!queue()) continue;
      // The grant may have happened at any time during the wait.
      if (now() < hold.renewalTime()) return true;
      while (renew()) {
        if (hold.deadline > now()) return true; // A reply can outlast its lease.
      }
      // Waiting with some of the keys could cause a deadlock.
      if (hold.keys.size() > 1) await(hold.requester.send(limit, hold.withdrawal()));
    } while (now() < end);
    return false;
  }

  /** Waits in the client until a connection is free, and then in the cluster. */
  private boolean queue() throws InterruptedException {
    if (now() >= end) return request(0);
    // The cluster must see a nested request to find a deadlock.
    String owner = hold.claim != null && hold.claim.isNested() ? terms.owner : "";
    var waiter = client.lines.join(List.of(hold.keys, terms.priority, owner));
    try {
      while (now() < end) {
        var turn = client.lines.turn(waiter);
        if (client.isClosed()) throw new ClosedException();
        if (turn.isAdmitted()) break;
        if (turn.interval() < FOREVER && request(0)) return true;
        await(turn.changed(), Math.min(now() + turn.interval(), end));
      }
      return request(end);
    } finally {
      client.lines.leave(waiter);
    }
  }

  private boolean request(long waitUntil) throws InterruptedException {
    var keys = hold.keys;
    boolean isSeveral = keys.size() > 1;
    var command = new ArrayList<Object>();
    command.addAll(isSeveral ? List.of("LOCK.ACQUIREALL", keys.size()) : List.of("LOCK.ACQUIRE"));
    command.addAll(keys);
    command.addAll(List.of(hold.requester.owner, terms.ttl));
    command.addAll(terms.mode);
    if (terms.priority != 0) command.addAll(List.of("PRIORITY", terms.priority));
    if (!terms.data.isEmpty()) command.addAll(List.of("DATA", terms.data));
    Reply reply = await(hold.requester.call(limit, List.of(command), waitUntil, 0));
    if (!hold.accept(reply)) {
      refusals++;
      return false;
    }
    Object granted = element(reply.values().get(0), 0);
    var found = new LinkedHashMap<String, Long>();
    for (String key : keys) {
      Object token = isSeveral ? element(element(granted, found.size()), 1) : granted;
      found.put(key, Long.parseLong(text(token)));
    }
    hold.tokens = Collections.unmodifiableMap(found);
    return true;
  }

  private boolean renew() throws InterruptedException {
    var reply = hold.renew(limit);
    client.failOnClose(reply);
    return hold.accept(await(reply));
  }

  private Reply await(CompletableFuture<Reply> reply) throws InterruptedException {
    return isInterruptible ? Requester.await(reply) : Threads.join(reply);
  }

  private void await(CompletableFuture<?> future, long until) throws InterruptedException {
    if (isInterruptible) Threads.await(future, until);
    else Threads.awaitUninterruptibly(future, until);
  }
}
