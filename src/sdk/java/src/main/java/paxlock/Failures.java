package paxlock;

import java.security.cert.CertificateException;
import java.util.Arrays;
import java.util.regex.Pattern;
import redis.clients.jedis.exceptions.JedisConnectionException;
import redis.clients.jedis.exceptions.JedisDataException;

/** Decides which errors are retried. */
final class Failures {
  private static final Pattern NODE_FAILURE =
      Pattern.compile("(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|LOADING|ERR max number) ");
  private static final Pattern REPEATABLE = Pattern.compile("STALE |QUOTA .* come back in \\d+ ms$");
  private static final Pattern DEADLOCK = Pattern.compile("DEADLOCK ");
  private static final Pattern DENIED = Pattern.compile("NOPERM ");
  private static final Pattern FULL = Pattern.compile("ERR max number |Too many open files");
  private static final Pattern CERTIFICATE_ALERT =
      Pattern.compile(".*fatal alert: \\w*(certificate|unknown_ca)");

  private Failures() {}

  static boolean isRepeatable(RuntimeException error) {
    return matches(REPEATABLE, error);
  }

  static boolean isNodeFailure(RuntimeException error) {
    return error instanceof JedisConnectionException || matches(NODE_FAILURE, error);
  }

  static boolean isDeadlock(Exception error) {
    return error instanceof JedisDataException && matches(DEADLOCK, error);
  }

  static boolean isDenied(RuntimeException error) {
    return matches(DENIED, error);
  }

  /** True if the node or this process has no room for another connection. */
  static boolean isFull(Throwable error) {
    if (error == null) return false;
    return matches(FULL, error)
        || isFull(error.getCause())
        || Arrays.stream(error.getSuppressed()).anyMatch(Failures::isFull);
  }

  static boolean isBadCertificate(Throwable error) {
    if (error == null) return false;
    return error instanceof CertificateException
        || matches(CERTIFICATE_ALERT, error)
        || isBadCertificate(error.getCause());
  }

  private static boolean matches(Pattern pattern, Throwable error) {
    return pattern.matcher("" + error.getMessage()).lookingAt();
  }
}
