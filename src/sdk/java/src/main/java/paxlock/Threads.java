package paxlock;

import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Runs blocking calls in the background. */
final class Threads {
  static final ExecutorService THREADS =
      Executors.newCachedThreadPool(
          task -> {
            var thread = new Thread(task, "paxlock");
            thread.setDaemon(true);
            return thread;
          });

  private static final long ORIGIN = System.nanoTime();

  private Threads() {}

  /** Returns the monotonic time in milliseconds. */
  static long now() {
    return (System.nanoTime() - ORIGIN) / 1_000_000;
  }

  static boolean isDoneWithin(Future<?> future, long time) throws InterruptedException {
    try {
      future.get(time, TimeUnit.MILLISECONDS);
      return true;
    } catch (ExecutionException | TimeoutException error) {
      return future.isDone();
    }
  }

  /** Runs {@code task} where no interrupt reaches it. The caller keeps its interrupt status. */
  static <T> T uninterruptibly(Callable<T> task) {
    var result = new CompletableFuture<T>();
    THREADS.execute(
        () -> {
          try {
            result.complete(task.call());
          } catch (Throwable error) {
            result.completeExceptionally(error);
          }
        });
    try {
      return result.join();
    } catch (CompletionException error) {
      throw error.getCause() instanceof RuntimeException cause ? cause : error;
    }
  }
}
