package paxlock;

import static paxlock.Failures.isBadCertificate;
import static paxlock.Failures.isNodeFailure;
import static paxlock.Failures.isRepeatable;
import static paxlock.Replies.field;
import static paxlock.Replies.list;
import static paxlock.Replies.text;
import static paxlock.Threads.at;
import static paxlock.Threads.now;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.ThreadLocalRandom;
import paxlock.Paxlock.UnavailableException;
import paxlock.Requester.Reply;

/**
 * Retries one request until a node replies. An attempt that fails or is silent starts another at
 * the next node, and a silent one may still succeed. Only attempts use a thread. The result is
 * never completed inside this object's monitor. See docs/writing-a-client.md for the rules.
 */
final class Request {
  /** {@code replaced} completes when it fails, the next attempt is due or the request ends. */
  private static final class Attempt {
    final CompletableFuture<Void> replaced = new CompletableFuture<>();
    CompletableFuture<Void> probe;
    Future<?> probeTimer;
    int count, node;
    long sent, waitTime, silence;

    void replace() {
      replaced.complete(null);
      if (probe != null) probe.complete(null);
      if (probeTimer != null) probeTimer.cancel(false);
    }
  }

  private static final String NO_REPLY = "no reply";
  // The retries in between are logged at the debug level.
  private static final long WARNING_INTERVAL = 10_000;
  // With many waiters, longer lists of the queue would be expensive.
  private static final int LISTED = 10;
  // A longer wait takes several requests.
  private static final long LONGEST_WAIT = 86_400_000;

  private final CompletableFuture<Reply> result = new CompletableFuture<>();
  private final Requester from;
  private final Paxlock client;
  private final List<List<Object>> commands;
  private final Object name;
  private final boolean isForHolder;
  private final long waitUntil, blocks;
  private final Set<Integer> untrusted = new HashSet<>();
  private volatile Attempt latest;
  private volatile long limit;
  private volatile RuntimeException error;
  private Future<?> timer;
  private long due, nextWarning;
  private int count, node, silences;
  private Object cause; // Why the next attempt is needed, or null if no fault is known.

  Request(Requester from, List<List<Object>> commands, long limit, long waitUntil, long blocks) {
    this.from = from;
    this.commands = commands;
    this.limit = limit;
    this.waitUntil = waitUntil;
    this.blocks = blocks;
    client = from.client;
    name = commands.get(0).get(0);
    isForHolder = name.equals("LOCK.RENEW") || name.equals("LOCK.RELEASE");
  }

  /** With {@code mayBlock}, the caller makes the first attempt if that is quick. */
  CompletableFuture<Reply> start(boolean mayBlock) {
    if (!isForHolder && !client.failOnClose(result)) return result;
    var first = latest = new Attempt();
    result.whenComplete((reply, thrown) -> stop());
    // A hand-off to another thread would triple the CPU time of most requests.
    if (mayBlock && isBrief() && slots().tryTake(first.replaced)) run(first, true);
    else queue(first);
    return result;
  }

  /** True if the write cannot block. An interrupt would make a virtual thread close the socket. */
  private boolean isBrief() {
    int length = 0;
    for (Object word : commands.get(0)) if (word instanceof String text) length += text.length();
    return commands.size() == 1 && length < 4096 && !Thread.currentThread().isInterrupted();
  }

  private synchronized void stop() {
    if (timer != null) timer.cancel(false);
    latest.replace();
  }

  private synchronized void retryAt(long time) {
    if (timer != null) timer.cancel(false);
    due = time;
    if (!result.isDone()) timer = at(Math.min(due, limit), this::onTimer);
  }

  private Slots slots() {
    if (isForHolder) return name.equals("LOCK.RENEW") ? client.renewals : client.releases;
    return blocks > 0 || now() < waitUntil ? client.blocking : client.others;
  }

  private synchronized void queue(Attempt attempt) {
    latest = attempt;
    retryAt(Threads.FOREVER);
    slots().run(attempt.replaced, () -> run(attempt, false));
  }

  private void run(Attempt attempt, boolean isOnCaller) {
    // A withdrawal that follows the end of this request must get a higher number.
    long number = from.number.incrementAndGet();
    if (!begin(attempt)) return;
    var pipeline = numbered(number, attempt.waitTime);
    Pool pool = client.pools.get(attempt.node);
    Pool.Link link = isOnCaller ? pool.take(reserve(), attempt.waitTime > 0) : null;
    if (!isOnCaller || link != null && link.sendAhead(pipeline)) call(attempt, pipeline, link);
    else Threads.THREADS.execute(() -> call(attempt, pipeline, link));
  }

  private void call(Attempt attempt, List<List<Object>> pipeline, Pool.Link sent) {
    List<Object> values;
    try {
      Pool pool = client.pools.get(attempt.node);
      values = pool.call(pipeline, reserve(), attempt.waitTime > 0, attempt.replaced, sent);
    } catch (RuntimeException failure) {
      if (isNodeFailure(failure) || isRepeatable(failure)) onFailure(attempt, failure);
      else result.completeExceptionally(failure);
      return;
    }
    // A later attempt may have taken over the queue position.
    if (result.isDone() || values.get(0) == null && attempt != latest && now() < waitUntil) return;
    client.current = attempt.node;
    from.hasReply = true;
    result.complete(new Reply(values, attempt.sent, attempt.count > 1));
  }

