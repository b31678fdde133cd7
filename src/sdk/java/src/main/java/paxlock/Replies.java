package paxlock;

import java.util.List;
import redis.clients.jedis.util.SafeEncoder;

/** Reads RESP2 replies. A missing part is null or empty. */
final class Replies {
  private Replies() {}

  static List<?> list(Object value) {
    return value instanceof List<?> list ? list : List.of();
  }

  static Object element(Object list, int index) {
    return index < list(list).size() ? list(list).get(index) : null;
  }

  static Object field(Object map, String name) {
    for (int index = 0; index < list(map).size(); index += 2) {
      if (text(element(map, index)).equals(name)) return element(map, index + 1);
    }
    return null;
  }

  static String text(Object value) {
    return value instanceof byte[] bytes ? SafeEncoder.encode(bytes) : "";
  }
}
