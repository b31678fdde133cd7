import java.time.Duration;
import java.util.ConcurrentModificationException;
import java.util.Map;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.integration.redis.util.RedisLockRegistry.RedisLockType;
import org.springframework.integration.support.locks.DistributedLock;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** The lock registry of Spring Integration, in both of its waiting modes. */
final class SpringService implements LockUse.Service {
  private static final Duration RENEWED_LEASE = Duration.ofSeconds(30);

  private final LettuceConnectionFactory connections;
  private final ThreadPoolTaskScheduler scheduler = new ThreadPoolTaskScheduler();
  private final Map<String, LockUse.Locks> kinds;

  SpringService(Servers servers) {
    connections = connect(servers);
    scheduler.initialize();
    kinds =
        Map.of(
            "registry that asks again", locks(RedisLockType.SPIN_LOCK),
            "registry that subscribes", locks(RedisLockType.PUB_SUB_LOCK));
  }

  static LettuceConnectionFactory connect(Servers servers) {
    LettuceConnectionFactory connections =
        new LettuceConnectionFactory(
            LettuceConnectionFactory.createRedisConfiguration(servers.urls()[0]));
    connections.afterPropertiesSet();
    connections.start();
    return connections;
  }

  @Override
  public Map<String, LockUse.Locks> kinds() {
    return kinds;
  }

  /** A registry renews all of its locks or none. */
  private LockUse.Locks locks(RedisLockType type) {
    RedisLockRegistry leased = registry(type);
    RedisLockRegistry renewed = registry(type);
    renewed.setRenewalTaskScheduler(scheduler);
    return name -> new RegistryOwner(leased, renewed, name);
  }

  private RedisLockRegistry registry(RedisLockType type) {
    RedisLockRegistry registry = new RedisLockRegistry(connections, type.name());
    registry.setRedisLockType(type);
    return registry;
  }

  private static final class RegistryOwner implements LockUse.Owner {
    private final RedisLockRegistry leased;
    private final RedisLockRegistry renewed;
    private final String name;
    private DistributedLock lock;

    RegistryOwner(RedisLockRegistry leased, RedisLockRegistry renewed, String name) {
      this.leased = leased;
      this.renewed = renewed;
      this.name = name;
    }

    @Override
    public boolean acquire(long waitMs, long leaseMs) throws InterruptedException {
      boolean renews = leaseMs == LockUse.RENEWED;
      lock = (renews ? renewed : leased).obtain(name);
      Duration lease = renews ? RENEWED_LEASE : Duration.ofMillis(leaseMs);
      return lock.tryLock(Duration.ofMillis(waitMs), lease);
    }

    @Override
    public boolean release() {
      try {
        lock.unlock();
        return true;
      } catch (IllegalStateException | ConcurrentModificationException notHeld) {
        return false;
      }
    }

    @Override
    public boolean extend(long leaseMs) {
      try {
        leased.renewLock(name, Duration.ofMillis(leaseMs));
        return true;
      } catch (IllegalStateException notHeld) {
        return false;
      }
    }
  }
}
