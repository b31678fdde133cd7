import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Runs the Java recipe that its argument names. See test/languages/driver.ts for the protocol. */
public class Driver {
  private static final Duration LEASE = Duration.ofSeconds(10);

  interface Library {
    void hold(String key, String kind, Runnable granted, CountDownLatch release) throws Exception;
  }

  static Library redisson(RedissonClient client) {
    return (key, kind, granted, release) -> {
      Callable<Void> work = () -> {
        granted.run();
        release.await();
        return null;
      };
      switch (kind) {
        case "mutex" -> RedissonLocks.withLock(client.getLock(key), work);
        case "fair" -> RedissonLocks.withLock(client.getFairLock(key), work);
        case "read" -> RedissonLocks.withLock(client.getReadWriteLock(key).readLock(), work);
        case "write" -> RedissonLocks.withLock(client.getReadWriteLock(key).writeLock(), work);
        case "reentrant" -> RedissonLocks.withLock(client.getLock(key), () -> {
          RedissonLocks.withLock(client.getLock(key), () -> null);
          return work.call();
        });
        case "semaphore" -> {
          var semaphore = client.getSemaphore(key);
          semaphore.trySetPermits(2);
          while (!semaphore.tryAcquire()) Thread.sleep(20);
          work.call();
          semaphore.release();
        }
        case "counter" -> {
          granted.run();
          for (long expected = 1; release.getCount() > 0; expected++) {
            // Redisson resends scripts, which its locks use, but not INCR.
            long value = client.getScript().eval(
                RScript.Mode.READ_WRITE, "return redis.call('INCR', KEYS[1])", RScript.ReturnType.LONG, List.of(key));
            if (value != expected) throw new Exception("a request ran twice");
          }
        }
        default -> throw new IllegalArgumentException(kind);
      }
    };
  }

  static Library spring(Function<String, Lock> locks) {
    return (key, kind, granted, release) -> {
      Lock lock = locks.apply(key);
      lock.lock();
      if (kind.equals("reentrant")) {
        locks.apply(key).lock();
        locks.apply(key).unlock();
      }
      granted.run();
      release.await();
      lock.unlock();
    };
  }

  static Library shedLock(LockProvider provider) {
    return (key, kind, granted, release) -> {
      var task = new LockConfiguration(Instant.now(), key, LEASE, Duration.ZERO);
      var lock = provider.lock(task).orElseThrow(() -> new Exception("lock taken"));
      granted.run();
      while (!release.await(3, TimeUnit.SECONDS)) lock = lock.extend(LEASE, Duration.ZERO).orElseThrow();
      lock.unlock();
    };
  }

  static Library open(String name) throws Exception {
    if (name.equals("Redisson")) return redisson(RedissonLocks.connect());
    if (name.equals("ShedLock")) return shedLock(SpringLocks.shedLock(SpringLocks.connect()));
    var scheduler = new ThreadPoolTaskScheduler();
    scheduler.initialize();
    return spring(SpringLocks.registry(SpringLocks.connect(), scheduler)::obtain);
  }

  static void run(Library library, String job, String[] lock, CountDownLatch release) {
    try {
      library.hold(lock[0], lock[1], () -> System.out.println(job + " granted"), release);
      System.out.println(job + " ended released");
    } catch (Exception error) {
      System.out.println(job + " ended " + error);
    }
  }

  public static void main(String[] args) throws Exception {
    Library library = open(args[0]);
    var releases = new HashMap<String, CountDownLatch>();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split(" ");
      var release = releases.computeIfAbsent(words[1], job -> new CountDownLatch(1));
      if (words[0].equals("release")) release.countDown();
      if (words[0].equals("acquire")) new Thread(() -> run(library, words[1], words[3].split("/"), release)).start();
    }
    System.exit(0);
  }
}
