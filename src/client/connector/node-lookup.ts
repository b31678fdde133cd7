/** Resolves the host names of nodes. One name may resolve to several nodes, and a lookup may outlast a dial. */
import { lookup, type LookupAddress, type LookupAllOptions } from "node:dns";
import { isIP, type LookupFunction } from "node:net";

type Resolver = (
  name: string,
  options: LookupAllOptions,
  callback: (error: NodeJS.ErrnoException | null, addresses: LookupAddress[]) => void,
) => void;

/**
 * Returns a lookup function for `net.connect` whose successive calls start at successive addresses of a name.
 *
 * Concurrent calls share a query. Its result is kept for as long as the query took, because a dial gives up after about
 * the time in which a resolver skips a dead name server, and the next dial must not start over.
 */
export function nodeLookup(resolver: Resolver = (...args) => lookup(...args)): LookupFunction {
  const queries = new Map<string, Promise<LookupAddress[]>>();
  const rotations = new Map<string, number>();
  return (name, options, callback) => {
    const key = `${name} ${options.family ?? 0} ${options.hints ?? 0}`;
    const startedAtMs = performance.now();
    const query =
      queries.get(key) ??
      new Promise<LookupAddress[]>((resolve, reject) => {
        resolver(name, { ...options, all: true }, (error, addresses) => {
          const keptMs = error === null ? performance.now() - startedAtMs : 0;
          setTimeout(() => queries.delete(key), keptMs).unref();
          if (error === null) resolve(addresses);
          else reject(error);
        });
      });
    queries.set(key, query);
    // The random start spreads agents over the nodes.
    const rotation = rotations.get(name) ?? Math.floor(Math.random() * 2 ** 16);
    rotations.set(name, rotation + 1);
    query.then(
      (addresses) => {
        const all = rotated(addresses, rotation);
        if (options.all === true) callback(null, all);
        else callback(null, all[0]?.address ?? "", all[0]?.family);
      },
      (error: NodeJS.ErrnoException) => callback(error, []),
    );
  };
}

/**
 * Adds `ip` to the results of `resolve`, or replaces its error. A connection tries each address briefly and the last one
 * patiently, and a wrong one may accept it, so `isFirst` should vary between dials.
 */
export function lookupWithIp(
  resolve: LookupFunction,
  ip: string,
  isFirst: boolean,
): LookupFunction {
  const added = { address: ip, family: isIP(ip) };
  if (added.family === 0) return resolve;
  return (name, options, callback) =>
    resolve(name, { ...options, all: true }, (error, result, family = 4) => {
      const found = typeof result === "string" ? [{ address: result, family }] : result;
      const others = error === null ? found.filter(({ address }) => address !== ip) : [];
      const all = isFirst ? [added, ...others] : [...others, added];
      if (options.all === true) callback(null, all);
      else callback(null, all[0]?.address ?? ip, all[0]?.family);
    });
}

/** Keeps the system's preference between IPv4 and IPv6. Sorting undoes the rotation that a name server may add. */
function rotated(addresses: readonly LookupAddress[], rotation: number): LookupAddress[] {
  return [...new Set(addresses.map(({ family }) => family))].flatMap((family) => {
    const sorted = addresses
      .filter((each) => each.family === family)
      .sort((one, other) => (one.address < other.address ? -1 : 1));
    return [...sorted.splice(rotation % sorted.length), ...sorted];
  });
}
