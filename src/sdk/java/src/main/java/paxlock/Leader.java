package paxlock;

/**
 * The leader of an election, as observers see it.
 *
 * @param candidate the name with which it has campaigned
 * @param token its fencing token, which is higher than that of every earlier leader
 * @param data the text that it has attached, or an empty string
 */
public record Leader(String candidate, long token, String data) {}
