import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** The Java subjects of the corpus: `Worker NAME PORT`. See ../README.md for the protocol. */
public final class Worker {
  /** ShedLock's `lockAtLeastFor`. The recorder waits for that long after each release. */
  private static final Duration AT_LEAST = Duration.ofSeconds(5);

  /** `renew` is null if the application cannot renew. */
  private record Hold(Callable<?> renew, Callable<?> release) {}

  private interface Subject {
    /** Returns null if the attempt is refused. */
    Hold acquire(String name, long leaseMs) throws Exception;

    /** Starts to wait for the lock, and returns at once. */
    default void enqueue(String name, long leaseMs) {
      throw new UnsupportedOperationException("wait");
    }
  }

  public static void main(String[] args) throws Exception {
    Subject subject = open(args[0], new Servers("one address", List.of(Integer.valueOf(args[1]))));
    BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
    Hold held = null;
    System.out.println("=ready");
    for (String line; (line = input.readLine()) != null; ) {
      String[] words = line.split(" ");
      Object result = true;
      switch (words[0]) {
        case "acquire" -> {
          Hold hold = subject.acquire(words[1], Long.parseLong(words[2]));
          result = hold != null;
          if (hold != null) held = hold;
        }
        case "wait" -> subject.enqueue(words[1], Long.parseLong(words[2]));
        case "renew" -> result = held.renew == null ? "none" : held.renew.call();
        default -> {
          if (held != null) held.release.call();
          held = null;
        }
      }
      System.out.println("=" + result);
    }
  }

  private static Subject open(String name, Servers servers) {
    if (name.startsWith("redisson-")) return redisson(name.replaceAll("^redisson-(\\d+-)*", ""), servers);
    return switch (name) {
      case "shedlock-lock" -> shedLock(servers, false, Duration.ZERO);
      case "shedlock-lock-with-safeupdate" -> shedLock(servers, true, Duration.ZERO);
      case "shedlock-lock-with-lockatleastfor" -> shedLock(servers, false, AT_LEAST);
      case "shedlock-lock-with-both-options" -> shedLock(servers, true, AT_LEAST);
      case "spring-integration-spin-lock" -> of(new SpringService(servers), "registry that asks again");
      case "spring-integration-pub-sub-lock" -> of(new SpringService(servers), "registry that subscribes");
      case "jedis-lock" -> of(TokenService.jedis(servers), "key with a token");
      case "lettuce-lock" -> of(TokenService.lettuce(servers), "key with a token");
      default -> throw new IllegalArgumentException(name);
    };
  }

  /** Uses a lock of the client library tests. */
  private static Subject of(LockUse.Service service, String kind) {
    return (name, leaseMs) -> {
      LockUse.Owner owner = service.kinds().get(kind).owner(name);
      return owner.acquire(0, leaseMs) ? new Hold(() -> owner.extend(leaseMs), owner::release) : null;
    };
  }

  private static Subject shedLock(Servers servers, boolean isSafe, Duration least) {
    var provider = new RedisLockProvider.Builder(SpringService.connect(servers)).safeUpdate(isSafe).build();
    return (name, leaseMs) -> {
      Duration lease = Duration.ofMillis(leaseMs);
      Duration atLeast = lease.compareTo(least) < 0 ? Duration.ZERO : least;
      SimpleLock[] lock = {provider.lock(new LockConfiguration(Instant.now(), name, lease, atLeast)).orElse(null)};
      if (lock[0] == null) return null;
      return new Hold(
          () -> (lock[0] = lock[0].extend(lease, atLeast).orElse(null)) != null,
          () -> run(lock[0]::unlock));
    };
  }

  private static Subject redisson(String kind, Servers servers) {
    Config config = new Config().setLockWatchdogTimeout(6_000);
    // The default of 24 idle connections would only add handshakes.
    config.useSingleServer().setAddress(servers.urls()[0]).setTimeout(Servers.TIMEOUT_MS).setConnectionMinimumIdleSize(2);
    RedissonClient client = Redisson.create(config);
    return switch (kind) {
      case "lock" -> locks(client::getLock);
      case "fair-lock" -> locks(client::getFairLock);
      case "fenced-lock" -> locks(client::getFencedLock);
      case "spin-lock" -> locks(client::getSpinLock);
      case "read-lock" -> locks(name -> client.getReadWriteLock(name).readLock());
      case "write-lock" -> locks(name -> client.getReadWriteLock(name).writeLock());
      case "multi-lock" -> locks(name -> client.getMultiLock(client.getLock(name), client.getLock(name + "00")));
      case "semaphore" -> (name, leaseMs) -> {
        var semaphore = client.getSemaphore(name);
        semaphore.trySetPermits(1);
        return semaphore.tryAcquire() ? new Hold(null, () -> run(semaphore::release)) : null;
      };
      case "expirable-semaphore" -> (name, leaseMs) -> {
        var semaphore = client.getPermitExpirableSemaphore(name);
        semaphore.trySetPermits(1);
        String id = semaphore.tryAcquire(0, leaseMs, MILLISECONDS);
        if (id == null) return null;
        return new Hold(() -> semaphore.updateLeaseTime(id, leaseMs, MILLISECONDS), () -> semaphore.tryRelease(id));
      };
      case "map-cache" -> (name, leaseMs) -> {
        var map = client.<String, String>getMapCache("prices");
        if (map.putIfAbsent(name, secret(), leaseMs, MILLISECONDS) != null) return null;
        return new Hold(() -> map.get(name) != null, () -> map.remove(name));
      };
      case "rate-limiter" -> (name, leaseMs) -> {
        var limiter = client.getRateLimiter(name);
        limiter.trySetRate(RateType.OVERALL, 1, Duration.ofMillis(leaseMs));
        return limiter.tryAcquire() ? new Hold(null, () -> null) : null;
      };
      case "queue" -> (name, leaseMs) -> {
        var queue = client.<String>getBlockingQueue(name);
        queue.add(secret());
        return new Hold(null, queue::take);
      };
      default -> throw new IllegalArgumentException(kind);
    };
  }

  private static Subject locks(Function<String, RLock> named) {
    return new Subject() {
      @Override
      public Hold acquire(String name, long leaseMs) throws InterruptedException {
        // The watchdog renews several locks with one script.
        var names = leaseMs == LockUse.RENEWED ? List.of(name, name + "0") : List.of(name);
        List<RLock> locks = names.stream().map(named).toList();
        for (RLock lock : locks) if (!lock.tryLock(0, leaseMs, MILLISECONDS)) return null;
        return new Hold(null, () -> run(() -> locks.forEach(Worker::unlock)));
      }

      @Override
      public void enqueue(String name, long leaseMs) {
        named.apply(name).lockAsync(leaseMs, MILLISECONDS);
      }
    };
  }

  private static void unlock(RLock lock) {
    try {
      lock.unlock();
    } catch (RuntimeException thrown) {
      // The lease has ended. A multi lock wraps the exception.
      Throwable cause = thrown.getCause() == null ? thrown : thrown.getCause();
      if (!(cause instanceof IllegalMonitorStateException)) throw thrown;
    }
  }

  private static String secret() {
    return "s3cret-" + UUID.randomUUID().toString().substring(0, 8);
  }

  private static Object run(Runnable action) {
    action.run();
    return true;
  }
}
