/** Delayed peer links, whose real round trip exceeds the configured one when the proxy runs late. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { FlakyNetwork, UNKNOWN } from "../../test/support/flaky-proxy.ts";
import { median } from "../statistics.ts";

const PROBE_EVERY_MS = 50;

export function delayLinks(network: FlakyNetwork, roundTripMs: number): void {
  const ids = [UNKNOWN, 1, 2, 3];
  for (const from of ids) {
    for (const to of ids) {
      network.delay(from, to, roundTripMs / 2);
      network.openWindow(from, to);
    }
  }
}

/** Returns the median round trip, over `forMs`, of a link that shares its event loop with the servers' links. */
export async function probeRoundTripMs(roundTripMs: number, forMs: number): Promise<number> {
  const host = "127.0.0.1";
  const echo = createServer((peer) => peer.on("error", () => undefined).pipe(peer)).listen(0, host);
  await once(echo, "listening");
  const network = new FlakyNetwork();
  delayLinks(network, roundTripMs);
  const socket = connect(
    await network.add(1, { host, port: (echo.address() as AddressInfo).port }),
    host,
  );
  const times: number[] = [];
  for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
    await sleep(PROBE_EVERY_MS);
    const sentMs = performance.now();
    socket.write("x");
    await once(socket, "data");
    times.push(performance.now() - sentMs);
  }
  socket.destroy();
  await network.close();
  echo.close();
  return median(times);
}
