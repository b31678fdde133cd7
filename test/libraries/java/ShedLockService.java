import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;

/** ShedLock never waits for a lock. Its users try again at the next run of their task. */
final class ShedLockService implements LockUse.Service {
  /** Configured to delete and extend a lock only for its owner, which is not the default. */
  private final RedisLockProvider provider;

  ShedLockService(Servers servers) {
    provider =
        new RedisLockProvider.Builder(SpringService.connect(servers)).safeUpdate(true).build();
  }

  @Override
  public Map<String, LockUse.Locks> kinds() {
    return Map.of("task lock", TaskOwner::new);
  }

  private final class TaskOwner implements LockUse.Owner {
    private final String name;
    private SimpleLock lock;

    TaskOwner(String name) {
      this.name = name;
    }

    @Override
    public boolean acquire(long waitMs, long leaseMs) throws InterruptedException {
      if (leaseMs == LockUse.RENEWED) throw new UnsupportedOperationException("renewal");
      Duration lease = Duration.ofMillis(leaseMs);
      return LockUse.askUntil(
          waitMs,
          () -> {
            LockConfiguration task =
                new LockConfiguration(Instant.now(), name, lease, Duration.ZERO);
            Optional<SimpleLock> granted = provider.lock(task);
            granted.ifPresent(each -> lock = each);
            return granted.isPresent();
          });
    }

    @Override
    public boolean release() {
      if (lock == null) return false;
      try {
        lock.unlock();
        return true;
      } catch (IllegalStateException released) {
        return false;
      }
    }

    @Override
    public boolean noticesLoss() {
      return false;
    }

    @Override
    public boolean extend(long leaseMs) {
      try {
        Optional<SimpleLock> extended = lock.extend(Duration.ofMillis(leaseMs), Duration.ZERO);
        extended.ifPresent(each -> lock = each);
        return extended.isPresent();
      } catch (IllegalStateException released) {
        return false;
      }
    }
  }
}
