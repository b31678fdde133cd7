import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import java.util.function.Function;
import org.redisson.Redisson;
import org.redisson.RedissonRedLock;
import org.redisson.api.RCountDownLatch;
import org.redisson.api.RFencedLock;
import org.redisson.api.RLock;
import org.redisson.api.RPermitExpirableSemaphore;
import org.redisson.api.RSemaphore;
import org.redisson.api.RedissonClient;
import org.redisson.config.BaseConfig;
import org.redisson.config.Config;

/** Redisson with default settings, except for the address and longer timeouts for a busy machine. */
final class RedissonService implements LockUse.Service {
  /** A single client, or one per server in Redlock mode. */
  private final List<RedissonClient> clients;

  final RedissonClient client;

  RedissonService(Servers servers) {
    clients = configs(servers).stream().map(Redisson::create).toList();
    client = clients.get(0);
  }

  private static List<Config> configs(Servers servers) {
    String[] urls = servers.urls();
    if (servers.mode().equals("Redlock")) {
      return Arrays.stream(urls).map(RedissonService::redlockServer).toList();
    }
    Config config = new Config();
    switch (servers.mode()) {
      case "one address" -> patient(config.useSingleServer()).setAddress(urls[0]);
      case "cluster" -> patient(config.useClusterServers()).addNodeAddress(urls);
      case "Sentinel" ->
          patient(config.useSentinelServers())
              .setMasterName(Servers.MASTER)
              .addSentinelAddress(urls);
      default -> throw new IllegalArgumentException(servers.mode());
    }
    return List.of(config);
  }

  /** Connects lazily, so that the service starts even if this server is down. */
  private static Config redlockServer(String url) {
    Config config = new Config().setLazyInitialization(true);
    patient(config.useSingleServer()).setAddress(url);
    return config;
  }

  private static <T extends BaseConfig<T>> T patient(T config) {
    return config
        .setTimeout(Servers.TIMEOUT_MS)
        .setConnectTimeout(Servers.TIMEOUT_MS)
        .setSubscriptionTimeout(Servers.TIMEOUT_MS);
  }

  @Override
  public Map<String, LockUse.Locks> kinds() {
    if (clients.size() > 1) return Map.of("RedissonRedLock", lock(this::redLock));
    return allowed(Map.of(
        "RLock", lock(client::getLock),
        "fair lock", lock(client::getFairLock),
        "write lock", lock(name -> client.getReadWriteLock(name).writeLock()),
        "multi lock", lock(this::multiLock),
        "fenced lock", lock(client::getFencedLock),
        "spin lock", lock(client::getSpinLock),
        "permit-expirable semaphore", name -> new Permit(client.getPermitExpirableSemaphore(name))));
  }

  /** A tenant's LEASE limit rejects the kinds that keep a counter without an expiry. */
  private static <T> Map<String, T> allowed(Map<String, T> byName) {
    Map<String, T> allowed = new HashMap<>(byName);
    if (LockUse.LEASE_LIMIT != null) {
      allowed.keySet().removeIf(name -> name.matches(".*(fenced|semaphore|latch).*"));
    }
    return allowed;
  }

  private RLock multiLock(String name) {
    return client.getMultiLock(client.getLock(name + ", a"), client.getLock(name + ", b"));
  }

  private RLock redLock(String name) {
    return new RedissonRedLock(
        clients.stream().map(each -> each.getLock(name)).toArray(RLock[]::new));
  }

  private static LockUse.Locks lock(Function<String, RLock> named) {
    return name -> new LockOwner(named.apply(name));
  }

  private record LockOwner(RLock lock) implements LockUse.Owner {
    @Override
    public boolean noticesLoss() {
      return !(lock instanceof RedissonRedLock);
    }

    @Override
    public boolean acquire(long waitMs, long leaseMs) throws InterruptedException {
      return lock.tryLock(waitMs, leaseMs, MILLISECONDS);
    }

    @Override
    public boolean release() {
      try {
        lock.unlock();
        return true;
      } catch (IllegalMonitorStateException notHeld) {
        return false;
      }
    }
  }

