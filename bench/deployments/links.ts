/** Delayed links, whose real round trip exceeds the configured one when the carrier or the proxy runs late. */
import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import { FlakyNetwork, UNKNOWN } from "../../test/support/flaky-proxy.ts";
import type { Hosts } from "./hosts.ts";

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

/** Returns the round trips that probes measured during `forMs`. Without `hosts`, they pass through a proxy. */
export async function probeRoundTrips(
  hosts: Hosts | undefined,
  roundTripMs: number,
  forMs: number,
): Promise<number[]> {
  await using link = hosts === undefined ? await proxiedLink(roundTripMs) : null;
  const times: number[] = [];
  for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
    await sleep(PROBE_EVERY_MS);
    times.push(await present(link ?? hosts, "there is a link").probeMs());
  }
  return times;
}

/** The link shares its event loop with the servers' links. */
async function proxiedLink(roundTripMs: number) {
  const host = "127.0.0.1";
  const echo = createServer((peer) => peer.on("error", () => undefined).pipe(peer)).listen(0, host);
  await once(echo, "listening");
  const network = new FlakyNetwork();
  delayLinks(network, roundTripMs);
  const socket = connect(
    await network.add(1, { host, port: (echo.address() as AddressInfo).port }),
    host,
  );
  return {
    async probeMs(): Promise<number> {
      const sentMs = performance.now();
      socket.write("x");
      await once(socket, "data");
      return performance.now() - sentMs;
    },
    async [Symbol.asyncDispose](): Promise<void> {
      socket.destroy();
      await network.close();
      echo.close();
    },
  };
}
