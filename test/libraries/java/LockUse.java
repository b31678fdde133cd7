import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;

/** Scenarios shared by all libraries: a walk through every lock operation, and a contention test. */
final class LockUse {
  /** A special lease value: the library renews the lock until its owner releases it. */
  static final long RENEWED = -1;

  /** The LEASE limit of the tenant that runs the steps, or null. */
  static final String LEASE_LIMIT = System.getenv("LEASE_LIMIT");

  /** Longer than any step, so that only a release or a short lease admits the next owner. */
  static final long LEASE_MS = LEASE_LIMIT == null ? 120_000 : Long.parseLong(LEASE_LIMIT);

  static final long WAIT_MS = LEASE_MS / 2;
  private static final long SHORT_LEASE_MS = 2_000;

  /** Longer than the lease of a lock that is not renewed, which is 30 s by default in Redisson. */
  private static final long BEYOND_RENEWAL_MS = 35_000;

  private static final long CONTENTION_MS = 20_000;

  /** Clients retry after these: the connection was lost, or the server says that another attempt may help. */
  private static final Pattern PASSING =
      Pattern.compile(
          "connect|timeout|timed out|closed|reset by peer|broken pipe"
              + "|CLUSTERDOWN|TRYAGAIN|LOADING|READONLY|MASTERDOWN|UNKNOWN the",
          Pattern.CASE_INSENSITIVE);

  private LockUse() {}

  /** A lock owner. All calls from acquire to release come from one thread. */
  interface Owner {
    /** Returns false if another owner still holds the lock after `waitMs`. */
    boolean acquire(long waitMs, long leaseMs) throws Exception;

    /** Returns false if the library says that the lock was not held any more. */
    boolean release() throws Exception;

    /** Returns false if the library reports no error when it releases a lost lock. */
    default boolean noticesLoss() {
      return true;
    }

    /** Returns false if the lock was not held any more. */
    default boolean extend(long leaseMs) throws Exception {
      throw new UnsupportedOperationException("extend");
    }
  }

  /** A user of a library, with connections of its own. */
  interface Service {
    /** The locks that the library has, by kind; each function takes the name of a lock. */
    Map<String, Locks> kinds();

    /** Steps that only this library has. */
    default Map<String, Callable<Void>> ownSteps(Service other) {
      return Map.of();
    }
  }

  interface Locks {
    Owner owner(String name) throws Exception;
  }

  private interface Step {
    void run(Owner one, Owner other) throws Exception;
  }

  /** Tests every kind of lock, skipping unsupported operations. Returns the number of steps that passed. */
  static int walk(Service here, Service there, Callable<Void> cutConnections) throws Exception {
    Map<String, Step> steps = new LinkedHashMap<>();
    steps.put("is refused, waits, and gets the lock when it is released", LockUse::takeTurns);
    steps.put("keeps a lock that is renewed", LockUse::renew);
    steps.put("extends the lease", LockUse::extend);
    steps.put("loses the lock when its lease ends", LockUse::expire);

    Map<String, Callable<Void>> all = new LinkedHashMap<>(here.ownSteps(there));
    for (String kind : here.kinds().keySet()) {
      steps.forEach(
          (title, step) -> {
            String name = kind + ": " + title;
            all.put(
                name,
                () -> {
                  step.run(owner(here, kind, name), owner(there, kind, name));
                  return null;
                });
          });
    }
    int passed = runAtOnce(all);
    return passed + reconnect(here, there, cutConnections);
  }

  private static Owner owner(Service service, String kind, String name) throws Exception {
    return service.kinds().get(kind).owner(name);
  }

  private static int runAtOnce(Map<String, Callable<Void>> steps) throws Exception {
    ExecutorService threads = Executors.newCachedThreadPool();
    Map<String, Future<Void>> results = new LinkedHashMap<>();
    steps.forEach((name, step) -> results.put(name, threads.submit(step)));
    int passed = 0;
    int failed = 0;
    for (Map.Entry<String, Future<Void>> result : results.entrySet()) {
      try {
        result.getValue().get();
        passed += 1;
        System.out.println("passed: " + result.getKey());
      } catch (Exception error) {
        if (error.getCause() instanceof UnsupportedOperationException) continue;
        failed += 1;
        System.out.println("failed: " + result.getKey());
        error.getCause().printStackTrace(System.out);
      }
    }
    threads.shutdown();
    check(failed == 0, failed + " steps failed");
    return passed;
  }

  private static void takeTurns(Owner one, Owner other) throws Exception {
    check(one.acquire(0, LEASE_MS), "a free lock is granted");
    check(!other.acquire(0, LEASE_MS), "a held lock is refused");
    Future<Boolean> turn =
        inBackground(() -> other.acquire(WAIT_MS, LEASE_MS) && other.release());
    Thread.sleep(1_000);
    check(!turn.isDone(), "the next owner waits");
    check(one.release(), "the owner releases the lock");
    check(turn.get(), "the next owner gets it and releases it");
    check(other.acquire(0, LEASE_MS), "the lock is free");
    check(!one.release() || !one.noticesLoss(), "the first owner releases it in vain");
    check(!one.acquire(0, LEASE_MS), "a second release takes it from nobody");
    check(other.release(), "its owner still has it");
  }

