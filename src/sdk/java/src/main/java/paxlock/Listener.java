package paxlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static paxlock.Replies.element;
import static paxlock.Replies.text;
import static paxlock.Threads.THREADS;
import static paxlock.Threads.now;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.regex.Pattern;
import redis.clients.jedis.exceptions.JedisException;

/**
 * Subscribes to the events of all held locks, on one connection. Renewals detect any loss that it
 * misses.
 */
final class Listener {
  // Most locks are released sooner, and need no subscription.
  static final long DELAY = 50;
  // How long a connection without subscriptions is kept for the next lock.
  private static final long IDLE_TIME = 10_000;
  private static final Pattern EVENT =
      Pattern.compile("\"event\":\"(broken|expired|lost|released|revoked)\".*\"token\":\"(\\d+)\"");

  private final Paxlock client;
  private final Semaphore wake = new Semaphore(0);
  private final Map<String, Set<Hold>> byKey = new HashMap<>();
  // The locks to inspect for each key to subscribe, and null for each key to unsubscribe.
  private Map<String, Set<Hold>> changes;
  private long lastUsed;
  private boolean isRunning;

  Listener(Paxlock client) {
    this.client = client;
  }

  /** Subscribes, and then inspects the lock for earlier events. */
  synchronized void add(Hold hold) {
    if (!isRunning) {
      isRunning = true;
      changes = new HashMap<>();
      THREADS.execute(this::run);
    }
    for (String key : hold.keys) {
      byKey.computeIfAbsent(key, unused -> new HashSet<>()).add(hold);
      changes.computeIfAbsent(key, unused -> new HashSet<>()).add(hold);
    }
    wake.release();
  }

  synchronized void remove(Hold hold) {
    for (String key : hold.keys) {
      if (byKey.get(key).remove(hold) && byKey.get(key).isEmpty()) {
        byKey.remove(key);
        changes.put(key, null);
      }
    }
    lastUsed = now();
  }

  void wake() {
    wake.release();
  }

  private void run() {
    try {
      for (int failures = 0; restart(); ) {
        failures = listen(failures) ? 0 : failures + 1;
        Thread.sleep(DELAY << Math.min(failures, 5));
      }
    } catch (InterruptedException error) {
      Thread.currentThread().interrupt();
    }
  }

  /** Prepares a new connection, or returns false if none is needed. */
  private synchronized boolean restart() {
    changes.clear();
    byKey.forEach((key, holds) -> changes.put(key, new HashSet<>(holds)));
    isRunning = !byKey.isEmpty() && !client.isClosed();
    return isRunning;
  }

  /** Returns null if the connection is no longer needed. */
  private synchronized Map<String, Set<Hold>> takeChanges() {
    if (client.isClosed() || byKey.isEmpty() && now() > lastUsed + IDLE_TIME) return null;
    var taken = changes;
    changes = new HashMap<>();
    wake.drainPermits();
    return taken;
  }

  /**
   * Uses one connection until it fails or is idle, or the client changes nodes. Returns true if it
   * has worked.
   */
  private boolean listen(int failures) throws InterruptedException {
    int current = client.current;
    long timeout = Requester.SILENCE_TIME << Math.min(failures, 3);
    Pool pool = client.pools.get((current + failures) % client.pools.size());
    String prefix = "__lock@" + pool.config.getDatabase() + "__:";
    boolean hasWorked = false;
    try (var link = pool.open(timeout)) {
      var pongs = new LinkedBlockingQueue<Boolean>();
      THREADS.execute(() -> receive(link, prefix, pongs));
      for (var next = takeChanges(); next != null; next = takeChanges()) {
        var commands = new ArrayList<List<Object>>();
        next.forEach(
            (key, holds) ->
                commands.add(List.of(holds == null ? "UNSUBSCRIBE" : "SUBSCRIBE", prefix + key)));
        commands.add(List.of("PING")); // Its reply shows that the subscriptions are in effect.
        link.send(commands);
        if (!Boolean.TRUE.equals(pongs.poll(timeout, MILLISECONDS))) break;
        hasWorked = true;
        next.forEach(
            (key, holds) -> {
              if (holds != null) holds.forEach(hold -> hold.inspect(key));
            });
        wake.tryAcquire(1000, MILLISECONDS);
        if (client.current != current || !pongs.isEmpty()) break;
      }
    } catch (JedisException ignored) { // Ordinary requests report the cause.
    }
    return hasWorked;
  }

  /** Adds true to {@code pongs} for each reply to PING, and false when the connection fails. */
  private void receive(Pool.Link link, String prefix, BlockingQueue<Boolean> pongs) {
    while (true) {
      try {
        Object reply = link.receive();
        String kind = text(element(reply, 0));
        if (reply instanceof byte[] || kind.equals("pong")) pongs.add(true);
        if (kind.equals("message")) {
          dispatch(text(element(reply, 1)).substring(prefix.length()), text(element(reply, 2)));
        }
      } catch (RuntimeException error) {
        if (Failures.isDenied(error)) continue;
        pongs.add(false);
        wake.release();
        return;
      }
    }
  }

  private void dispatch(String key, String message) {
    var event = EVENT.matcher(message);
    if (!event.find()) return;
    List<Hold> holds;
    synchronized (this) {
      holds = List.copyOf(byKey.getOrDefault(key, Set.of()));
    }
    for (Hold hold : holds) {
      if (!hold.tokens.get(key).toString().equals(event.group(2))) continue;
      if (event.group(1).equals("revoked")) hold.revoked.complete(null);
      else hold.end(Hold.GONE);
    }
  }
}
