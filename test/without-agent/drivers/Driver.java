import io.netty.bootstrap.Bootstrap;
import io.netty.buffer.ByteBuf;
import io.netty.channel.Channel;
import io.netty.channel.ChannelHandlerContext;
import io.netty.channel.ChannelInboundHandlerAdapter;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.function.Function;
import java.util.regex.Pattern;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.redisson.Redisson;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.NettyHook;
import org.redisson.config.Config;
import org.springframework.dao.DataAccessException;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Runs the Java recipe that its argument names. See test/sdk/driver.ts for the protocol. */
public class Driver {
  private static final Duration LEASE = Duration.ofSeconds(10);
  /** With an agent, the clients have default settings, apart from the lease, and no error is expected. */
  private static final String AGENT_URL = System.getenv("LOCK_URL");

  /** The key of each job that waits for a read lock. */
  private static final Map<String, String> READERS = new ConcurrentHashMap<>();

  /** Reports a waiting reader as notified when the message of a write unlock reaches Redisson's socket. */
  static class UnlockObserver implements NettyHook {
    private static final Pattern MESSAGE = Pattern.compile("redisson_rwlock:\\{([^}]+)}\r\n\\$1\r\n1\r\n");
    private static final int MESSAGE_BYTES_MAX = 256;

    public void afterBoostrapInitialization(Bootstrap bootstrap) {}

    public void afterChannelInitialization(Channel channel) {
      channel.pipeline().addFirst(new ChannelInboundHandlerAdapter() {
        /** The unmatched end of the earlier reads, because a read can end in the middle of a message. */
        private String rest = "";

        public void channelRead(ChannelHandlerContext context, Object bytes) {
          String text = rest + ((ByteBuf) bytes).toString(StandardCharsets.ISO_8859_1);
          int matchedEnd = 0;
          for (var found = MESSAGE.matcher(text); found.find(); matchedEnd = found.end()) {
            READERS.forEach((job, key) -> {
              if (key.equals(found.group(1))) System.out.println(job + " notified");
            });
          }
          rest = text.substring(Math.max(matchedEnd, text.length() - MESSAGE_BYTES_MAX));
          context.fireChannelRead(bytes);
        }
      });
    }
  }

  interface Library {
    void hold(String key, String kind, Runnable granted, CountDownLatch release) throws Exception;
  }

  static <T> T withLock(Lock lock, Callable<T> work) throws Exception {
    lock.lock();
    try {
      return work.call();
    } finally {
      lock.unlock();
    }
  }

  static SimpleLock extend(SimpleLock lock) throws InterruptedException {
    for (int attemptsLeft = AGENT_URL == null ? 20 : 0; ; attemptsLeft--) {
      try {
        return lock.extend(LEASE, Duration.ZERO).orElseThrow();
      } catch (DataAccessException error) {
        if (attemptsLeft == 0) throw error;
        Thread.sleep(100);
      }
    }
  }

  static Library redisson(RedissonClient client) {
    return (key, kind, granted, release) -> {
      Callable<Void> work = () -> {
        granted.run();
        release.await();
        return null;
      };
      switch (kind) {
        case "mutex" -> withLock(client.getLock(key), work);
        case "fair" -> withLock(client.getFairLock(key), work);
        case "read" -> withLock(client.getReadWriteLock(key).readLock(), work);
        case "write" -> withLock(client.getReadWriteLock(key).writeLock(), work);
        case "reentrant" -> withLock(client.getLock(key), () -> {
          withLock(client.getLock(key), () -> null);
          return work.call();
        });
        case "semaphore" -> {
          var semaphore = client.getSemaphore(key);
          semaphore.trySetPermits(2);
          semaphore.acquire();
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
      while (!release.await(3, TimeUnit.SECONDS)) lock = extend(lock);
      lock.unlock();
    };
  }

  /** The recipe's settings, with the observer. A running client accepts no hook. */
  static RedissonClient redissonOfRecipe() {
    var original = RedissonLocks.connect();
    var config = new Config(original.getConfig()).setNettyHook(new UnlockObserver());
    original.shutdown();
    return Redisson.create(config);
  }

  static RedissonClient redissonAtAgent(Config config) {
    config.setNettyHook(new UnlockObserver());
    config.useSingleServer().setAddress(AGENT_URL);
    return Redisson.create(config);
  }

  static JedisConnectionFactory jedisAtAgent() {
    var url = URI.create(AGENT_URL);
    var server = new RedisStandaloneConfiguration(url.getHost(), url.getPort());
    if (url.getUserInfo() != null) {
      var login = url.getUserInfo().split(":");
      server.setUsername(login[0]);
      server.setPassword(login[1]);
    }
    return new JedisConnectionFactory(server);
  }

  /** ShedLock as Spring Boot sets it up. */
  static Library defaultShedLock() {
    var connections = new LettuceConnectionFactory(LettuceConnectionFactory.createRedisConfiguration(AGENT_URL));
    connections.afterPropertiesSet();
    return shedLock(new RedisLockProvider(connections));
  }

  static Library open(String name) {
    if (name.equals("default-Redisson")) return redisson(redissonAtAgent(new Config()));
    if (name.equals("default-ShedLock")) return defaultShedLock();
    if (name.equals("Redisson")) {
      var shortLease = new Config().setLockWatchdogTimeout(LEASE.toMillis());
      return redisson(AGENT_URL == null ? redissonOfRecipe() : redissonAtAgent(shortLease));
    }
    var connections = AGENT_URL == null ? SpringLocks.connect() : jedisAtAgent();
    connections.afterPropertiesSet();
    if (name.equals("ShedLock")) return shedLock(new RedisLockProvider.Builder(connections).safeUpdate(true).build());
    var scheduler = new ThreadPoolTaskScheduler();
    scheduler.initialize();
    var registry = new RedisLockRegistry(connections, "locks", LEASE);
    registry.setRenewalTaskScheduler(scheduler);
    return spring(registry::obtain);
  }

  static void run(Library library, String job, String[] lock, CountDownLatch release) {
    if (lock[1].equals("read")) READERS.put(job, lock[0]);
    Runnable granted = () -> {
      READERS.remove(job);
      System.out.println(job + " granted");
    };
    try {
      library.hold(lock[0], lock[1], granted, release);
      System.out.println(job + " ended released");
    } catch (Exception error) {
      READERS.remove(job);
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
