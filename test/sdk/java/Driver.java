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
  private record Job(Thread thread, BlockingQueue<String[]> inbox) {}

  private interface Proclaim {
    void send(String data) throws InterruptedException;
  }

  private record Held(
      List<Long> tokens, Runnable check, Consumer<Runnable> onLost, Consumer<Runnable> onRevoked, Proclaim proclaim, Runnable release)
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
        case "acquire", "observe", "priorities", "limit", "close" -> {
          var client = clients.get(words[2]);
          var inbox = new LinkedBlockingQueue<String[]>();
          var thread = new Thread(() -> OUT.println(name + " ended " + run(name, client, words, inbox)));
          jobs.put(name, new Job(thread, inbox));
          thread.setDaemon(true);
          thread.start();
        }
        case "cancel" -> jobs.get(name).thread.interrupt();
        default -> jobs.get(name).inbox.add(words);
      }
    }
  }

  private static Held acquire(Paxlock client, String[] words) throws InterruptedException {
    var terms = new HashMap<String, String>();
    for (String pair : Arrays.copyOfRange(words, 5, words.length)) terms.put(pair.split("=")[0], pair.split("=")[1]);
    ToIntFunction<String> number = name -> Integer.parseInt(terms.getOrDefault(name, "0"));
    var request = client.request(words[3].split(",")).priority(number.applyAsInt("priority")).data(terms.getOrDefault("data", ""));
    if (terms.containsKey("shared")) request = request.shared();
    if (terms.containsKey("limit")) request = request.permits(number.applyAsInt("permits"), number.applyAsInt("limit"));
    if (terms.containsKey("ttl")) request = request.ttl(millis(terms.get("ttl")));
    if (terms.containsKey("hold")) request = request.maxHold(millis(terms.get("hold")));
    if (terms.containsKey("owner")) request = request.owner(terms.get("owner"));
    if (terms.containsKey("reentrant")) {
      var lock = terms.size() == 1 ? client.reentrantLock(words[3]) : request.reentrantLock();
      if (!lock.tryLock(Long.parseLong(words[4]), TimeUnit.MILLISECONDS)) return null;
      lock.lock();
      return new Held(List.of(lock.token()), lock::check, lock::onLost, lock::onRevoked, null, () -> {
        try {
          lock.unlock();
        } finally {
          lock.unlock();
        }
      });
    }
    String candidate = terms.get("candidate");
    Paxlock.Lock lock;
    if (words[4].equals("Infinity")) lock = request.campaign(candidate);
    else if (candidate != null) lock = request.campaign(candidate, millis(words[4]));
    else if (terms.isEmpty() && !words[3].contains(",")) lock = client.acquire(words[3], millis(words[4]));
    else lock = request.acquire(millis(words[4]));
    var tokens = lock.tokens().size() == 1 ? List.of(lock.token()) : List.copyOf(lock.tokens().values());
    return new Held(tokens, lock::check, lock::onLost, lock::onRevoked, lock::proclaim, lock::close);
  }

  private static String hold(String job, Held held, BlockingQueue<String[]> inbox) throws InterruptedException {
    if (held == null) return "not-acquired";
    try (held) {
      OUT.println(job + " granted " + String.join(" ", held.tokens.stream().map(String::valueOf).toList()));
      held.onLost.accept(() -> OUT.println(job + " notified"));
      held.onRevoked.accept(() -> OUT.println(job + " revoked"));
      for (String[] words; !(words = inbox.take())[0].equals("release"); ) {
        boolean isCheck = words[0].equals("check");
        String outcome = isCheck ? "held" : "done";
        try {
          if (isCheck) held.check.run();
          else held.proclaim.send(words.length > 2 ? words[2] : "");
        } catch (RuntimeException error) {
          outcome = outcome(error);
        }
        OUT.println(job + (isCheck ? " checked " : " proclaimed ") + outcome);
      }
      return "released";
    }
  }

  private static String outcome(RuntimeException error) {
    if (error instanceof Paxlock.LockLostException) return "lost";
    if (error instanceof Paxlock.NotAcquiredException) return "not-acquired";
    if (error instanceof Paxlock.UnavailableException) return "unavailable";
    if (error instanceof Paxlock.ClosedException) return "closed";
    return error instanceof Paxlock.DeadlockException ? "deadlock" : error.toString();
  }

  private static String run(String job, Paxlock client, String[] words, BlockingQueue<String[]> inbox) {
    try {
      if (words[0].equals("acquire")) return hold(job, acquire(client, words), inbox);
      if (words[0].equals("priorities")) client.enablePriorities(words[3]);
      if (words[0].equals("limit")) client.setLimit(words[3], Integer.parseInt(words[4]));
      if (words[0].equals("close")) client.close();
      if (!words[0].equals("observe")) return "done";
      for (var observer = client.observe(words[3]); ; ) {
        var leader = observer.next().map(one -> one.candidate() + " " + one.token() + " " + one.data());
        OUT.println(job + " leader " + leader.orElse("none"));
      }
    } catch (Paxlock.LockLostException | Paxlock.NotAcquiredException error) {
      return outcome(error);
    } catch (InterruptedException error) {
      return "cancelled";
    } catch (RuntimeException error) {
      OUT.println(job + " failed " + error);
      return outcome(error);
    }
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}
