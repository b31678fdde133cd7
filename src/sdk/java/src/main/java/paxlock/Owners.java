package paxlock;

import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import paxlock.Paxlock.DeadlockException;

/**
 * Lets acquisitions share an owner in the cluster, but never for one key, because they would share
 * its grant.
 */
final class Owners {
  /**
   * {@code suffix} distinguishes the owner from those with the same name, in other processes or
   * earlier. It holds or awaits the keys in {@code taken}. The cluster may have those in {@code
   * pending} under its suffix.
   */
  private record Owner(String suffix, Set<String> taken, Set<String> pending) {}

  /** One acquisition's use of an owner. {@code isNested} is true if the owner had another lock. */
  record Claim(Owner owner, String name, String suffix, List<String> keys, boolean isNested) {}

  private final Map<String, Owner> byName = new HashMap<>(); // Only those that have taken a key.

  synchronized Claim claim(String name, List<String> keys) {
    Owner owner =
        byName.computeIfAbsent(
            name, unused -> new Owner(Requester.randomId(), new HashSet<>(), new HashSet<>()));
    if (!Collections.disjoint(owner.taken, keys)) {
      throw new DeadlockException(name + " already holds or awaits " + keys, null);
    }
    boolean isNested = !owner.taken.isEmpty(), isClear = Collections.disjoint(owner.pending, keys);
    owner.taken.addAll(keys);
    if (isClear) owner.pending.addAll(keys);
    return new Claim(owner, name, isClear ? owner.suffix : Requester.randomId(), keys, isNested);
  }

  /** Must be called once, when the acquisition no longer holds or awaits its keys. */
  synchronized void end(Claim claim) {
    claim.keys.forEach(claim.owner.taken::remove);
    if (claim.owner.taken.isEmpty()) byName.remove(claim.name);
  }

  /** Records that the cluster has nothing left of the acquisition. */
  synchronized void confirm(Claim claim) {
    if (claim.suffix.equals(claim.owner.suffix)) claim.keys.forEach(claim.owner.pending::remove);
  }
}
