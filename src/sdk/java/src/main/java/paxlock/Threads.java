package paxlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeoutException;

/** The threads that all locks share. All times are in milliseconds. */
final class Threads {
  static final long FOREVER = Long.MAX_VALUE / 4;

  /** Runs the tasks that may block. */
  static final Executor THREADS =
      new ThreadPoolExecutor(
          0, Integer.MAX_VALUE, 5, SECONDS, new SynchronousQueue<>(), Threads::daemon);

  private static final ScheduledThreadPoolExecutor TIMERS =
      new ScheduledThreadPoolExecutor(1, Threads::daemon);
  private static final long ORIGIN = System.nanoTime();
  private static final long PACE = 40;
  private static volatile long pacedUntil;

  static {
    TIMERS.setRemoveOnCancelPolicy(true);
  }

  private Threads() {}

  /** Returns the monotonic time. */
  static long now() {
    return (System.nanoTime() - ORIGIN) / 1_000_000;
  }

  /** Runs {@code task}, which must not block, at {@code time}. */
  static Future<?> at(long time, Runnable task) {
    long now = now();
    // Each new earliest timer wakes the timer thread. An even earlier one saves that per request.
    if (now >= pacedUntil) {
      pacedUntil = now + PACE;
      TIMERS.schedule(() -> {}, PACE, MILLISECONDS);
    }
    return TIMERS.schedule(task, time - now, MILLISECONDS);
  }

  /** Waits until {@code future} is done or {@code limit} has passed. */
  static void await(Future<?> future, long limit) throws InterruptedException {
    try {
      future.get(limit - now(), MILLISECONDS);
    } catch (ExecutionException | TimeoutException ignored) { // The caller reads the future.
    }
  }

  /** Like {@link #await}, but only keeps the thread's interrupt status. */
  static void awaitUninterruptibly(Future<?> future, long limit) {
    boolean isInterrupted = false;
    while (!future.isDone() && now() < limit) {
      try {
        await(future, limit);
      } catch (InterruptedException error) {
        isInterrupted = true;
      }
    }
    if (isInterrupted) Thread.currentThread().interrupt();
  }

  /** Waits for the result, and throws a failure without a wrapper. */
  static <T> T join(CompletableFuture<T> future) {
    Throwable error = future.handle((value, thrown) -> thrown).join();
    if (error instanceof RuntimeException failure) throw failure;
    return future.join();
  }

  private static Thread daemon(Runnable task) {
    var thread = new Thread(task, "paxlock");
    thread.setDaemon(true);
    return thread;
  }
}
