package paxlock;

import static paxlock.Threads.THREADS;
import static paxlock.Threads.isDoneWithin;
import static paxlock.Threads.now;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import paxlock.Paxlock.LockLostException;
import paxlock.Paxlock.NotAcquiredException;
import paxlock.Paxlock.UnavailableException;
import paxlock.Requester.Reply;
import redis.clients.jedis.util.SafeEncoder;

/** One acquisition, from its request to its release. See docs/writing-a-client.md for the rules. */
final class Acquisition {
  private static final String RELEASED = "the lock was released";
  private static final String GONE = "the lock was broken or has expired";
  private static final long RELEASE_TIME = 5000;
  // After an error, a slower withdrawal continues in the background.
  private static final long WITHDRAW_TIME = 100;

  volatile Map<String, Long> tokens = Map.of();
  private final List<String> keys;
  private final String name, owner;
  private final long ttl;
  private final Requester requester;
  private final CompletableFuture<String> ended = new CompletableFuture<>(); // Holds the reason.
  private final AtomicBoolean isLogged = new AtomicBoolean();
  private volatile long deadline;
  private boolean closed;

  Acquisition(Paxlock client, List<String> keys, String ownerPrefix) {
    String id = UUID.randomUUID().toString().replace("-", "");
    this.keys = keys;
    name = String.join(", ", keys);
    owner = ownerPrefix + id;
    ttl = client.ttl;
    requester = new Requester(client, keys.get(0), owner, id);
    ended.thenRun(() -> requester.isStopped = true);
  }

  Acquisition acquire(List<Object> options, Duration wait) throws InterruptedException {
    long end =
        now() + Math.min(Math.max(TimeUnit.MILLISECONDS.convert(wait), 0), Requester.FOREVER);
    try {
      if (!acquire(options, end)) {
        throw new NotAcquiredException(name + " was not free within " + wait);
      }
    } catch (InterruptedException | RuntimeException error) {
      // Only a single attempt that was refused leaves no doubt.
      boolean isRefused = error instanceof NotAcquiredException;
      if (requester.number.get() > 1 || !isRefused) {
        isDoneWithin(
            THREADS.submit(() -> cleanUp(withdrawal())), isRefused ? RELEASE_TIME : WITHDRAW_TIME);
      }
      throw error;
    }
    THREADS.execute(this::keepRenewing);
    THREADS.submit(
        () -> {
          while (isHeld()) isDoneWithin(ended, deadline - now());
          logLoss(ended.join());
          return null;
        });
    return this;
  }

  long token() {
    return tokens.get(keys.get(0));
  }

  void onLost(Runnable action) {
    ended.thenAccept(
        reason -> {
          if (!reason.equals(RELEASED)) THREADS.execute(action);
        });
  }

  boolean isHeld() {
    if (now() >= deadline) ended.complete("the lease could not be renewed in time");
    return !ended.isDone();
  }

  void check() {
    if (!isHeld()) throw new LockLostException(name + ": " + ended.join());
  }

  /**
   * Changes an exclusive hold of one key to a shared one with the same token. A slow change
   * continues in the background, and is safe because the hold is at least shared meanwhile.
   */
  void downgrade() {
    List<Object> command =
        List.of("LOCK.ACQUIRE", keys.get(0), owner, ttl, "SHARED", "TOKEN", token());
    var done = new CompletableFuture<Void>();
    THREADS.execute(
        () -> {
          try {
            if (!accept(requester.send(Requester.FOREVER, List.of(command)))) ended.complete(GONE);
          } catch (InterruptedException | RuntimeException error) {
            if (isHeld()) Requester.log(Level.WARNING, name + " stays exclusive: " + error);
          } finally {
            done.complete(null);
          }
        });
    done.completeOnTimeout(null, RELEASE_TIME, TimeUnit.MILLISECONDS).join();
  }

