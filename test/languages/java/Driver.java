import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/** Runs the commands of ../driver.ts with docs/examples/Paxlock.java. */
public final class Driver {
  private record Job(Thread thread, BlockingQueue<String> inbox) {}

  public static void main(String[] args) {
    var clients = new HashMap<String, Paxlock>();
    var jobs = new HashMap<String, Job>();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split(" ");
      String name = words[1];
      switch (words[0]) {
        case "client" ->
            clients.put(name, new Paxlock(millis(words[2]), Arrays.copyOfRange(words, 3, words.length)));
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
    } catch (Paxlock.UnavailableException error) {
      return "unavailable";
    } catch (InterruptedException error) {
      return "cancelled";
    } catch (RuntimeException error) {
      return error.toString();
    }
  }

  private static Duration millis(String text) {
    return Duration.ofMillis(Long.parseLong(text));
  }
}
