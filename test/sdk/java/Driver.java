import java.io.File;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.function.Consumer;
import paxlock.Paxlock;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.SslOptions;

/** Runs the commands of ../driver.ts with the Java client. */
public final class Driver {
  private record Job(Thread thread, BlockingQueue<String> inbox) {}

  public static void main(String[] args) throws Exception {
    var clients = new HashMap<String, Paxlock>();
    var jobs = new HashMap<String, Job>();
    Consumer<DefaultJedisClientConfig.Builder> configure = options -> {};
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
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
        case "acquire" -> {
          var client = clients.get(words[2]);
          var inbox = new LinkedBlockingQueue<String>();
          var thread = new Thread(() ->
              System.out.println(name + " ended " + hold(name, client, words[3], millis(words[4]), inbox)));
          jobs.put(name, new Job(thread, inbox));
          thread.setDaemon(true);
          thread.start();
        }
        case "cancel" -> jobs.get(name).thread.interrupt();
        default -> jobs.get(name).inbox.add(words[0]);
      }
    }
  }

  private static String hold(String job, Paxlock client, String key, Duration wait, BlockingQueue<String> inbox) {
    try (var lock = client.acquire(key, wait)) {
      System.out.println(job + " granted " + lock.token());
      lock.onLost(() -> System.out.println(job + " notified"));
      while (inbox.take().equals("check")) {
        try {
          lock.check();
          System.out.println(job + " checked held");
        } catch (Paxlock.LockLostException error) {
          System.out.println(job + " checked lost");
        }
      }
      return "released";
    } catch (Paxlock.LockLostException error) {
      return "lost";
    } catch (Paxlock.NotAcquiredException error) {
      return "not-acquired";
    } catch (InterruptedException error) {
      return "cancelled";
    } catch (RuntimeException error) {
      System.out.println(job + " failed " + error);
      return error instanceof Paxlock.UnavailableException ? "unavailable" : error.toString();
    }
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}