  synchronized void release() {
    if (closed) return;
    closed = true;
    boolean wasHeld = isHeld() && ended.complete(RELEASED);
    Reply reply = cleanUp(forEachKey("LOCK.RELEASE", key -> List.of("TOKEN", tokens.get(key))));
    boolean isGone = reply != null && reply.values().contains(0L);
    // A late attempt may have acquired the lock again, with another token.
    if (isGone) cleanUp(withdrawal());
    if (!wasHeld || isGone && !reply.retried()) {
      String reason = wasHeld ? GONE : ended.join();
      logLoss(reason);
      throw new LockLostException(name + ": " + reason);
    }
  }

  private void logLoss(String reason) {
    if (!reason.equals(RELEASED) && !isLogged.getAndSet(true)) {
      Requester.log(Level.WARNING, "lost the lock " + name + ": " + reason);
    }
  }

  private boolean acquire(List<Object> options, long end) throws InterruptedException {
    long limit = end + Requester.REQUEST_TIME;
    do {
      if (!request(options, limit, end)) continue;
      // The grant may have happened at any time during the wait.
      if (deadline - now() > ttl * 2 / 3) return true;
      while (renew(limit)) {
        if (deadline > now()) return true; // A reply can outlast its lease.
      }
      // Waiting with some of the keys could cause a deadlock.
      if (keys.size() > 1) requester.send(limit, withdrawal());
    } while (now() < end);
    return false;
  }

  private boolean request(List<Object> options, long limit, long end) throws InterruptedException {
    boolean isSeveral = keys.size() > 1;
    var command = new ArrayList<Object>();
    command.addAll(isSeveral ? List.of("LOCK.ACQUIREALL", keys.size()) : List.of("LOCK.ACQUIRE"));
    command.addAll(keys);
    command.addAll(List.of(owner, ttl));
    command.addAll(options);
    Reply reply = requester.send(limit, List.of(command), end, 0);
    if (!accept(reply)) return false;
    Object granted = element(reply.values().get(0), 0);
    var found = new LinkedHashMap<String, Long>();
    for (String key : keys) {
      Object token = isSeveral ? element(element(granted, found.size()), 1) : granted;
      found.put(key, Long.parseLong(SafeEncoder.encode((byte[]) token)));
    }
    tokens = Collections.unmodifiableMap(found);
    return true;
  }

  private boolean renew(long limit) throws InterruptedException {
    var commands = forEachKey("LOCK.RENEW", key -> List.of(ttl, "TOKEN", tokens.get(key)));
    return accept(requester.send(limit, commands));
  }

  private boolean accept(Reply reply) {
    long shortest = Long.MAX_VALUE;
    for (Object grant : reply.values()) {
      if (grant == null) return false;
      shortest = Math.min(shortest, (Long) element(grant, 1));
    }
    deadline = reply.sent() + shortest * 99 / 100 - 2; // Allows for drift and rounding.
    return true;
  }

  private void keepRenewing() {
    try {
      while (!isDoneWithin(ended, deadline - now() - ttl * 2 / 3) && isHeld()) {
        if (!renew(deadline)) ended.complete(GONE);
      }
    } catch (InterruptedException | RuntimeException error) {
      ended.complete("the renewal failed: " + error);
    }
  }

  private List<List<Object>> withdrawal() {
    return forEachKey("LOCK.RELEASE", key -> List.of("WITHDRAW"));
  }

  private List<List<Object>> forEachKey(String command, Function<String, List<Object>> rest) {
    var commands = new ArrayList<List<Object>>();
    for (String key : keys) {
      var words = new ArrayList<Object>(List.of(command, key, owner));
      words.addAll(rest.apply(key));
      commands.add(words);
    }
    return commands;
  }

  /** Works on an interrupted thread too. Returns null if no node replies; the lease then expires. */
  private Reply cleanUp(List<List<Object>> commands) {
    boolean interrupted = Thread.interrupted();
    try {
      return requester.send(now() + RELEASE_TIME, commands);
    } catch (InterruptedException | UnavailableException error) {
      interrupted |= error instanceof InterruptedException;
      return null;
    } finally {
      if (interrupted) Thread.currentThread().interrupt();
    }
  }

  private static Object element(Object list, int index) {
    return ((List<?>) list).get(index);
  }
}
