import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.PrintStream;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;
import java.util.function.ToIntFunction;
import paxlock.Paxlock;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.SslOptions;

/** Runs the commands of ../driver.ts with the Java client. */
public final class Driver {
  private record Job(Thread thread, BlockingQueue<String> inbox) {}

  private record Held(List<Long> tokens, Runnable check, Consumer<Runnable> onLost, Runnable release)
      implements AutoCloseable {
    @Override
    public void close() {
      release.run();
    }
  }

  private static final PrintStream OUT = new PrintStream(System.out, true, UTF_8);

  public static void main(String[] args) throws Exception {
    var clients = new HashMap<String, Paxlock>();
    var jobs = new HashMap<String, Job>();
    Consumer<DefaultJedisClientConfig.Builder> configure = options -> {};
    for (var lines = new Scanner(System.in, UTF_8); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split(" ");
      String name = words[1];
      switch (words[0]) {
        case "tls" -> {
          char[] password = "changeit".toCharArray();
          var tls = SslOptions.builder().trustStoreType("PKCS12").truststore(new File(name + ".p12"), password);
          if (words.length > 2) {
            tls.keyStoreType("PKCS12").keystore(new File(words[2] + ".p12"), password);
            configure = options -> options.sslOptions(tls.build());
          } else { // With a socket factory, Jedis 6 itself does not check the host name.
            var factory = tls.build().createSslContext().getSocketFactory();
            configure = options -> options.sslSocketFactory(factory);
          }
        }
        case "client" ->
            clients.put(name, new Paxlock(millis(words[2]), configure, Arrays.copyOfRange(words, 3, words.length)));
        case "acquire", "observe", "priorities" -> {
          var client = clients.get(words[2]);
          var inbox = new LinkedBlockingQueue<String>();
          var thread = new Thread(() -> OUT.println(name + " ended " + run(name, client, words, inbox)));
          jobs.put(name, new Job(thread, inbox));
          thread.setDaemon(true);
          thread.start();
        }
        case "cancel" -> jobs.get(name).thread.interrupt();
        default -> jobs.get(name).inbox.add(words[0]);
      }
    }
  }

  private static Held acquire(Paxlock client, String[] words) throws InterruptedException {
    var terms = new HashMap<String, String>();
    for (String pair : Arrays.copyOfRange(words, 5, words.length)) terms.put(pair.split("=")[0], pair.split("=")[1]);
    if (terms.containsKey("reentrant")) {
      var lock = client.reentrantLock(words[3]);
      if (!lock.tryLock(Long.parseLong(words[4]), TimeUnit.MILLISECONDS)) return null;
      lock.lock();
      return new Held(List.of(lock.token()), lock::check, lock::onLost, () -> {
        try {
          lock.unlock();
        } finally {
          lock.unlock();
        }
      });
    }
    ToIntFunction<String> number = name -> Integer.parseInt(terms.getOrDefault(name, "0"));
    var request = client.request(words[3].split(",")).priority(number.applyAsInt("priority")).data(terms.getOrDefault("data", ""));
    if (terms.containsKey("shared")) request = request.shared();
    if (terms.containsKey("limit")) request = request.permits(number.applyAsInt("permits"), number.applyAsInt("limit"));
    String candidate = terms.get("candidate");
    Paxlock.Lock lock;
    if (words[4].equals("Infinity")) lock = request.campaign(candidate);
    else if (candidate != null) lock = request.campaign(candidate, millis(words[4]));
    else if (terms.isEmpty() && !words[3].contains(",")) lock = client.acquire(words[3], millis(words[4]));
    else lock = request.acquire(millis(words[4]));
    var tokens = lock.tokens().size() == 1 ? List.of(lock.token()) : List.copyOf(lock.tokens().values());
    return new Held(tokens, lock::check, lock::onLost, lock::close);
  }

  private static String hold(String job, Held held, BlockingQueue<String> inbox) throws InterruptedException {
    if (held == null) return "not-acquired";
    try (held) {
      OUT.println(job + " granted " + String.join(" ", held.tokens.stream().map(String::valueOf).toList()));
      held.onLost.accept(() -> OUT.println(job + " notified"));
      while (inbox.take().equals("check")) {
        try {
          held.check.run();
          OUT.println(job + " checked held");
        } catch (Paxlock.LockLostException error) {
          OUT.println(job + " checked lost");
        }
      }
      return "released";
    }
  }

  private static String run(String job, Paxlock client, String[] words, BlockingQueue<String> inbox) {
    try {
      if (words[0].equals("acquire")) return hold(job, acquire(client, words), inbox);
      if (words[0].equals("priorities")) {
        client.enablePriorities(words[3]);
        return "done";
      }
      for (var observer = client.observe(words[3]); ; ) {
        var leader = observer.next().map(one -> one.candidate() + " " + one.token() + " " + one.data());
        OUT.println(job + " leader " + leader.orElse("none"));
      }
    } catch (Paxlock.LockLostException error) {
      return "lost";
    } catch (Paxlock.NotAcquiredException error) {
      return "not-acquired";
    } catch (InterruptedException error) {
      return "cancelled";
    } catch (RuntimeException error) {
      OUT.println(job + " failed " + error);
      return error instanceof Paxlock.UnavailableException ? "unavailable" : error.toString();
    }
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}
