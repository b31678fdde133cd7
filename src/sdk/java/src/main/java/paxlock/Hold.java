package paxlock;

import static paxlock.Replies.element;
import static paxlock.Replies.field;
import static paxlock.Replies.list;
import static paxlock.Replies.text;
import static paxlock.Requester.REQUEST_TIME;
import static paxlock.Threads.FOREVER;
import static paxlock.Threads.THREADS;
import static paxlock.Threads.at;
import static paxlock.Threads.now;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Function;
import paxlock.Paxlock.ClosedException;
import paxlock.Paxlock.LockLostException;
import paxlock.Paxlock.UnavailableException;
import paxlock.Requester.Reply;

/** One lock in the cluster, until its release. See docs/writing-a-client.md for the rules. */
final class Hold {
  static final long RELEASE_TIME = 5000;
  static final String GONE = "the lock was broken or has expired";
  private static final String RELEASED = "the lock was released";

  final List<String> keys;
  final String name;
  final Requester requester;
  final Owners.Claim claim; // Null without a named owner.
  /** Completes when the client's {@code close} need not wait for this lock. */
  final CompletableFuture<Void> finished = new CompletableFuture<>();
  final CompletableFuture<Void> revoked = new CompletableFuture<>();
  volatile Map<String, Long> tokens = Map.of();
  volatile long deadline;

  private final Paxlock client;
  private final LockRequest.Terms terms;
  private final Thread thread = Thread.currentThread();
  private final boolean isBlock; // The lock is in use exactly until its thread unlocks it or ends.
  private final CompletableFuture<String> ended = new CompletableFuture<>(); // Holds the reason.
  private final AtomicBoolean isLogged = new AtomicBoolean(), isReported = new AtomicBoolean();
  private final AtomicBoolean isReleasing = new AtomicBoolean();
  // Completes after the release. It is true if the release has shown that the lock was lost.
  private final CompletableFuture<Boolean> isGone = new CompletableFuture<>();
  private volatile boolean wantsRevocation;
  private volatile long holdUntil = FOREVER;
  private boolean isListening, isStopped;
  private Future<?> timer; // Calls tick. It is null before the grant.
  private CompletableFuture<Reply> renewal;

  Hold(Paxlock client, LockRequest.Terms terms, String ownerPrefix, boolean isBlock) {
    this.client = client;
    this.terms = terms;
    this.isBlock = isBlock;
    keys = terms.keys;
    name = String.join(", ", keys);
    claim = terms.owner == null ? null : client.owners.claim(terms.owner, keys);
    String id = Requester.randomId();
    String owner = claim == null ? ownerPrefix + id : terms.owner + ":" + claim.suffix();
    requester = new Requester(client, keys.get(0), owner, id, terms.ttl);
    client.holds.add(this);
  }