  private synchronized boolean begin(Attempt attempt) {
    if (result.isDone()) return false;
    if (count == 0) node = client.current;
    attempt.count = ++count;
    attempt.node = node;
    attempt.sent = now();
    attempt.waitTime = Math.min(waitUntil - attempt.sent, LONGEST_WAIT);
    attempt.silence = blocks + (from.patience << Math.min(silences / client.pools.size(), 20));
    if (attempt.waitTime > 0) {
      attempt.silence += from.patience / 2;
      queueProbe(attempt, 1);
    }
    cause = NO_REPLY;
    retryAt(attempt.sent + attempt.silence);
    return true;
  }

  private List<List<Object>> numbered(long number, long waitTime) {
    if (from.id == null) return commands;
    // Redlock ports, which do not share their locks, reject IDs with this prefix.
    String id = client.pools.size() > 1 ? "failover/" + from.id : from.id;
    var pipeline = new ArrayList<List<Object>>();
    for (var command : commands) {
      var words = new ArrayList<>(command);
      words.addAll(List.of("SEQ", id, number));
      if (waitTime > 0) words.addAll(List.of("WAIT", waitTime));
      pipeline.add(words);
    }
    return pipeline;
  }

  /** Returns how many idle connections this request must leave for the client's other locks. */
  private int reserve() {
    return !isForHolder && client.holds.size() > (from.id == null ? 0 : 1) ? 1 : 0;
  }

  private synchronized void onFailure(Attempt attempt, RuntimeException failure) {
    error = failure;
    // A holder keeps trying.
    if (!from.hasReply && isBadCertificate(failure)) untrusted.add(attempt.node);
    if (untrusted.size() == client.pools.size()) {
      limit = 0;
      retryAt(0);
    } else if (!attempt.replaced.isDone()) {
      attempt.replace();
      cause = failure;
      retryAt(now() + ThreadLocalRandom.current().nextLong(Math.min(20L * count, 250)));
    }
  }

  private void onTimer() {
    if (now() < limit) retry();
    else {
      String message = name + " " + from.key + ": " + Objects.toString(error, NO_REPLY);
      result.completeExceptionally(new UnavailableException(message, error));
    }
  }

  private synchronized void retry() {
    if (result.isDone() || now() < due) return; // The timer was cancelled too late.
    latest.replace();
    Pool pool = client.pools.get(node);
    if (cause != null) {
      var level = now() < nextWarning ? Level.DEBUG : Level.WARNING;
      if (level == Level.WARNING) nextWarning = now() + WARNING_INTERVAL;
      Object reason = cause instanceof Exception failure ? failure.getMessage() : cause;
      Requester.logLater(
          level,
          "retrying %s %s, which failed at %s: %s".formatted(name, from.key, pool.address, reason));
    }
    if (cause == NO_REPLY) {
      silences++;
      // The idle connections are probably silent too. If the node is only slow, holders need one.
      pool.clear(reserve());
    }
    if (cause == NO_REPLY || cause instanceof RuntimeException failure && isNodeFailure(failure)) {
      client.current = node = (node + 1) % client.pools.size();
    }
    queue(new Attempt());
  }

  private void queueProbe(Attempt attempt, int round) {
    var probe = attempt.probe = new CompletableFuture<>();
    Runnable task = () -> probe(attempt, round, probe);
    attempt.probeTimer = at(now() + from.patience / 2, () -> client.probes.run(probe, task));
  }

  /** Confirms a wait until it is in doubt. A frozen node or a dropped connection is silent. */
  private void probe(Attempt attempt, int round, CompletableFuture<Void> done) {
    boolean isUnknown = false;
    try {
      if (now() >= attempt.sent + attempt.waitTime) return;
      List<Object> command =
          round % 5 == 0
              ? List.of("LOCK.QUEUE", from.key, "COUNT", LISTED)
              : List.of("LOCK.TOKEN", from.key, "OWNER", from.owner);
      Pool pool = client.pools.get(attempt.node);
      Object reply = pool.call(List.of(command), reserve(), false, done, null).get(0);
      if (reply != null) {
        isUnknown = list(reply).stream().noneMatch(w -> text(field(w, "owner")).equals(from.owner));
        if (isUnknown && list(reply).size() < LISTED) return;
      }
    } catch (RuntimeException failure) {
      if (isNodeFailure(failure) && !Failures.isFull(failure)) return;
      isUnknown = true;
    } finally {
      done.complete(null);
    }
    confirm(attempt, round, isUnknown && now() > attempt.sent + 60_000);
  }

  /** With {@code mustRepeat}, only another attempt can show whether the request is queued. */
  private synchronized void confirm(Attempt attempt, int round, boolean mustRepeat) {
    if (attempt.replaced.isDone()) return;
    silences = 0;
    if (mustRepeat) cause = null;
    else queueProbe(attempt, round + 1);
    retryAt(now() + (mustRepeat ? 0 : attempt.silence));
  }
}
