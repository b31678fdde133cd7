import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/**
 * Holds each kind of Redisson's locks while the test imports them and points REDIS_URL at Paxlock. It then prints, for
 * each kind, whether a rival gets the lock before each release, and after the last.
 */
public class Import {
  record Held(String kind, BooleanSupplier rival, List<Runnable> releases) {}

  static final long LEASE_S = 600;
  static final List<Held> HELD = new ArrayList<>();
  static RedissonClient holder, second, rival;

  public static void main(String[] args) throws Exception {
    holder = connect();
    second = connect();
    rival = connect();
    print("ready");
    await("hold");

    exclusive("lock", client -> client.getLock("order:1"));
    exclusive("fair", client -> client.getFairLock("seat:1"));
    exclusive("spin", client -> client.getSpinLock("spin:1"));
    exclusive("tagged", client -> client.getLock("cart:{7}:items"));
    exclusive("multi", client -> client.getMultiLock(client.getLock("from:1"), client.getLock("to:1")));
    for (String name : List.of("doc:1", "page:{2}")) {
      List<RLock> readers = List.of(holder.getReadWriteLock(name).readLock(), second.getReadWriteLock(name).readLock());
      for (RLock reader : readers) reader.lock(LEASE_S, TimeUnit.SECONDS);
      RLock writer = rival.getReadWriteLock(name).writeLock();
      HELD.add(new Held("read " + name, () -> gets(writer), List.of(readers.get(0)::unlock, readers.get(1)::unlock)));
    }
    RLock writer = holder.getReadWriteLock("price:1").writeLock();
    writer.lock(LEASE_S, TimeUnit.SECONDS);
    HELD.add(new Held("write", () -> gets(rival.getReadWriteLock("price:1").readLock()), List.of(writer::unlock)));

    // The second lock is free during the import, so only its token is stored.
    var fenced = holder.getFencedLock("ledger:1");
    var idle = holder.getFencedLock("journal:1");
    for (int round = 0; round < 4; round++) {
      gets(fenced);
      gets(idle);
    }
    long token = fenced.lockAndGetToken(LEASE_S, TimeUnit.SECONDS);
    long idleToken = idle.getToken();
    HELD.add(new Held("fenced", () -> gets(rival.getFencedLock("ledger:1")), List.of(fenced::unlock)));

    var semaphore = holder.getSemaphore("exports");
    semaphore.trySetPermits(1);
    semaphore.acquire();
    HELD.add(new Held("semaphore", () -> rival.getSemaphore("exports").tryAcquire(), List.of(semaphore::release)));
    var permits = holder.getPermitExpirableSemaphore("uploads");
    permits.trySetPermits(1);
    String permit = permits.acquire(LEASE_S, TimeUnit.SECONDS);
    var rivalPermits = rival.getPermitExpirableSemaphore("uploads");
    HELD.add(new Held("permits", () -> rivalPermits.tryAcquire() != null, List.of(() -> permits.release(permit))));
    var latch = holder.getCountDownLatch("batch:1");
    latch.trySetCount(1);
    HELD.add(new Held("latch", () -> rival.getCountDownLatch("batch:1").getCount() == 0, List.of(latch::countDown)));

    holder.getMapCache("sessions").put("a", "b", LEASE_S, TimeUnit.SECONDS);
    holder.getBucket("greeting").set("hello");
    print("held");
    await("switched");

    for (Held held : HELD) {
      String results = "";
      for (Runnable release : held.releases()) {
        results += " " + held.rival().getAsBoolean();
        release.run();
      }
      print(held.kind() + results + " " + held.rival().getAsBoolean());
    }
    print("token " + token + " " + rival.getFencedLock("ledger:1").getToken());
    print("idle token " + idleToken + " " + rival.getFencedLock("journal:1").lockAndGetToken());
    System.exit(0);
  }

  static RedissonClient connect() {
    Config config = new Config();
    var server = config.useSingleServer().setAddress(System.getenv("REDIS_URL")).setTimeout(30_000);
    server.setUsername("locks").setPassword(System.getenv("REDIS_PASSWORD"));
    server.setConnectionMinimumIdleSize(1).setConnectionPoolSize(1).setRetryAttempts(20);
    return Redisson.create(config);
  }

  /** The holder enters twice, so the lock must stay taken after the first release. */
  static void exclusive(String kind, Function<RedissonClient, RLock> lockOf) {
    RLock lock = lockOf.apply(holder);
    lock.lock(LEASE_S, TimeUnit.SECONDS);
    lock.lock(LEASE_S, TimeUnit.SECONDS);
    HELD.add(new Held(kind, () -> gets(lockOf.apply(rival)), List.of(lock::unlock, lock::unlock)));
  }

  static boolean gets(RLock lock) {
    if (!lock.tryLock()) return false;
    lock.unlock();
    return true;
  }

  static void await(String file) throws InterruptedException {
    while (!Files.exists(Path.of(file))) Thread.sleep(50);
  }

  static void print(String line) {
    System.out.println("> " + line);
  }
}