  /** Starts the renewal, unless the client was closed first. */
  synchronized void keep() {
    if (client.isClosed()) throw new ClosedException();
    holdUntil = now() + terms.maxHold;
    timer = at(Math.min(now() + Listener.DELAY, Math.min(holdUntil, deadline)), this::tick);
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

  synchronized void onRevoked(Runnable action) {
    revoked.thenRun(() -> THREADS.execute(action));
    boolean wasBlind = isBlind();
    wantsRevocation = true;
    if (wasBlind && isListening) client.listener.add(this);
  }

  boolean isHeld() {
    if (now() >= deadline) end("the lease could not be renewed in time");
    else if (now() >= holdUntil) end("the maximum hold has passed");
    return !ended.isDone();
  }

  void check() {
    if (!isHeld()) throw new LockLostException(name + ": " + ended.join());
  }

  void proclaim(String data) throws InterruptedException {
    check();
    var reply = renew(Math.min(now() + REQUEST_TIME, deadline), "DATA", data);
    try {
      if (!accept(Requester.await(reply))) end(GONE);
    } catch (UnavailableException error) {
      if (isHeld()) throw error;
    }
    check();
  }

  /**
   * Changes an exclusive hold of one key to a shared one with the same token. A slow change
   * continues in the background, and is safe because the hold is at least shared meanwhile.
   */
  void downgrade() {
    if (!isHeld()) return;
    List<Object> command =
        List.of("LOCK.ACQUIRE", name, requester.owner, terms.ttl, "SHARED", "TOKEN", token());
    var request = requester.send(FOREVER, List.of(command));
    var done =
        request.whenComplete(
            (reply, error) -> {
              if (reply != null && !accept(reply)) end(GONE);
              if (error != null && isHeld()) {
                Requester.logLater(Level.WARNING, name + " stays exclusive: " + error);
              }
            });
    ended.thenRun(() -> request.complete(null));
    Threads.awaitUninterruptibly(done, now() + RELEASE_TIME);
  }

  /** Releases the lock for the application. Only the first call reports a loss. */
  void close() {
    isHeld();
    end(RELEASED);
    release(true);
    Threads.awaitUninterruptibly(isGone, FOREVER);
    if (isReported.getAndSet(true)) return;
    String reason = ended.join();
    if (reason.equals(RELEASED) && !Threads.join(isGone)) return;
    reason = reason.equals(RELEASED) ? GONE : reason;
    logLoss(reason);
    throw new LockLostException(name + ": " + reason);
  }

  /** Applies the rule of {@link Paxlock#close}, and returns true if that must wait for the lock. */
  synchronized boolean onClientClosed() {
    if (timer == null) return true; // The acquisition fails, and withdraws.
    String reason = "the client was closed";
    if (isBlock && thread.isAlive()) signal(reason);
    else {
      end(reason);
      if (isBlock) release(false); // Any thread may still work under a handle.
    }
    return thread != Thread.currentThread();
  }

  /** Stops the renewal, and signals the holder. Only the first reason counts. */
  synchronized void end(String reason) {
    if (isStopped) return;
    isStopped = true;
    if (claim != null) client.owners.end(claim);
    if (isListening) client.listener.remove(this);
    isListening = false;
    signal(reason);
    if (renewal != null) renewal.complete(null);
  }

  /** {@code isConfirmed} is true if the cluster has nothing left of this lock. */
  synchronized void finish(boolean isConfirmed) {
    if (isConfirmed && claim != null) client.owners.confirm(claim);
    if (timer != null) timer.cancel(false);
    client.holds.remove(this);
    finished.complete(null);
  }

  CompletableFuture<Void> withdraw() {
    return cleanUp(withdrawal()).handle((reply, error) -> error == null).thenAccept(this::finish);
  }

  /** Reads what happened to a key before the subscription. After an error, renewals detect it. */
  void inspect(String key) {
    String token = tokens.get(key).toString();
    boolean isCheck = isBlind();
    List<Object> command = isCheck ? List.of("LOCK.CHECK", key, token) : List.of("LOCK.INFO", key);
    var request = new Requester(client, key).send(now() + REQUEST_TIME, List.of(command));
    ended.thenRun(() -> request.complete(null));
    request.thenAccept(
        reply -> {
          if (reply == null) return;
          Object info = reply.values().get(0), since = null;
          for (Object holder : list(field(info, "holders"))) {
            if (text(field(holder, "token")).equals(token)) since = field(holder, "since-ms");
          }
          Object notice = field(info, "revoke");
          var named = list(field(notice, "tokens"));
          boolean isSpared = !named.isEmpty() && named.stream().noneMatch(t -> text(t).equals(token));
          Object revokedAgo = isSpared ? null : field(notice, "ago-ms");
          if (isCheck ? Objects.equals(info, 0L) : since == null) end(GONE);
          else if (revokedAgo instanceof Long ago && ago <= (Long) since) revoked.complete(null);
        });
  }

  CompletableFuture<Reply> renew(long limit, Object... options) {
    var commands = forEachKey("LOCK.RENEW", key -> List.of(terms.ttl, "TOKEN", tokens.get(key)));
    for (var command : commands) command.addAll(List.of(options));
    return requester.send(limit, commands);
  }

  /** Returns false if the lock was not granted or renewed. */
  boolean accept(Reply reply) {
    long shortest = Long.MAX_VALUE;
    for (Object grant : reply.values()) {
      if (grant == null) return false;
      shortest = Math.min(shortest, (Long) element(grant, 1));
    }
    deadline = reply.sent() + shortest * 99 / 100 - 2; // Allows for drift and rounding.
    return true;
  }

  long renewalTime() {
    return deadline - terms.ttl * 2 / 3;
  }

  List<List<Object>> withdrawal() {
    return forEachKey("LOCK.RELEASE", key -> List.of("WITHDRAW"));
  }

  /** Starts whatever is due, and sets the timer again. */
  private synchronized void tick() {
    if (finished.isDone()) return;
    isHeld();
    if (isBlock && !thread.isAlive()) {
      end("its thread has ended");
      release(false);
    }
    timer.cancel(false);
    if (!isStopped) {
      if (!isListening) client.listener.add(this);
      isListening = true;
      long next = renewal == null ? renewalTime() : deadline;
      if (renewal == null && now() >= next) keepAlive();
      else timer = at(Math.min(next, holdUntil), this::tick);
    } else if (now() < deadline) timer = at(deadline, this::tick);
    else finish(false);
  }

  private void keepAlive() {
    var request = renewal = renew(FOREVER);
    timer = at(Math.min(deadline, holdUntil), this::tick);
    request.whenComplete(this::onRenewed);
  }

  private synchronized void onRenewed(Reply reply, Throwable error) {
    renewal = null;
    if (error != null) end("the renewal failed: " + error);
    else if (reply != null && !accept(reply)) end(GONE);
    tick();
  }

  /** Starts the release once. */
  private void release(boolean mayBlock) {
    if (isReleasing.getAndSet(true)) return;
    var commands = forEachKey("LOCK.RELEASE", key -> List.of("TOKEN", tokens.get(key)));
    var reply = mayBlock ? requester.call(now() + RELEASE_TIME, commands, 0, 0) : cleanUp(commands);
    reply.whenComplete(this::onReleased);
  }

  private void onReleased(Reply reply, Throwable error) {
    if (error == null && reply.values().contains(0L)) {
      // A late attempt may have acquired the lock again, with another token.
      withdraw().thenRun(() -> isGone.complete(!reply.retried()));
      return;
    }
    finish(error == null);
    // If no node replies, the lease expires.
    if (error == null || error instanceof UnavailableException) isGone.complete(false);
    else isGone.completeExceptionally(error);
  }

  private CompletableFuture<Reply> cleanUp(List<List<Object>> commands) {
    return requester.send(now() + RELEASE_TIME, commands);
  }

  private void signal(String reason) {
    if (ended.complete(reason) && timer != null && !reason.equals(RELEASED)) {
      THREADS.execute(() -> logLoss(reason));
    }
  }

  private void logLoss(String reason) {
    if (!isLogged.getAndSet(true)) {
      Requester.log(Level.WARNING, "lost the lock " + name + ": " + reason);
    }
  }

  /** True if an inspection skips LOCK.INFO, which could list thousands of holders. */
  private boolean isBlind() {
    return !terms.mode.isEmpty() && !wantsRevocation;
  }

  private List<List<Object>> forEachKey(String command, Function<String, List<Object>> rest) {
    var commands = new ArrayList<List<Object>>();
    for (String key : keys) {
      var words = new ArrayList<Object>(List.of(command, key, requester.owner));
      words.addAll(rest.apply(key));
      commands.add(words);
    }
    return commands;
  }
}