  /** A semaphore with one permit is a lock that any thread may release. */
  private static final class Permit implements LockUse.Owner {
    private final RPermitExpirableSemaphore semaphore;
    private String id = "none";

    Permit(RPermitExpirableSemaphore semaphore) {
      this.semaphore = semaphore;
      semaphore.trySetPermits(1);
    }

    @Override
    public boolean acquire(long waitMs, long leaseMs) throws InterruptedException {
      if (leaseMs == LockUse.RENEWED) throw new UnsupportedOperationException("renewal");
      String granted = semaphore.tryAcquire(waitMs, leaseMs, MILLISECONDS);
      if (granted != null) id = granted;
      return granted != null;
    }

    @Override
    public boolean release() {
      return semaphore.tryRelease(id);
    }

    @Override
    public boolean extend(long leaseMs) {
      return semaphore.updateLeaseTime(id, leaseMs, MILLISECONDS);
    }
  }

  @Override
  public Map<String, Callable<Void>> ownSteps(LockUse.Service service) {
    if (clients.size() > 1) return Map.of();
    RedissonClient other = ((RedissonService) service).client;
    return allowed(Map.of(
        "read lock: readers share it, a writer waits for them", () -> share(other),
        "fenced lock: its tokens rise", () -> fence(other),
        "semaphore: gives as many permits as it has", () -> permit(other),
        "count-down latch: opens at zero", () -> countDown(other)));
  }

  private Void share(RedissonClient other) throws Exception {
    RLock reader = client.getReadWriteLock("shared").readLock();
    RLock otherReader = other.getReadWriteLock("shared").readLock();
    RLock writer = other.getReadWriteLock("shared").writeLock();
    LockUse.check(reader.tryLock() && otherReader.tryLock(), "readers share the lock");
    otherReader.unlock();
    LockUse.check(!writer.tryLock(), "a writer is refused while another reads");
    Future<Boolean> written =
        LockUse.inBackground(() -> writer.tryLock(LockUse.WAIT_MS, LockUse.LEASE_MS, MILLISECONDS));
    Thread.sleep(500);
    reader.unlock();
    LockUse.check(written.get(), "the writer comes after the last reader");
    LockUse.check(!reader.tryLock(), "a reader is refused while another writes");
    return null;
  }

  private Void fence(RedissonClient other) {
    long last = 0;
    for (RedissonClient each : List.of(client, other, client)) {
      RFencedLock lock = each.getFencedLock("fenced");
      long token = lock.lockAndGetToken();
      LockUse.check(token > last, "a later owner has a higher token");
      lock.unlock();
      last = token;
    }
    return null;
  }

  private Void permit(RedissonClient other) throws Exception {
    RSemaphore semaphore = client.getSemaphore("permits");
    RSemaphore same = other.getSemaphore("permits");
    LockUse.check(semaphore.trySetPermits(2) && !same.trySetPermits(5), "permits are set once");
    LockUse.check(semaphore.tryAcquire() && same.tryAcquire(), "there are two permits");
    LockUse.check(!same.tryAcquire(), "there is no third");
    Future<Boolean> third = LockUse.inBackground(() -> same.tryAcquire(Duration.ofMinutes(1)));
    Thread.sleep(500);
    semaphore.release();
    LockUse.check(third.get(), "a permit that is released goes to the one who waits");
    LockUse.check(semaphore.availablePermits() == 0, "none is left");
    return null;
  }

  private Void countDown(RedissonClient other) throws Exception {
    RCountDownLatch latch = client.getCountDownLatch("latch");
    LockUse.check(latch.trySetCount(2), "the count is set");
    Future<Boolean> opened = LockUse.inBackground(() -> latch.await(60_000, MILLISECONDS));
    other.getCountDownLatch("latch").countDown();
    Thread.sleep(500);
    LockUse.check(!opened.isDone(), "one is missing");
    other.getCountDownLatch("latch").countDown();
    LockUse.check(opened.get() && latch.getCount() == 0, "the latch opens");
    return null;
  }
}