  private static void renew(Owner one, Owner other) throws Exception {
    check(one.acquire(0, RENEWED), "a free lock is granted");
    Thread.sleep(BEYOND_RENEWAL_MS);
    check(!other.acquire(0, LEASE_MS), "the lock is renewed");
    check(one.release(), "the owner still has it");
    check(other.acquire(0, LEASE_MS) && other.release(), "it is free then");
  }

  private static void extend(Owner one, Owner other) throws Exception {
    check(one.acquire(0, 10_000), "a free lock is granted");
    check(one.extend(LEASE_MS), "the owner extends its lease");
    Thread.sleep(11_000);
    check(!other.acquire(0, LEASE_MS), "the new lease holds");
    check(one.release(), "the owner still has it");
    check(!one.extend(LEASE_MS), "a free lock is not extended");
  }

  private static void expire(Owner one, Owner other) throws Exception {
    long startNs = System.nanoTime();
    check(one.acquire(0, SHORT_LEASE_MS), "a free lock is granted");
    check(other.acquire(WAIT_MS, LEASE_MS), "the next owner gets it when the lease ends");
    check(System.nanoTime() - startNs >= SHORT_LEASE_MS * 1_000_000, "not before its time");
    check(!one.release() || !one.noticesLoss(), "the first owner has lost it");
    check(!one.acquire(0, LEASE_MS), "a late release takes it from nobody");
    check(other.release(), "the next owner releases it");
  }

  /** All connections are lost while every kind of lock is held. */
  private static int reconnect(Service here, Service there, Callable<Void> cutConnections)
      throws Exception {
    Map<String, Owner> holders = new LinkedHashMap<>();
    for (String kind : here.kinds().keySet()) {
      Owner holder = owner(here, kind, kind);
      check(holder.acquire(0, LEASE_MS), kind + ": a free lock is granted");
      holders.put(kind, holder);
    }
    cutConnections.call();
    for (Map.Entry<String, Owner> each : holders.entrySet()) {
      Owner other = owner(there, each.getKey(), each.getKey());
      check(!patiently(() -> other.acquire(0, LEASE_MS)), each.getKey() + " stays with its owner");
      check(patiently(each.getValue()::release), each.getKey() + " is released after a reconnect");
      check(other.acquire(0, LEASE_MS) && other.release(), each.getKey() + " is free then");
      System.out.println("passed: " + each.getKey() + ": outlives its connections");
    }
    return holders.size();
  }

  /** Owners contend for a lock, and each holder creates a file that must not exist yet. Returns the number of grants. */
  static int contend(List<Owner> owners, Path folder) throws Exception {
    Path file = folder.resolve("held");
    long endNs = System.nanoTime() + CONTENTION_MS * 1_000_000;
    ExecutorService threads = Executors.newFixedThreadPool(owners.size());
    List<Future<Integer>> results = new ArrayList<>();
    for (Owner owner : owners) {
      results.add(
          threads.submit(
              () -> {
                int turns = 0;
                while (System.nanoTime() < endNs) {
                  if (!acquirePatiently(owner)) continue;
                  Files.createFile(file);
                  Thread.sleep(ThreadLocalRandom.current().nextInt(50) == 0 ? 1_000 : 3);
                  Files.delete(file);
                  patiently(owner::release);
                  turns += 1;
                }
                return turns;
              }));
    }
    int turns = 0;
    for (Future<Integer> result : results) turns += result.get();
    threads.shutdown();
    return turns;
  }

  /** A failed attempt may still have acquired the lock, so the lock is released before the next attempt. */
  private static boolean acquirePatiently(Owner owner) throws Exception {
    try {
      return owner.acquire(2_000, 30_000);
    } catch (Exception error) {
      if (!isPassing(error)) throw error;
      patiently(owner::release);
      return false;
    }
  }

  /** Retries the action after transient errors. */
  private static <T> T patiently(Callable<T> action) throws Exception {
    long endNs = System.nanoTime() + WAIT_MS * 1_000_000;
    while (true) {
      try {
        return action.call();
      } catch (Exception error) {
        if (!isPassing(error) || System.nanoTime() > endNs) throw error;
        Thread.sleep(100);
      }
    }
  }

  private static boolean isPassing(Throwable error) {
    for (Throwable each = error; each != null; each = each.getCause()) {
      if (each instanceof IOException || PASSING.matcher(each.toString()).find()) return true;
    }
    return false;
  }

  /** Polls for a lock, for libraries that have no blocking acquire. */
  static boolean askUntil(long waitMs, BooleanSupplier acquired) throws InterruptedException {
    long endNs = System.nanoTime() + waitMs * 1_000_000;
    while (!acquired.getAsBoolean()) {
      if (System.nanoTime() >= endNs) return false;
      Thread.sleep(20);
    }
    return true;
  }

  static <T> Future<T> inBackground(Callable<T> action) {
    FutureTask<T> task = new FutureTask<>(action);
    new Thread(task).start();
    return task;
  }

  static void check(boolean holds, String rule) {
    if (!holds) throw new AssertionError("not so: " + rule);
  }
}
